// Checks the state at the end of a run, after all faults are cleared and the cluster has converged. G1 and G2: an
// acknowledged write is missing only if another write superseded it. G4: no superseded value has reappeared. G10 and
// G13 hold for every stored version.

import { formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import type { GetOutcome } from '../../dynamo/coordinator/operations.ts'
import { ATOMIC_BUCKET, DATA_TYPES } from '../plans/seed-plan.ts'
import type { KeyHistory } from '../evidence/history.ts'
import type { Observation } from '../evidence/observation.ts'
import { loadedFrom, versionsIn } from '../evidence/stored-values.ts'
import type { World } from '../world.ts'
import { expirySlackMs } from './causality/expiry.ts'
import { answerOf, describe, judge } from './inclusion.ts'
import { isRecycled } from './buckets/bucket-deletion.ts'
import { checkIntact } from './disks/intact.ts'
import { lossOf } from './excuses.ts'

/** Checks a quorum read made after convergence. */
export function checkFinalRead(
  world: World,
  key: KeyHistory,
  host: string,
  startedAt: number,
  outcome: GetOutcome,
): void {
  const { violations, cluster } = world
  if (outcome.type !== 'found' && outcome.type !== 'not-found') {
    violations.add(
      'G11',
      `a read of ${key.name} through ${host} fails after all faults were cleared: ${outcome.type} ${JSON.stringify(outcome.receipt)}`,
    )
    return
  }
  if (!violations.judges('G1 final reads', lossOf(world))) return
  const join: DotSet = key.acknowledged
  const answer = answerOf(key, outcome, startedAt, cluster.time.now)
  const { versions } = answer
  const { missing, risen } = judge(key, join, answer, expirySlackMs(world), join)
  for (const write of missing) {
    const isKnown = key.writes.some((other) => other.covers(write))
    violations.add(
      isKnown ? 'G1' : 'G2',
      `the final read of ${key.name} through ${host} lacks ${describe(write)}; shown: ${versions.map((v) => formatDot(v.dot)).join() || 'nothing'}`,
    )
  }
  for (const { write, by } of risen) {
    violations.add(
      'G4',
      `the final read of ${key.name} through ${host} shows ${describe(write)}, which ${describe(by)} had superseded`,
    )
  }
  // A shown version must not have seen another shown version, whether or not either was acknowledged.
  for (const other of new Set(versions.map((version) => key.writeOf(version)))) {
    const dots = DotSet.of(...(other?.dots ?? []))
    for (const { write, by } of judge(key, dots, answer, expirySlackMs(world), dots).risen)
      violations.add('G6', `${key.name} shows ${describe(write)} beside ${describe(by)}`)
  }
}

/**
 * Checks every version in every running node's memtable. `disks/value-copies.ts` judges those whose value is damaged.
 */
export function checkStored(world: World, observation: Observation): void {
  for (const { name, node, disk } of world.cluster.hosts) {
    const storage = node?.components?.storage
    for (const stored of storage ? versionsIn(storage) : []) {
      if (hasOwnChecker(stored.bucket)) continue
      const key = world.history.of(stored.bucket, stored.key)
      const version = loadedFrom(disk, stored.version)
      if (version === null || isExpiryMarker(version)) continue
      checkIntact(world, key, version, `${name}'s store`)
      observation.dots.note(key, version)
    }
  }
}

function hasOwnChecker(bucket: string): boolean {
  return isRecycled(bucket) || bucket.startsWith(ATOMIC_BUCKET) || DATA_TYPES.some((name) => name === bucket)
}
