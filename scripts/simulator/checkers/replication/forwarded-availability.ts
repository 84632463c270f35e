// Checks G11 for atomic keys, counters, sets and maps. Their writes may be forwarded to one primary replica and queue
// behind the key's other writes, so a fault of any primary can fail them. They must succeed while there is none.
// A read of an atomic key can fail in the same way, because it may have to complete a write. A lost message can hold up
// an atomic key for a second, and a snapshot for a quarter of a second.

import { storedNameOf } from '../../../../src/core/bucket-generation.ts'
import { hasMajorities } from '../../../../src/core/quorum/cover.ts'
import type { Ring } from '../../../../src/core/ring/ring.ts'
import type { Failure, KeyOptions } from '../../../../src/dynamo/coordinator/operations.ts'
import { latestRing } from '../../../../src/simulator/evidence/holdings.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import {
  ALL_CLOCKS,
  CLEARING,
  LONG_HOLD,
  RECONNECT_MS,
  spaceOf,
  STANDBY_CHANGE,
} from '../../../../src/simulator/evidence/stability.ts'
import { isMovingSince, type World } from '../../../../src/simulator/world.ts'

/** The longest timeout of the clients, and so how long a write that met a fault may hold up the next ones. */
const QUEUE_MS = 400
/** How long the manual lets a lost message hold up an atomic key. */
const LOST_MESSAGE_MS = 1000
/** How often a node asks its file system for the free space. */
const SPACE_NOTICED_MS = 1000

export function checkForwardedAvailability(
  world: World,
  host: Host,
  { bucket, key, timeoutMs, idempotencyKey }: KeyOptions & { readonly idempotencyKey?: string | undefined },
  startedAt: number,
  outcome: { readonly type: string } | null,
): void {
  if (outcome?.type !== ('quorum-not-met' satisfies Failure['type'])) return
  const { cluster, plan, stability, violations } = world
  const ring = latestRing(cluster)
  const settings = plan.buckets.find(({ name }) => name === bucket)?.settings
  if (!ring || !settings) return
  const partition = ring.partitionIdOf(bucket, key, settings.n)
  const primaries = ring.primaries(partition)
  const isComplete = (name: string): boolean =>
    cluster.host(name).node?.components?.bootstrap.isBootstrapping(partition) === false
  const able = primaries.filter((name) => isComplete(name) && stability.isUnaffectedSince(host.name, name, startedAt))
  if (2 * able.length <= primaries.length) return void violations.judges('G11 failed operations')
  const since = startedAt - QUEUE_MS
  const isWell = (to: string): boolean =>
    isComplete(to) && [host.name, ...primaries].every((from) => stability.isReachableSince(from, to, since))
  const isJudged = violations.judges(
    'G11 failed operations',
    !primaries.every(isWell) && 'a forwarded write may have met a fault',
    idempotencyKey !== undefined &&
      stability.followsPause(host.name, startedAt) &&
      'an idempotent write followed a pause',
    settings.conflict === 'atomic' &&
      !stability.isClearSince('everything', startedAt - LOST_MESSAGE_MS) &&
      'a round of Paxos may have waited for a lost message',
    isMovingSince(world, since) && 'a forwarded write may have met a ring change',
    !stability.isClearSince(ALL_CLOCKS, startedAt - RECONNECT_MS) && 'clocks disagreed',
    primaries.some((name) => !stability.isClearSince(spaceOf(name), since - SPACE_NOTICED_MS)) &&
      'a forwarded write may have met a full disk',
    !stability.isClearSince(STANDBY_CHANGE, since) && 'a standby was being changed',
    !stability.isClearSince(CLEARING, startedAt) && 'the bucket was being cleared',
    settings.conflict === 'atomic' &&
      awaitsFloor(world, host, bucket, ring, settings.n) &&
      'members were down when the bucket was cleared',
    'isLocked' in outcome && 'a transaction held the key',
    timeoutMs < QUEUE_MS && 'a short timeout on a contended key',
    !stability.isClearSince(LONG_HOLD, startedAt) && 'a slow snapshot held the bucket',
  )
  if (isJudged)
    violations.add(
      'G11',
      `an operation on ${bucket}/${key} through ${host.name} since ${startedAt.toFixed(1)} failed without a fault: ${JSON.stringify(outcome)}`,
    )
}

/** After a clear, revisions keep rising only once a majority of every partition has reported its highest one. */
function awaitsFloor({ cluster }: World, host: Host, bucket: string, ring: Ring, n: number): boolean {
  const components = host.node?.components
  if (
    !components ||
    components.atomic.revisionFloors.isKnown(storedNameOf(bucket, components.buckets.generationOf(bucket)))
  )
    return false
  const serving = cluster.serving.map(({ name }) => name)
  return !hasMajorities(
    ring,
    n,
    ring.members.filter((name) => !serving.includes(name)),
  )
}
