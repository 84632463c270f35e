// Words a node's errors in terms of the client's calls and options, where the node names HTTP headers and routes. An
// error's `problem` keeps the node's own text.

import type { Failure } from '../operations.ts'

type Problem = NonNullable<Failure['problem']>

/** Returns the client's message, or null if the node's will do. */
type Wording = (problem: Problem, message: string) => string | null

const HOW_TO_WRITE: ReadonlyMap<unknown, string> = new Map([
  ['counter', 'use increment'],
  ['set', 'use add and remove'],
  ['map', 'use setFields and removeFields'],
])

const INSTEAD_OF_TOUCH: ReadonlyMap<unknown, string> = new Map([
  ['siblings', 'call update with the new ttl, or use a bucket with conflict=lww'],
  ['set', 'call remove or removeFields with [] and the new ttl'],
  ['map', 'call remove or removeFields with [] and the new ttl'],
])

/** A node's message states the cause, and then gives its advice after a semicolon. */
function advising(advice: string | undefined, message: string): string | null {
  const end = message.lastIndexOf('; ')
  return advice === undefined || end < 0 ? null : `${message.slice(0, end)}; ${advice}`
}

const wrongCall: Wording = ({ conflict }) =>
  `a bucket with conflict=${String(conflict)} does not take this call; ${HOW_TO_WRITE.get(conflict) ?? 'use set or update, or a bucket from db.sets or db.maps'}`

const WORDINGS: ReadonlyMap<string, Wording> = new Map<string, Wording>([
  ['put-unsupported', wrongCall],
  ['update-unsupported', wrongCall],
  ['increment-unsupported', (_, message) => advising('use a bucket from db.counters or db.atomic', message)],
  ['touch-unsupported', ({ conflict }, message) => advising(INSTEAD_OF_TOUCH.get(conflict), message)],
  ['lease-unsupported', (_, message) => advising('use a bucket from db.cache, or call get', message)],
  ['unauthenticated', (_, message) => advising('pass a valid one as the token option', message)],
  ['forbidden', (_, message) => advising('use a token that has it', message)],
  ['bad-context', (_, message) => advising('pass the context of a result for this key unchanged, or none', message)],
  [
    'wrong-bucket-mode',
    ({ configured }, message) =>
      configured === false ? advising('create it with createBucket, or open it again', message) : null,
  ],
  [
    'too-many-siblings',
    () =>
      'the key has too many values, or siblings, because they were written without seeing each other; merge them with update, or overwrite them with set',
  ],
])

/** HTTP's names of routes and options, for which a problem has no field, and the client's. */
const NAMES: readonly (readonly [node: RegExp, client: string])[] = [
  [/\(DELETE \/v1\/buckets\/\{bucket\}, or .*\)$/, '(deleteBucket)'],
  [/add \?withoutAbsent=true \(.*\)$/, 'pass withoutAbsent: true'],
  [/\bQuorate-Context: latest\b/, 'set'],
  [/^Quorate-Meta-\*: /, ''],
  [/\bIf-None-Match: \*/, 'ifNoneMatch'],
  [/^If-Match\b/, 'ifMatch'],
  [/\bQuorate-Context\b/, 'the context'],
  [/(?:the headers? )?\bQuorate-R:/, 'r:'],
  [/(?:the header )?\bQuorate-W:/, 'w:'],
  [/"([rw])": (\d+)(?: in the operation)?/g, '$1: $2'],
  // Only some calls take these two options.
  [/ unless both attempts have the same idempotency-?key/i, ''],
  [/\. With \?salvage=true .*$/, ''],
  [/(?:^the header )?\bidempotency-key\b/i, 'idempotencyKey'],
  [/^(?:the header )?quorate-(r|w|ttl|context|timeout|lease)\b/, '$1'],
]

export function inClientTerms({ code, message, problem }: Failure): string {
  if (problem === undefined) return message
  const worded = WORDINGS.get(code)?.(problem, message) ?? message
  return NAMES.reduce((text, [node, client]) => text.replace(node, client), worded)
}

/** For a caller that cannot pass `r`, `w` or `salvage`. */
export function withoutLowerQuorum(message: string): string {
  return message.replace(/\. (?:It would work now with|With \?salvage=true) .*$/, '')
}

/** Marks the options of a bucket handle that an adapter uses. An adapter's user cannot pass options to its calls. */
export const OF_ADAPTER: unique symbol = Symbol.for('quorate.ofAdapter')

/** Marks the options of a `set` by which an adapter writes a marker, which a full bucket must take too. */
export const EXCEEDS_QUOTA: unique symbol = Symbol.for('quorate.exceedsQuota')

export function inAdapterTerms(failure: Failure): string {
  return withoutLowerQuorum(inClientTerms(failure))
}
