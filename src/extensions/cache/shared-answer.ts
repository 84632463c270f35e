// Turns the answer of a read that was made for several callers, or for the local cache, into the answer of one caller.
// Invariant: a caller with a context gets only an answer that includes it (G8).

import { contextOf } from '../../dynamo/coordinator/answers.ts'
import type { Found, GetOptions, NotFound } from '../../dynamo/coordinator/operations.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { HANDED_DOWN_ROWS, type HandedDownName, type OptionValues, sharingKeyOf } from '../../support/key-options.ts'

export type Answer = Found | NotFound

/**
 * How reads share the options that are not left to `support/key-options.ts`. A new option of a read does not compile
 * until it is in one of the two places.
 */
const SHARING: Record<Exclude<keyof GetOptions, HandedDownName> | 'explain' | 'expectConflict', string> = {
  bucket: 'the same for all',
  key: 'the same for all',
  spread: 'chosen for the fan-out',
  trace: 'chosen for the fan-out',
  asksAll: 'chosen for the fan-out',
  ignoresContext: 'per caller',
  times: 'per caller',
  timeoutMs: 'per caller',
  explain: 'per caller',
  isFresh: 'per caller',
  trustsAbsence: 'per caller',
  expectConflict: 'per caller',
  context: 'per caller',
  relaxesLimits: 'no effect on reads',
  exceedsQuota: 'no effect on reads',
  growthBytesMax: 'no effect on reads',
  mirrorEpoch: 'no effect on reads',
  salvage: 'never shared',
}
const FROM_TABLE = HANDED_DOWN_ROWS.filter(({ name }) => !(name in SHARING))
/** The local cache has one answer for each key, and knows only which quorums that answer satisfies. */
const NOT_CACHED = FROM_TABLE.filter(({ name }) => name !== 'r' && name !== 'w' && name !== 'sloppy')

/** The options besides bucket and key in which reads must agree to share an answer. Null if the read shares none. */
export function levelOf(options: GetOptions): string | null {
  return sharingKeyOf(options, FROM_TABLE)
}

/** A read with `explain` reports what the replicas answered. */
export function bypassesLocalCache(options: Omit<GetOptions, 'key'> & OptionValues): boolean {
  return options.explain || options.isFresh || NOT_CACHED.some(({ name }) => options[name] !== undefined)
}

/** Returns the answer with the caller's context joined in, or null if the answer does not include that context. */
export function answerFor(answer: Answer, given: CausalContext | undefined): Answer | null {
  if (given === undefined || given.seen.isEmpty) return answer
  const { seen, timestamp, tokenTombstones } = answer.context ?? EMPTY_CONTEXT
  if (!given.seen.isSubsetOf(seen)) return null
  const keyState = { versions: answer.type === 'found' ? answer.versions : [], seen, tokenTombstones }
  return { ...answer, context: contextOf(keyState, { ...given, timestamp: Math.max(given.timestamp, timestamp) }) }
}
