// Turns the answer of a read that was made for several callers, or for the local cache, into the answer of one caller.
// Invariant: a caller with a context gets only an answer that includes it (G8).

import { contextOf } from '../../dynamo/coordinator/answers.ts'
import type { Found, GetOptions, NotFound } from '../../dynamo/coordinator/operations.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'

export type Answer = Found | NotFound

/**
 * How each option of a read is shared. A new option does not compile until it is listed here: one that changes the
 * answer must become part of `levelOf`, or keep its reads away from `HotKeys`.
 */
type Sharing = Listed<{
  bucket: 'the same for all'
  key: 'the same for all'
  r: 'the same for all'
  w: 'the same for all'
  sloppy: 'the same for all'
  spread: 'chosen for the fan-out'
  trace: 'chosen for the fan-out'
  asksAll: 'chosen for the fan-out'
  ignoresContext: 'per caller'
  times: 'per caller'
  timeoutMs: 'per caller'
  explain: 'per caller'
  isFresh: 'per caller'
  trustsAbsence: 'per caller'
  expectConflict: 'per caller'
  context: 'per caller'
  relaxesLimits: 'no effect on reads'
  salvage: 'never shared'
}>
type Listed<Table extends Record<keyof GetOptions, string>> = Table
type SameForAll = { [Name in keyof Sharing]: Sharing[Name] extends 'the same for all' ? Name : never }[keyof Sharing]

/** The options besides bucket and key in which reads must agree to share an answer. */
export function levelOf({ r, w, sloppy }: Pick<GetOptions, SameForAll>): string {
  return r === undefined && w === undefined && sloppy === undefined ? '' : `${r} ${w} ${sloppy}`
}

/** Returns the answer with the caller's context joined in, or null if the answer does not include that context. */
export function answerFor(answer: Answer, given: CausalContext | undefined): Answer | null {
  if (given === undefined || given.seen.isEmpty) return answer
  const { seen, timestamp, tokenTombstones } = answer.context ?? EMPTY_CONTEXT
  if (!given.seen.isSubsetOf(seen)) return null
  const keyState = { versions: answer.type === 'found' ? answer.versions : [], seen, tokenTombstones }
  return { ...answer, context: contextOf(keyState, { ...given, timestamp: Math.max(given.timestamp, timestamp) }) }
}
