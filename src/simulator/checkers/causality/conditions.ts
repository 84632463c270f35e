// Checks G27: of two conditional writes of a key that are acknowledged as strict, one has seen the other.
//
// A context need not name a write that all replicas have replaced or purged. So two writes are compared only if they
// name the same ETag, which the first of them has ended, or if both need an absent key and ran at the same time.

import type { Precondition } from '../../../dynamo/coordinator/operations.ts'
import type { WriteRecord } from '../../evidence/history.ts'
import type { ObservedWrite } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'
import { lossOf } from '../excuses.ts'
import { describe } from '../inclusion.ts'

export function checkCondition(world: World, { key, write, options, outcome }: ObservedWrite): void {
  const { precondition } = options
  if (!write || !precondition || outcome.receipt.guarantee !== 'strict') return
  write.passedWith = precondition
  const rivals = key.writes.filter(
    (other) => other !== write && other.fate === 'acknowledged' && areRivals(write, other),
  )
  const isJudged = world.violations.judges(
    'G27 conditional writes',
    lossOf(world, key, Math.min(write.startedAt, ...rivals.map(({ startedAt }) => startedAt))),
    key.settings.eviction && precondition.type === 'none' && 'an evicted key counts as absent',
    key.conflict === 'lww' && world.clockStepsMs > 0 && write.hasToken && 'a retry followed a clock step',
  )
  if (!isJudged) return
  for (const other of rivals) {
    if (write.covers(other) || other.covers(write)) continue
    // A backdated write loses to one that has stalled, whose retry then succeeds.
    if (other.datedAfter !== null && write.hasToken && write.startedAt < other.acknowledgedAt) continue
    const condition = JSON.stringify(precondition)
    world.violations.add('G27', `${describe(write)} and ${describe(other)} of ${key.name} both passed ${condition}`)
  }
}

function areRivals(a: WriteRecord, b: WriteRecord): boolean {
  if (a.passedWith?.type === 'none' && b.passedWith?.type === 'none')
    return a.startedAt < b.acknowledgedAt && b.startedAt < a.acknowledgedAt
  return etagsOf(a.passedWith).some((etag) => etagsOf(b.passedWith).includes(etag))
}

function etagsOf(precondition: Precondition | null): readonly string[] {
  return precondition?.type === 'match' && precondition.etags !== '*' ? precondition.etags : []
}
