// Reads a key for a salvage listing: the merge of what the reachable primary replicas hold. It needs no quorum, so the
// result may be stale, and it writes nothing back.

import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates } from '../../core/causality/key-state.ts'
import { isLeaseWrite } from '../../core/causality/lease-write.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import { answerOf, emptyResult, isValueLost, readReceipt } from './answers.ts'
import type { Failure, GetOutcome } from './operations.ts'
import type { KeyPlan } from './plan.ts'
import { readEach } from './read/read-primaries.ts'
import type { ReadingDeps, ReadResult } from './read/quorum-read.ts'
import type { ReadAnswer } from './replicas/replica-answers.ts'

export async function salvage(deps: ReadingDeps, plan: KeyPlan): Promise<GetOutcome> {
  // Once a replica has shown a version, the others are not worth a long wait.
  const answers = await readEach(deps, plan, plan.primaries, (soFar) =>
    statesIn(soFar).some(({ versions }) => versions.length > 0) ? 'doubtful' : 'open',
  )
  const states = statesIn(answers)
  if (states.length === 0) return noReplica(plan)
  const found: ReadResult = {
    type: 'read',
    keyState: states.reduce((a, b) => mergeKeyStates(a, b, policyOf(plan.settings).rule)),
    evictedUpTo: 0,
    asOfMs: msFromHybrid(deps.hybrid.read(deps.clock.now())),
    guarantee: 'eventual',
    replied: states.length,
    hinted: 0,
    mayMissWrites: true,
  }
  return isValueLost(found)
    ? { type: 'value-lost', receipt: readReceipt(plan, found) }
    : answerOf(deps.formats, plan, found)
}

/**
 * Returns the strongest kind of entry that any reachable primary replica of a cache may hold for the key. A `value` may
 * be expired or superseded. A `lease-write` is a negative entry or a placeholder.
 */
export async function heldInCache(deps: ReadingDeps, plan: KeyPlan): Promise<'value' | 'lease-write' | 'nothing'> {
  const reachable = plan.primaries.filter((member) => deps.replicas.reachable(member))
  const states = statesIn(await readEach(deps, plan, reachable))
  const versions = states.flatMap((state) => state.versions)
  if (states.length < reachable.length || versions.some(({ content }) => content !== null)) return 'value'
  return versions.some(isLeaseWrite) ? 'lease-write' : 'nothing'
}

function statesIn(answers: ReadonlyMap<string, ReadAnswer>): KeyState[] {
  return [...answers.values()].flatMap((one) => (one.type === 'answered' ? [one.keyState ?? EMPTY_KEY_STATE] : []))
}

export function noReplica(plan: KeyPlan): Failure {
  const replicas = plan.primaries.map((node) => ({ node, answer: 'failed' }))
  const counts = { required: 1, acknowledged: 0, ...emptyResult(plan, 1) }
  return { type: 'quorum-not-met', operation: 'read', ...counts, replicas, outcome: 'not-applied' }
}
