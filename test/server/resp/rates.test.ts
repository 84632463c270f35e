// A token's rate at the Redis port. Rates run on a clock that only the tests advance, so a command that is answered
// without a step of that clock has not waited for its rate.

import { setTimeout as delay } from 'node:timers/promises'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { LISTED_KEYS_MAX } from '../../../src/server/resp/limits.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import { RATED_SLICE_KEYS, type TokenRate } from '../../../src/server/service/token-rate.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { InMemoryPorts } from './in-memory-ports.ts'

const RATE = 100
const KEYS = 400
const names = (count: number, prefix = 'k'): string[] => Array.from({ length: count }, (_, at) => `${prefix}${at}`)

let ports: InMemoryPorts
beforeAll(async () => {
  ports = await InMemoryPorts.start()
})
afterAll(() => ports[Symbol.asyncDispose]())

/** A port whose database 2 has `KEYS` keys. Its clients start in that database. */
async function serve() {
  let nowMs = 0
  const timers = new Set<{ readonly atMs: number; readonly callback: () => void }>()
  const loop = {
    ...NODE_EVENT_LOOP,
    monotonic: () => nowMs,
    after: (delayMs: number, callback: () => void) => void timers.add({ atMs: nowMs + delayMs, callback }),
  }
  const step = (ms: number): void => {
    nowMs += ms
    for (const timer of timers) if (timer.atMs <= nowMs && timers.delete(timer)) timer.callback()
  }
  const access = new AccessControl((token) => token, new AuditLog(SILENT_LOGGER, () => performance.now()), loop)
  access.setTokens([
    { name: 'ops', hash: 'ops', scopes: ['admin'] },
    { name: 'tenant', hash: 'tenant', scopes: ['write:*'], rate: RATE },
  ])
  const rate = access.rateOf(access.authenticate('tenant')) as TokenRate
  const waits = vi.spyOn(rate, 'waitToEnter')
  const waiting = (): number => waits.mock.settledResults.filter(({ type }) => type === 'incomplete').length
  const onServed = vi.fn<(isFailed: boolean, elapsedMs: number) => void>()
  const server = await ports.listen(0, { access, onServed })
  onTestFinished(() => server.close(0))
  const connect = async (token: string, database = 2): Promise<RawClient> => {
    const client = await RawClient.connect(server.port)
    onTestFinished(() => client[Symbol.dispose]())
    await client.pipeline(['AUTH', token], ['SELECT', database])
    return client
  }
  const ops = await connect('ops')
  if ((await ops.send('DBSIZE')) !== `:${KEYS}`) await ops.send('MSET', ...names(KEYS).flatMap((key) => [key, 'v']))
  return {
    ...{ server, ops, connect, step, waiting, onServed },
    /** Leaves a debt of large calls. */
    overdraw: (seconds: number): void => rate.charge(RATE * (1 + seconds), undefined, true),
    /** Advances the clock whenever a command waits, and resolves with the reply and the time that it has taken. */
    async outwait<Reply>(reply: Promise<Reply>): Promise<{ reply: Reply; seconds: number }> {
      const fromMs = nowMs
      const isDone = reply.then(() => true)
      while (!(await Promise.race([isDone, delay(1)]))) if (waiting() > 0) step(100)
      return { reply: await reply, seconds: (nowMs - fromMs) / 1000 }
    },
  }
}

test.each([
  ['DBSIZE', `:${KEYS}`, KEYS],
  ['KEYS *399', ['*1', '$k399'], KEYS],
  ['FLUSHDB', '+OK', 4 * KEYS],
])('%s proceeds at the rate, and a lock on another connection waits for none of it', async (command, reply, cost) => {
  const { connect, waiting, outwait } = await serve()
  const [scanner, holder] = [await connect('tenant'), await connect('tenant', 0)]
  const replies = scanner.pipeline(command, 'SET k0 later', 'GET k0')
  await vi.waitUntil(() => waiting() === 1)
  expect(await holder.pipeline('SET lock a PX 60000', 'PEXPIRE lock 60000', 'DEL lock')).toEqual(['+OK', ':1', ':1'])
  const outcome = await outwait(replies)
  expect(outcome.reply).toEqual([reply, '+OK', '$later'])
  // The first second's worth is saved up, and the last page is paid for afterwards.
  expect(outcome.seconds).toBeGreaterThan((cost * (1 - RATED_SLICE_KEYS / KEYS)) / RATE - 1.5)
  expect(outcome.seconds).toBeLessThan((1.2 * cost) / RATE + 1)
})

