// The limits of the Redis port as a whole, and outcomes that a real cluster rarely has.

import { expect, it, onTestFinished, vi } from 'vitest'
import { encodeHash } from '../../../src/extensions/key-commands/model/collections.ts'
import { QuorateError } from '../../../src/errors.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import type { LocalCommand } from '../../../src/server/resp/commands/command.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import {
  ARGUMENT_OVERHEAD_BYTES,
  ARGUMENTS_MAX,
  type RespLimits,
  RUNNING_COMMANDS_MAX,
  SLICE_MS,
  ITERATION_BYTES_MAX,
  WINDOW_BYTES,
  WINDOW_OPERATIONS,
} from '../../../src/server/resp/limits.ts'
import { OTHER_NAMES_MAX } from '../../../src/server/resp/refusals.ts'
import { createRespServer } from '../../../src/server/resp/server.ts'
import { slices } from '../../../src/server/resp/time-slices.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission, MODEST_CALLERS } from '../../../src/server/service/admission.ts'
import { READ_WAIT_MS_MAX } from '../../../src/server/service/read-queue.ts'
import { STARTS_MAX } from '../../../src/server/service/iteration-budget.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { startNode } from '../http/in-memory-node.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { CLOSED, encode, RawClient } from '../../../scripts/harness/raw-redis-client.ts'

async function serve(limits: Partial<RespLimits> = {}, loop = NODE_EVENT_LOOP) {
  const node = await startNode()
  await node.putBucket('redis-0', { conflict: 'lww' })
  const admission = new Admission(loop)
  const [logger, counters] = [recordingLogger(), new RedisCounters()]
  const server = await createRespServer({
    ...{ node, admission, limits, hosts: ['127.0.0.1'], port: 0, logger, counters },
    ...{ access: new AccessControl(null), databases: [], isMultiLoose: false, tls: null },
  })
  onTestFinished(() => server.close(0))
  return { node, admission, server, logger, counters, connect: () => RawClient.connect(server.port) }
}

it('turns away connections beyond the limit', async () => {
  const { connect } = await serve({ connectionsMax: 1 })
  using first = await connect()
  expect(await first.send('PING')).toBe('+PONG')
  using second = await connect()
  expect(await second.next()).toBe('-ERR max number of clients reached')
})

it('counts each refusal under its name, and logs it once without its arguments', async () => {
  const { connect, counters, logger } = await serve({ valueBytesMax: 100_000 })
  using client = await connect()
  await client.pipeline('XADD secret * a 1', 'xadd secret', 'CLIENT TRACKING on', 'INCR secret', 'GET k')
  await client.pipeline(['SET', 'secret', Buffer.alloc(100_001)], 'MULTI', 'LPUSH secret x', 'EXEC')
  expect([...counters.refused.values()].map(({ command, count }) => `${command} ${count}`).sort()).toEqual([
    'client|tracking 1',
    'exec 1',
    'incr 1',
    'lpush 1',
    'set 1',
    'xadd 2',
  ])
  expect(logger.lines).toHaveLength(6)
  expect(logger.lines[0]).toMatchObject({ level: 'warn', command: 'xadd', reason: 'ERR unknown command …' })
  expect(logger.text()).not.toContain('secret')
})

it('keeps few names of refused commands, and always those that Redis has', async () => {
  const { connect, counters, logger } = await serve()
  using client = await connect()
  await client.pipeline(['\x1b[2J"\n'], ...Array.from({ length: 100 }, (_, at) => `junk${at}`), 'LPUSH k v')
  expect(counters.refused.get('other')?.count).toBe(101 - OTHER_NAMES_MAX)
  expect(counters.refused.get('lpush')?.count).toBe(1)
  expect([counters.refused.size, logger.lines.length]).toEqual([OTHER_NAMES_MAX + 2, OTHER_NAMES_MAX + 2])
})

it('passes the literal start of a pattern down as the prefix of the listing', async () => {
  const { node, connect } = await serve()
  using client = await connect()
  await client.pipeline('KEYS user:1*', 'SCAN 0 MATCH cart:?x*')
  expect(node.asked).toMatchObject([
    { prefix: '\uFDD0quorate:redis-binary:Y2Fy' },
    { prefix: 'cart:' },
    { prefix: '\uFDD0quorate:redis-binary:dXNlcjox' },
    { prefix: 'user:1' },
  ])
})

it('closes the connection that holds the most when all together hold too much', async () => {
  const { connect } = await serve({ bufferedBytesMax: 500_000 })
  using modest = await connect()
  using greedy = await connect()
  expect(await modest.pipeline('MULTI', 'PING')).toEqual(['+OK', '+QUEUED'])
  greedy.socket.write(`*2\r\n$4\r\nECHO\r\n$1000000\r\n${'x'.repeat(900_000)}`)
  await greedy.closed
  expect(await modest.send('EXEC')).toEqual(['*1', '+PONG'])
})

