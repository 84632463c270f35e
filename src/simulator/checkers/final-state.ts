// Checks the state at the end of a run, after all faults are cleared and the cluster has converged. G1 and G2: an
// acknowledged write is missing only if another write superseded it. G4: no superseded value has reappeared. G10 and
// G13 hold for every stored version.

import { formatDot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import { decodeRecord } from '../../core/causality/record.ts'
import type { GetOutcome } from '../../coordinator/operations.ts'
import { isDataType } from '../data-types/plan.ts'
import { ATOMIC_BUCKET } from '../atomic/plan.ts'
import type { KeyHistory } from '../history.ts'
import type { Observation } from '../observation.ts'
import type { World } from '../world.ts'
import { expirySlackMs } from './expiry.ts'
import { describe, judge } from './inclusion.ts'
import { isRecycled } from './bucket-deletion.ts'
import { checkIntact } from './intact.ts'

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
  if (!world.disksTrusted) return
  const versions = outcome.type === 'found' ? outcome.versions : []
  const join: DotSet = key.acknowledged
  const answer = {
    versions,
    seen: outcome.context && key.seenBy(outcome.context),
    startedAt,
    endedAt: cluster.time.now,
  }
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
  const shown = new Set(versions.map((version) => key.writeOf(version)))
  for (const write of shown) {
    for (const other of shown)
      if (write && other && write !== other && other.covers(write))
        violations.add('G6', `${key.name} shows ${describe(write)} beside ${describe(other)}`)
  }
}

/** Checks every version in every running node's memtable. */
export function checkStored(world: World, observation: Observation): void {
  for (const { name, node } of world.cluster.hosts) {
    const storage = node?.components?.storage
    if (!storage) continue
    for (const partition of storage.partitions()) {
      for (const entry of storage.memtable.scan(partition, null)) {
        if (isRecycled(entry.bucket) || entry.bucket.startsWith(ATOMIC_BUCKET) || isDataType(entry.bucket)) continue
        const key = world.history.of(entry.bucket, entry.key)
        for (const version of decodeRecord(entry.bytes).versions) {
          if (isExpiryMarker(version)) continue
          checkIntact(world, key, version, `${name}'s store`)
          observation.dots.note(key, version)
        }
      }
    }
  }
}