test('SCAN returns short pages to a token with a rate, and still finds every key', async () => {
  const { connect, outwait } = await serve()
  const tenant = await connect('tenant')
  const sizes: number[] = []
  let cursor = '0'
  do {
    const { reply } = await outwait(tenant.send('SCAN', cursor, 'COUNT', 999))
    const [, next, [, ...keys]] = reply as [string, string, string[]]
    cursor = next.slice(1)
    sizes.push(keys.length)
  } while (cursor !== '0')
  expect(Math.max(...sizes)).toBeLessThanOrEqual(RATED_SLICE_KEYS)
  expect(sizes.reduce((sum, size) => sum + size)).toBe(KEYS)
})

test.each([
  ['a value of over 64 KiB', 0, [['SET', 'large', 'x'.repeat(65 * 1024)]]],
  ['a command on 101 keys', 2, [['MGET', ...names(101)]]],
  ['a script on 101 keys', 0, [['EVAL', 'return 1', 101, ...names(101)]]],
  ['a WATCH of 101 keys', 0, [['WATCH', ...names(101)]]],
  ['a MULTI on 101 keys', 0, [['MULTI'], ...names(101).map((key) => ['GET', key]), ['EXEC']]],
  ['a MULTI of over 64 KiB', 0, [['MULTI'], ...names(3).map((key) => ['SET', key, 'x'.repeat(30_000)]), ['EXEC']]],
])('a debt delays %s and the commands behind it, but no other connection', async (_, database, commands) => {
  const { connect, overdraw, waiting, outwait } = await serve()
  const [tenant, other] = [await connect('tenant', database), await connect('tenant', database)]
  overdraw(5)
  const replies = tenant.pipeline(...commands, 'SET k1 behind')
  await vi.waitUntil(() => waiting() === 1)
  expect(await other.send('SET', 'k1', 'ahead')).toBe('+OK')
  const { reply, seconds } = await outwait(replies)
  expect(JSON.stringify(reply)).not.toContain('"-')
  expect(seconds).toBeGreaterThanOrEqual(5)
  expect(await other.send('GET', 'k1')).toBe('$behind')
})

test('a command on 100 keys passes a debt, and the cost of a larger one delays no small command', async () => {
  const { connect, overdraw, step } = await serve()
  const tenant = await connect('tenant')
  expect(await tenant.send('MGET', ...names(KEYS))).toHaveLength(1 + KEYS)
  expect(await tenant.send('EXISTS', 'k0')).toBe(':1')
  step(10_000)
  overdraw(5)
  expect(await tenant.send('MGET', ...names(100))).toHaveLength(1 + 100)
})

test('a long pipeline of small commands gets no more than the rate', async () => {
  const { connect, outwait } = await serve()
  const tenant = await connect('tenant')
  const { reply, seconds } = await outwait(tenant.pipeline(...names(KEYS).map((key) => `GET ${key}`)))
  expect(JSON.stringify(reply)).not.toContain('"-')
  expect(seconds).toBeGreaterThanOrEqual(KEYS / RATE - 2)
})

test('scans that wait leave the pool of pages to other tokens', async () => {
  const { connect, ops, overdraw, waiting } = await serve()
  overdraw(1000)
  const count = Math.ceil(LISTED_KEYS_MAX / RATED_SLICE_KEYS) + 1
  const scanners = await Promise.all(Array.from({ length: count }, () => connect('tenant')))
  for (const [at, scanner] of scanners.entries()) void scanner.pipeline(['DBSIZE', 'KEYS *', 'SCAN 0'][at % 3]!)
  await vi.waitUntil(() => waiting() === count)
  expect(await ops.send('DBSIZE')).toBe(`:${KEYS}`)
})

test.each([0, 2])('a scan that waits ends when its client closes after %i more commands', async (later) => {
  const { connect, overdraw, waiting, step, onServed } = await serve()
  const tenant = await connect('tenant')
  overdraw(1000)
  void tenant.send('DBSIZE')
  await vi.waitUntil(() => waiting() === 1)
  onServed.mockClear()
  for (let sent = 0; sent < later; sent++) await delay(5, void tenant.send('PING'))
  tenant.socket.end()
  await vi.waitUntil(() => (step(1000), onServed.mock.calls.length === 1))
  expect(waiting()).toBe(0)
})

test('a node that shuts down answers a scan that waits', async () => {
  const { server, connect, overdraw, waiting, outwait } = await serve()
  const tenant = await connect('tenant')
  overdraw(1000)
  const reply = tenant.send('KEYS', '*')
  await vi.waitUntil(() => waiting() === 1)
  server.disconnect()
  expect((await outwait(reply)).reply).toMatch(/^-TRYAGAIN .* rate/)
})