it('has room for only one command of the most words if the heap is small', async () => {
  const { connect } = await serve({ heapBytesMax: 40 << 20 })
  using first = await connect()
  using second = await connect()
  const word = '$4\r\nPING\r\n'
  for (const { socket } of [first, second]) socket.write(`*${ARGUMENTS_MAX}\r\n${word.repeat(ARGUMENTS_MAX - 1)}`)
  const other = await Promise.race([first.closed.then(() => second), second.closed.then(() => first)])
  other.socket.write(word)
  expect(await other.next()).toMatch(/^-ERR wrong number/)
})

it('counts long keys, but not long values, towards the heap', async () => {
  const { connect } = await serve({ heapBytesMax: 1 << 20 })
  const texts = Array.from({ length: 1000 }, (_, at) => String(at).padStart(1000, 'k'))
  using client = await connect()
  expect(await client.pipeline('MULTI', ['HSET', 'hash', ...texts])).toEqual(['+OK', '+QUEUED'])
  client.socket.write(encode(['MGET', ...texts]))
  await client.closed
})

it('runs one command of each connection at a time while too many are running', async () => {
  const { node, counters, connect } = await serve()
  const gate = Promise.withResolvers<void>()
  const { get } = node.coordinator
  vi.spyOn(node.coordinator, 'get').mockImplementation((options) => gate.promise.then(() => get(options)))
  const connections = RUNNING_COMMANDS_MAX / WINDOW_OPERATIONS
  const clients = await Promise.all(Array.from({ length: connections + 1 }, connect))
  const pipeline = Array<string>(WINDOW_OPERATIONS).fill('GET key')
  const replies = clients.slice(1).map((client) => client.pipeline(...pipeline))
  await expect.poll(() => counters.commands.get('get')).toBe(RUNNING_COMMANDS_MAX)
  replies.push(clients[0]!.pipeline(...pipeline))
  await expect.poll(() => counters.commands.get('get')).toBe(RUNNING_COMMANDS_MAX + 1)
  gate.resolve()
  expect(new Set((await Promise.all(replies)).flat())).toEqual(new Set(['$-1']))
})

it('builds large replies only as fast as the client reads them', async () => {
  const { node, connect } = await serve({ bufferedBytesMax: 3 * WINDOW_BYTES })
  const content = encodeHash([['field', 'x'.repeat(50_000)]])
  vi.spyOn(node.coordinator, 'get').mockResolvedValue({ type: 'found', versions: [{ content }] } as never)
  using client = await connect()
  const output = await client.outputOf(...Array<string>(30).fill(`HMGET hash${' field'.repeat(100)}`))
  expect(output.match(/\*100\r\n/g)).toHaveLength(30)
})

it.each([
  ['reports', 'command', Array<string>(5).fill('COMMAND')],
  ['reports in a transaction', 'command', ['MULTI', ...Array<string>(5).fill('COMMAND'), 'EXEC']],
  ['long commands', 'ping', Array<string>(5).fill(`PING${' x'.repeat(ITERATION_BYTES_MAX / ARGUMENT_OVERHEAD_BYTES)}`)],
])('spreads a pipeline of %s over iterations of the event loop', async (_what, name, commands) => {
  const { connect } = await serve()
  using client = await connect()
  const iterations = new Set<number>()
  const now = vi.spyOn(performance, 'now').mockImplementation(() => iterations.size * SLICE_MS)
  const run = vi
    .spyOn(COMMANDS.get(name) as LocalCommand, 'run')
    .mockImplementation(() => iterations.add(slices.iteration).size)
  onTestFinished(() => [now, run].forEach((spy) => spy.mockRestore()))
  await client.pipeline(...commands)
  expect(iterations.size).toBe(5)
})

it('closes a connection that stalls inside a command', async () => {
  const { connect } = await serve({ stalledMs: 20 })
  using client = await connect()
  client.socket.write('*2\r\n$4\r\nEC')
  expect(await client.next()).toBe(CLOSED)
})

it('runs other keys while one waits, replies in order, and finishes them in a drain', async () => {
  const { node, server, connect } = await serve()
  const { put } = node.coordinator
  const gate = Promise.withResolvers<void>()
  const started: string[] = []
  vi.spyOn(node.coordinator, 'put').mockImplementation(async (options) => {
    started.push(options.key)
    if (options.key === 'slow') await gate.promise
    return put(options)
  })
  using client = await connect()
  const replies = client.pipeline('SET slow 1', 'SET slow 2', 'SET quick 3', 'ECHO last')
  await vi.waitFor(() => expect(started).toEqual(['slow', 'quick']))
  const finished = server.finish(60_000)
  gate.resolve()
  expect([await replies, await finished, await client.next()]).toEqual([['+OK', '+OK', '+OK', '$last'], true, CLOSED])
})

