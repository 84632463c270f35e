// Helpers for scenarios with transactions.

import type { KeyOperation, TransactOptions } from '../../../../../src/extensions/atomic/model/operations.ts'
import type { Locking } from '../../../../../src/extensions/atomic/model/lock.ts'
import type { CommandReply } from '../../../../../src/extensions/atomic/model/messages.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET } from '../atomic/atomic-helpers.ts'
import { MIB, nodeOf, type Scenario } from '../scenario.ts'

const contentOf = (text: string) => ({ contentType: 'text/plain', meta: [], bytes: Buffer.from(text) })
export const put = (key: string, text: string, more = {}): KeyOperation => ({
  op: 'put',
  key,
  content: contentOf(text),
  ...more,
})
export const add = (key: string, by: number): KeyOperation => ({ op: 'increment', key, by: BigInt(by) })
export const get = (key: string): KeyOperation => ({ op: 'get', key })
export const ABSENT = { precondition: { type: 'none' } } as const

export function begin(through: Host, ops: readonly KeyOperation[], options: Partial<TransactOptions> = {}) {
  const keys = options.keys ?? [...new Set(ops.map(({ key }) => key))].sort()
  const common = { bucket: BUCKET, key: keys[0] ?? '', keys, ops, valueBytesMax: MIB, timeoutMs: 5000 }
  return nodeOf(through).coordinator.transact({ ...common, ...options })
}

export function run(scenario: Scenario, ...args: Parameters<typeof begin>) {
  return scenario.cluster.time.runToCompletion(begin(...args))
}

/** Locks the keys for two seconds, with a transaction that never decides. */
export async function hold(scenario: Scenario, through: Host, ...keys: string[]) {
  const reached = Promise.withResolvers<void>()
  const program = () => {
    reached.resolve()
    return new Promise<never>(() => {})
  }
  void begin(through, [], { keys, program, timeoutMs: 2000 })
  await scenario.cluster.time.runToCompletion(reached.promise)
}

export async function valuesOf(scenario: Scenario, through: Host, ...keys: string[]) {
  const values = []
  for (const key of keys) values.push((await scenario.shows(through, { timeoutMs: 5000 }, key))?.[0] ?? null)
  return values
}

/** Counts by the stored registers, because the gauge knows only the locks that tombstone GC has come across. */
export function locksOn({ cluster }: Scenario, keys: readonly string[]): number {
  const counts = cluster.serving.map((host) => {
    const { sweeper } = host.node!.components!.atomic
    for (const key of keys) {
      const partition = host.node!.components!.clusterView().ring.partitionIdOf(BUCKET, key, 3)
      sweeper.note({ partition, bucket: BUCKET, key })
    }
    return sweeper.countLocks()
  })
  return counts.reduce((sum, count) => sum + count, 0)
}

/** Lets `pass` delay, lose or watch the commands on locks that the host's node sends. */
export function intercept(
  host: Host,
  pass: (locking: Locking, send: () => Promise<CommandReply>) => Promise<CommandReply>,
): void {
  const { locks } = host.node!.components!.atomic
  const send = locks.send.bind(locks)
  locks.send = (route, bucket, command) => pass(command.locking, () => send(route, bucket, command))
}

/** The first key with this prefix whose primary replicas pass the test. */
export function keyWhere({ r2 }: Scenario, prefix: string, test: (primaries: readonly string[]) => boolean): string {
  const keys = Array.from({ length: 200 }, (_, at) => `${prefix}${at}`)
  return keys.find((key) => test(nodeOf(r2).status.place(BUCKET, key).preferenceList))!
}
