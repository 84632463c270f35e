// How a transaction on several keys spends its time, with a service and a clock that the test controls.

import { expect, it, onTestFinished, vi } from 'vitest'
import { Collection } from '../../../src/extensions/key-commands/model/decoded-collection.ts'
import type { JobEnv, Run } from '../../../src/server/resp/commands/command.ts'
import type { Words } from '../../../src/server/resp/parser.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import { ValueTooLarge } from '../../../src/server/resp/reply.ts'
import { runTransaction } from '../../../src/server/resp/several-keys.ts'
import { OPERATION_TIMEOUT_MS } from '../../../src/server/service/limits.ts'
import type { TransactRequest } from '../../../src/server/service/requests.ts'

const OVERLOADED = { type: 'rejected', reason: 'overloaded', detail: 'busy' }

/** Returns a function that runs a script which has revealed its key, always on the same node. */
function nodeWith(transact: (request: TransactRequest) => Promise<object>): () => Promise<string> {
  const shared = {
    databases: { open: () => 'atomic', isStandby: () => false },
    programs: { sequenceOf: async () => null },
    service: {
      access: { tenantOf: () => undefined },
      call: (_method: string, request: TransactRequest) => transact(request),
    },
  }
  const env = { shared, target: { bucket: 'redis-0', caller: {} } } as unknown as JobEnv
  return () => runTransaction({ commands: [], keys: [], isWrite: true }, env, ['key']).then(String, String)
}

it('leaves time to commit after the last run, and starts none whose time ran out in the queue', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const timeouts: unknown[] = []
  const run = nodeWith(async ({ timeoutMs = 0, commitMs }) => {
    timeouts.push(timeoutMs, commitMs)
    await new Promise(setImmediate)
    now.mockReturnValue(timeoutMs + 1)
    return OVERLOADED
  })
  const [, second] = await Promise.all([run(), run()])
  expect(second).toMatch(/TRYAGAIN the transaction ran out of time/)
  expect(timeouts).toEqual([OPERATION_TIMEOUT_MS + 1000, 1000])
})

it('does not wait in the queue of another node in the same process', async () => {
  const { promise, resolve } = Promise.withResolvers<object>()
  const stuck = nodeWith(() => promise)()
  expect(await nodeWith(async () => OVERLOADED)()).toMatch(/TRYAGAIN busy/)
  resolve(OVERLOADED)
  await stuck
})

/** Runs the commands on the absent keys `a` and `b`, with a clock that stands still. */
async function runSequence(valueBytesMax: number, commands: readonly string[]): Promise<Run> {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const programs = commands.map((command) => {
    const words = command.split(' ').map((word) => Buffer.from(word)) as unknown as Words
    return { key: null, words, mayWrite: true, mayAddKeys: true }
  })
  const runner = new RedisPrograms(valueBytesMax, vi.fn(), Math.random, vi.fn())
  const sequence = await runner.sequenceOf(programs, 1)
  return sequence({ read: () => new Map(['a', 'b'].map((key) => [key, { revision: 0, value: null }])) }, 0)
}

it('does not encode a collection again for each member that a transaction adds', async () => {
  const encode = vi.spyOn(Collection.prototype, 'encode')
  onTestFinished(() => encode.mockRestore())
  const adds = Array.from({ length: 200 }, (_, at) => [`SADD a ${at}`, `ZADD b 1 ${at}`, 'EXPIRE a 10'])
  const { replies } = await runSequence(1 << 20, [...adds.flat(), 'SCARD a', 'ZCARD b'])
  expect(replies.slice(-2)).toEqual([200, 200])
  expect(encode.mock.calls.length).toBeLessThan(10)
})

it('undoes only the command that makes a collection too large', async () => {
  const commands = ['SADD a 1', 'SADD a 2', 'SADD a 3', `SADD a 4 ${'x'.repeat(1000)}`, 'SADD a 5']
  const { replies, changes } = await runSequence(1000, commands)
  expect(replies).toEqual([1, 1, 1, expect.any(ValueTooLarge), 1])
  expect(String(changes.get('a')?.value?.content.bytes)).toBe('["1","2","3","5"]')
})
