// Makes nodes evict, as they would if another bucket grew on them, so that the replicas of a key come to differ.

import { QuorateError } from '../../errors.ts'
import { primariesOf, recordAt } from '../evidence/holdings.ts'
import type { Host } from '../simulated-cluster.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'
import { cut } from './network-faults.ts'
import { between } from './network-shapes.ts'

const EVICTION_INTERVAL_MS = 10
/** How long the key is written after the other nodes have noticed the cut. `READING_MS` is how long it is read afterwards. */
const WRITING_MS = 800
const READING_MS = 1000

/** All nodes, or all but one or two, keep evicting. */
export function memoryPressure(context: FaultContext, durationMs: number): Promise<void> {
  const { world, random } = context
  const all = random.shuffle(world.cluster.hosts)
  const hosts = all.slice(0, Math.max(1, all.length - random.integer(0, 3)))
  context.note('memory-pressure', `on ${hosts.map(({ name }) => name).join()} for ${durationMs.toFixed(0)}`)
  return evict(context, random, hosts, durationMs)
}

/**
 * Cuts off a primary that holds a version of a key, while the others write and evict later versions. Then clients
 * read the key.
 */
export async function missedEviction(context: FaultContext): Promise<void> {
  const { world, time, random } = context
  const { cluster, history, plan } = world
  const copies = [...history.keys.values()].flatMap((key) =>
    (key.settings.eviction ? primariesOf(cluster, key) : []).flatMap((name) => {
      const storage = cluster.host(name).node?.components?.storage
      return storage && recordAt(storage, key)?.versions[0]?.content ? [{ key, name }] : []
    }),
  )
  if (copies.length === 0 || world.load !== null || cluster.hosts.length < 2) return
  const { key, name } = random.pick(copies)
  const hot = { bucket: key.bucket, key: key.key }
  const others = cluster.hosts.filter((host) => host.name !== name)
  const durationMs = (plan.timings.failureTimeoutMs ?? 0) + WRITING_MS
  const healed = cut(context, 'missed-eviction', (_random, names) => between([name], names), durationMs)
  const evicted = evict(context, random, others, durationMs + READING_MS)
  world.load = { hot, pace: 0.5 }
  await healed
  world.load = { hot, pace: 0.5, isReading: true }
  await Promise.all([evicted, wait(time, READING_MS)])
  world.load = null
}

async function evict(
  context: FaultContext,
  random: SeededRandom,
  hosts: readonly Host[],
  durationMs: number,
): Promise<void> {
  const { time } = context
  for (const until = time.now + durationMs; time.now < until;) {
    await wait(time, random.exponential(EVICTION_INTERVAL_MS))
    const { serving, node, process } = random.pick(hosts)
    if (!serving || process?.paused) continue
    try {
      for (const bucket of node?.components?.replica.evictor.buckets ?? []) bucket.evict()
    } catch (error) {
      // The storage has failed or is closing.
      if (!(error instanceof QuorateError)) throw error
    }
  }
}