it('has a whole pipeline of GETs in progress, however large a value may be', async () => {
  const { node, connect } = await serve({ valueBytesMax: 16 << 20 })
  const get = vi.spyOn(node.coordinator, 'get').mockReturnValue(new Promise(() => {}))
  using client = await connect()
  client.socket.write(Array.from({ length: 200 }, (_, at) => `*2\r\n$3\r\nGET\r\n$4\r\n${1000 + at}\r\n`).join(''))
  await expect.poll(() => get.mock.calls.length).toBe(200)
})

it('says whether a failed write may have taken effect', async () => {
  const { node, admission, connect } = await serve()
  using client = await connect()
  vi.spyOn(admission, 'run').mockImplementationOnce((work) => work.refuse())
  expect(await client.send('SET', 'a', 1)).toMatch(/^-TRYAGAIN .*not carried out/)
  const refusing = vi.spyOn(admission, 'run').mockImplementation((work) => work.refuse())
  expect(await client.send('MSET', 'a', 1, 'b', 2)).toMatch(/^-TRYAGAIN .*not carried out/)
  refusing.mockRestore()
  vi.spyOn(node.coordinator, 'put').mockResolvedValueOnce({ type: 'not-serving', detail: 'starting' } as never)
  expect(await client.send('MSET', 'a', 1, 'b', 2)).toMatch(/^-UNKNOWN .*some of its keys/)
  vi.spyOn(node.coordinator, 'put').mockResolvedValueOnce({
    type: 'quorum-not-met',
    outcome: 'unknown',
    required: 2,
    acknowledged: 1,
    operation: 'write',
    replicas: [
      { node: 'a', answer: 'stored' },
      { node: 'b', answer: 'failed' },
    ],
  } as never)
  expect(await client.send('SET', 'a', 1)).toMatch(/^-UNKNOWN .*2 of 2 .*1 is available: b did not answer/)
  vi.spyOn(node.coordinator, 'put').mockRejectedValueOnce(new QuorateError('closed', 'the node has stopped'))
  expect(await client.send('SET', 'a', 1)).toMatch(/^-UNKNOWN .*has stopped/)
})

it('runs no transaction whose WATCH was refused under overload', async () => {
  const { node, admission, connect } = await serve()
  await node.putBucket('redis-1', { conflict: 'atomic' })
  using client = await connect()
  await client.send('SELECT', 1)
  vi.spyOn(admission, 'pauses').mockImplementationOnce((reader) => {
    reader.waited = 'too-long'
    setImmediate(() => reader.resume())
    return true
  })
  expect(await client.send('WATCH', 'a')).toMatch(/^-TRYAGAIN .*not carried out/)
  expect(await client.pipeline('MULTI', 'SET a 1', 'EXEC')).toEqual(['+OK', '+QUEUED', ['*-1']])
})

it.each([
  ['runs them when they are next', 1, /^\+OK$/],
  ['refuses them after too long a wait', MODEST_CALLERS + 20, /^-TRYAGAIN .*not carried out/],
])('holds commands back under overload, still answers PING, and %s', async (_, ahead, expected) => {
  let nowMs = 0
  const iterations: (() => void)[] = []
  const loop = {
    monotonic: () => nowMs,
    after: () => {},
    nextIteration: (callback: () => void) => void iterations.push(callback),
  }
  const { admission, connect } = await serve({}, loop)
  while (admission.stats().pausedConnections < ahead) admission.pauses({ waited: null, resume: () => {} }, STARTS_MAX)
  using client = await connect()
  using probe = await connect()
  const replies = client.pipeline('SET a 1', 'SET b 2', 'PING')
  await expect.poll(() => admission.stats().pausedConnections).toBe(ahead + 1)
  expect(await probe.send('PING')).toBe('+PONG')
  for (; nowMs <= READ_WAIT_MS_MAX; nowMs += 100) iterations.shift()?.()
  const looping = setInterval(() => iterations.splice(0).forEach((callback) => callback()))
  onTestFinished(() => clearInterval(looping))
  expect(await replies).toEqual([expect.stringMatching(expected), expect.stringMatching(expected), '+PONG'])
  expect(await client.send('GET', 'a')).toBe(ahead === 1 ? '$1' : await probe.send('GET', 'missing'))
})
