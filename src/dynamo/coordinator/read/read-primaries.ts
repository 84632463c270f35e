// Asks every primary replica what it knows of a key in a bucket with eviction. Unlike a quorum read, this also reports
// versions that another replica's eviction mark hides, and it repairs nothing. Leases are granted and checked against
// the result.
//
// A lease write reads this way. `readEach` also serves `write/timestamps.ts`.

import type { HybridTime } from '../../../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates } from '../../../core/causality/key-state.ts'
import type { KeyPlan } from '../plan.ts'
import { labelOf } from '../replicas/forwarding.ts'
import { type QuorumCall, quorumCall } from '../replicas/quorum-call.ts'
import type { ReadingDeps } from './quorum-read.ts'
import type { Answered, ReadAnswer } from '../replicas/replica-answers.ts'

/** What some replicas know of a key. */
export interface KnownKeyState {
  /** The merge of the replicas' records, ignoring eviction marks. */
  readonly keyState: KeyState
  /** The greatest eviction mark among the primaries that lack the key, or 0. */
  readonly evictedUpTo: HybridTime
}

export interface PrimariesRead extends KnownKeyState {
  /** The number of complete primaries that answered. */
  readonly replied: number
  /** Whether the primaries that answered, apart from resyncing ones, overlap the quorum of every strict write. */
  readonly isConclusive: boolean
  readonly answers: readonly { readonly node: string; readonly answer: string }[]
}

export type ReadPrimariesDeps = Pick<ReadingDeps, 'replicas' | 'clock' | 'hedgeMs'>

/**
 * Reads the key from all primaries, in at most half of the remaining time. Once the result is conclusive, other
 * primaries get one hedge delay, unless they are all `dispensable`.
 */
export async function readAllPrimaries(
  deps: ReadPrimariesDeps,
  plan: KeyPlan,
  dispensable?: ReadonlySet<string>,
): Promise<PrimariesRead> {
  const isConclusive = (answers: ReadonlyMap<string, ReadAnswer>): boolean =>
    [...answers.values()].filter((answer) => isComplete(answer) && !answer.resyncing).length > plan.n - plan.bucketW
  const answers = await readEach(deps, plan, plan.primaries, (all) => {
    if (!isConclusive(all)) return 'open'
    return plan.primaries.every((member) => all.has(member) || dispensable?.has(member)) ? 'enough' : 'doubtful'
  })
  const complete = [...answers.values()].filter(isComplete)
  return {
    ...knownTo(complete),
    replied: complete.length,
    isConclusive: isConclusive(answers),
    answers: plan.primaries.map((node) => ({ node, answer: describe(answers.get(node)) })),
  }
}

/** Reads the key from each of `members`, within half of the remaining time. */
export function readEach(
  { replicas, clock, hedgeMs }: ReadPrimariesDeps,
  { name, options, deadlineAt: endsAt }: KeyPlan,
  members: readonly string[],
  evaluate: QuorumCall<ReadAnswer>['evaluate'] = () => 'open',
): Promise<ReadonlyMap<string, ReadAnswer>> {
  const deadlineAt = (clock.monotonic() + endsAt) / 2
  const request = { name, fallback: false, expect: null, mustInclude: null, trace: options.trace ?? null }
  const ask: QuorumCall<ReadAnswer>['ask'] = (member, done) =>
    replicas.reachable(member) ? replicas.read(member, request, deadlineAt, done) : done({ type: 'unreachable' })
  return quorumCall({ clock, hedgeMs, hedges: replicas.hedges, deadlineAt, first: members, ask, evaluate })
}

export function knownTo(answers: readonly Answered[]): KnownKeyState {
  let keyState = EMPTY_KEY_STATE
  for (const answer of answers) if (answer.keyState) keyState = mergeKeyStates(keyState, answer.keyState, 'lww')
  return { keyState, evictedUpTo: Math.max(0, ...answers.map(({ evictedUpTo = 0 }) => evictedUpTo)) }
}

function isComplete(answer: ReadAnswer): answer is Answered {
  return answer.type === 'answered' && !answer.bootstrapping
}

function describe(answer: ReadAnswer | undefined): string {
  if (answer === undefined) return 'in-flight'
  if (answer.type !== 'answered') return labelOf(answer)
  return answer.bootstrapping ? 'filling' : 'answered'
}
