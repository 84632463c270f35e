// How a transaction on several keys spends its time, with a service and a clock that the test controls.

import { expect, it, onTestFinished, vi } from 'vitest'
import type { Execution } from '../../src/resp/commands/command.ts'
import { runTransaction } from '../../src/resp/several-keys.ts'
import { OPERATION_TIMEOUT_MS } from '../../src/service/limits.ts'
import type { TransactRequest } from '../../src/service/requests.ts'

const OVERLOADED = { type: 'rejected', reason: 'overloaded', detail: 'busy' }

/** Returns a function that runs a script which has revealed its key, always on the same node. */
function nodeWith(transact: (request: TransactRequest) => Promise<object>): () => Promise<string> {
  const shared = {
    databases: { open: () => 'atomic' },
    programs: { sequenceOf: async () => null },
    service: { call: (_method: string, request: TransactRequest) => transact(request) },
  }
  const execution = { shared, target: { bucket: 'redis-0', caller: {} } } as unknown as Execution
  return () => runTransaction({ commands: [], keys: [], isWrite: true }, execution, ['key']).then(String, String)
}

it('leaves time to commit after the last run, and starts none whose time ran out before its turn', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  onTestFinished(() => now.mockRestore())
  const timeouts: unknown[] = []
  const run = nodeWith(async ({ timeoutMs = 0 }) => {
    timeouts.push(timeoutMs)
    await new Promise(setImmediate)
    now.mockReturnValue(timeoutMs + 1)
    return OVERLOADED
  })
  const [, second] = await Promise.all([run(), run()])
  expect(second).toMatch(/TRYAGAIN the transaction ran out of time/)
  expect(timeouts).toEqual([OPERATION_TIMEOUT_MS + 1000])
})

it('does not wait for the turn of another node in the same process', async () => {
  const { promise, resolve } = Promise.withResolvers<object>()
  const stuck = nodeWith(() => promise)()
  expect(await nodeWith(async () => OVERLOADED)()).toMatch(/TRYAGAIN busy/)
  resolve(OVERLOADED)
  await stuck
})
