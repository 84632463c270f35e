// Refuses header and parameter names that look like ours but are not. Ignoring `Quorate-TLL` or `?prefx=` would report
// success for a request that did something else than its sender meant. Unrelated names (cache busters, tracing) pass.

import type { IncomingHttpHeaders } from 'node:http'
import { editDistance, namesFor, nearest, plainName } from '../../../support/spelling/match.ts'
import { SYNONYMS } from '../../../support/spelling/synonyms.ts'
import { BOOLEAN } from '../option-values.ts'
import { HEADER_NAMES } from '../options.ts'
import { Refusal } from './problems.ts'
import { bucketCommand, headerTitle, quoted } from './wording.ts'

const REQUEST_HEADERS = HEADER_NAMES.filter((name) => /^quorate-(?!meta-)/.test(name)).map(headerTitle)
/** Accepted and ignored, so that a client may send a response's headers back with a changed value. */
const RESPONSE_HEADERS = [
  'Quorate-Receipt',
  'Quorate-Siblings',
  'Quorate-Version',
  'Quorate-Revision',
  'Quorate-Explain',
  'Quorate-Stale',
  'Quorate-Negative',
]
const OUR_HEADERS = [...REQUEST_HEADERS, 'Quorate-Forwarded', ...RESPONSE_HEADERS]
const KNOWN_HEADERS: ReadonlySet<string> = new Set(OUR_HEADERS.map((name) => name.toLowerCase()))
/**
 * Ignored beside the context or the receipt of their response. Without either, the sender has probably mistaken them
 * for a context, so they are refused.
 */
const CLOCK_HEADERS = ['quorate-clock', 'quorate-dot']
/** Standard headers to which users may add our prefix. */
const STANDARD_HEADERS = ['Idempotency-Key', 'If-Match', 'If-None-Match', 'Prefer']

const OUR_PREFIX = /^(?:x[-_])?quorate[-_]/i

/** The values with which a name such as `level` asks for a quorum. */
const QUORUM_VALUE = /^(?:|\d|1[0-5]|one|two|three|all|default|majority|strong|linearizable|(?:local_|each_)?quorum)$/i
const VENDOR_PREFIX = /^x[-_](?:(?:riak|consul|ms|amz)[-_])?/i

/**
 * Where a request can choose its quorums: in its headers and query, or in the fields of an operation. A route that
 * never counts fallbacks has no option `sloppy`.
 */
export type QuorumPlace = 'request' | 'operation' | 'route-without-sloppy'

/** Bounds the work of comparing two names. */
const COMPARED_CHARS_MAX = 40

/** The first `Quorate-…` or `X-Quorate-…` header that is not one of ours, or null. */
export function unknownHeader(headers: IncomingHttpHeaders): string | null {
  for (const name in headers) {
    const first = name.charCodeAt(0)
    if ((first !== 0x71 && first !== 0x78) || KNOWN_HEADERS.has(name)) continue
    if (CLOCK_HEADERS.includes(name) && ('quorate-context' in headers || 'quorate-receipt' in headers)) continue
    if (OUR_PREFIX.test(name) && !name.startsWith('quorate-meta-')) return name
  }
  return null
}

/** The header of ours that `name` spells with a slip in its first word, such as `Qourate-W`. Null for other names. */
export function headerMeantBy(name: string): string | null {
  const [, first = '', rest = ''] = /^(?:x[-_])?([a-z]{5,9})[-_](.{1,200})$/.exec(name) ?? []
  if (first === 'quorate' || (first !== 'quorum' && editDistance(first, 'quorate') > 2)) return null
  if (rest.startsWith('meta-')) return headerTitle(`quorate-${rest}`)
  return REQUEST_HEADERS.find((ours) => letters(ours) === letters(rest)) ?? null
}

/** Whether a parameter or header with this name asks for a quorum, at least with some values. */
export function mayAskForQuorum(name: string): boolean {
  return asksForQuorum(name, '')
}

export function asksForQuorum(name: string, value: string): boolean {
  const words = quorumWordsOf(name)
  return SYNONYMS.quorum.level.test(words) || (SYNONYMS.quorum.possibleLevel.test(words) && QUORUM_VALUE.test(value))
}

function quorumWordsOf(name: string): string {
  return wordsOf(name.slice(0, COMPARED_CHARS_MAX).replace(VENDOR_PREFIX, ''))
}

/**
 * Says how to get what another store's word for a quorum asks for. No such word lets a fallback count, while R and W
 * do, so the advice includes `sloppy`.
 */
export function adviceOnConsistency(name: string, value: string, place: QuorumPlace): string {
  const words = quorumWordsOf(name)
  if (/lineari[sz]able|serial/i.test(words + value.slice(0, COMPARED_CHARS_MAX)))
    return `leave it out, and use an atomic bucket, in which every request on a key is linearizable. Create one with: ${bucketCommand('NAME', 'conflict=atomic')}`
  if (words.startsWith('basic')) return 'Quorate has no such option, so leave it out'
  const sloppy = (flag: boolean): string =>
    place === 'operation' ? `"sloppy": ${flag}` : `Quorate-Sloppy: ${flag} or ?sloppy=${flag}`
  if (words.startsWith('sloppy'))
    return place === 'route-without-sloppy'
      ? 'fallbacks never count on this route, so leave it out'
      : `send ${sloppy(BOOLEAN.parse(value) === true)} instead`
  const [r, w] = place === 'operation' ? ['"r"', '"w"'] : ['Quorate-R or ?r=', 'Quorate-W or ?w=']
  const sentences = [
    `choose the consistency of a read with ${r}, and of a write with ${w}`,
    'Each is one, quorum, all or a number of replicas',
  ]
  if (place !== 'route-without-sloppy')
    sentences.push(`Also send ${sloppy(false)}, so that only primary replicas count`)
  if (words === 'dw') sentences.push('They acknowledge after a sync to disk, unless the bucket has durability=memory')
  return sentences.join('. ')
}

/** Explains that N is a setting of the bucket. The example uses the N that was asked for, if that N is valid. */
export function adviceOnN(bucket: string = 'NAME', asked?: unknown): string {
  const n = typeof asked === 'string' && /^(?:[1-9]|1[0-5])$/.test(asked) ? asked : '5'
  return `N is a setting of the bucket, not of a request. Set it before the bucket's first write, with PUT /v1/buckets/{bucket} and the body {"n":${n}}, or with: ${bucketCommand(bucket, `n=${n}`)}`
}

/**
 * Returns advice for a name that asks for N or for a consistency level, where suggesting the nearest valid name would
 * mislead. Returns null for other names.
 */
export function adviceOnQuorums(name: string, value: unknown, place: QuorumPlace): string | null {
  if (namesFor(letters(name), SYNONYMS.quorum).includes('n')) return adviceOnN()
  const text = typeof value === 'object' ? '' : `${value as string}`
  const isMisspelled = /^[rw]$/.test(quorumWordsOf(name))
  return !isMisspelled && asksForQuorum(name, text) ? adviceOnConsistency(name, text, place) : null
}

export function refusalOfUnknownHeader(name: string, value: unknown): Refusal {
  const advice = adviceOnQuorums(name, value, 'request')
  if (advice !== null)
    return new Refusal('bad-header', `unknown header ${quoted(name)}; ${advice}`, { fields: { header: name } })
  if (CLOCK_HEADERS.includes(name)) {
    const detail = `the header ${quoted(name)} is only for reading; send the Quorate-Context of the same response instead`
    return new Refusal('bad-header', detail, { fields: { header: name, nearest: 'Quorate-Context' } })
  }
  const metaName = /^meta(?:data)?(?:[-_](.{1,40}))?/.exec(name.replace(OUR_PREFIX, ''))
  const meant =
    metaName === null
      ? (nearest(name, [...OUR_HEADERS, ...STANDARD_HEADERS], () => Infinity, letters) ?? '')
      : `Quorate-Meta-${metaName[1] ?? '<name>'}`
  const note = RESPONSE_HEADERS.includes(meant) ? ', which has no effect in a request' : ''
  const isNear = nearMissOf(name, [meant]) !== undefined || editDistance(letters(name), letters(meant)) <= 1
  const others =
    note === '' && (metaName !== null || isNear)
      ? ''
      : `. The request headers are ${REQUEST_HEADERS.join(', ')} and Quorate-Meta-<name>`
  const detail = `unknown header ${quoted(name)}; the nearest valid name is ${meant}${note}${others}`
  return new Refusal('bad-header', detail, { fields: { header: name, nearest: meant } })
}

/**
 * Refuses the first parameter that is a misspelling of a known one, and `snapshot` on a route that does not take it.
 */
export function refusalOfNearMiss(given: readonly string[], known: readonly string[]): Refusal | null {
  if (given.includes('snapshot') && !known.includes('snapshot')) {
    const detail = 'only a listing reads a snapshot; for one key, use GET /v1/kv/{bucket}?snapshot=ID&prefix=KEY'
    return new Refusal('bad-query', detail, { fields: { parameter: 'snapshot' } })
  }
  for (const name of given) {
    if (known.includes(name)) continue
    const meant = nearMissOf(name, known)
    if (meant === undefined) continue
    const detail = `unknown query parameter ${quoted(name)}; did you mean ${meant}?`
    return new Refusal('bad-query', detail, { fields: { parameter: name, nearest: meant } })
  }
  return null
}

/**
 * Returns the known name of which `name` is a synonym or probably a misspelling. A known name of four or more letters
 * allows one edit; one of seven or more allows two if the first letter matches. Shorter names allow none, because a
 * near miss is refused, and they would match too many unrelated parameters.
 */
export function nearMissOf(name: string, known: readonly string[]): string | undefined {
  const given = letters(name)
  const editsMax = (ours: string): number => {
    if (ours.length < 4) return 0
    return ours.length >= 7 && given[0] === ours[0] ? 2 : 1
  }
  // Lengths are cheaper to compare, and rule out most names.
  const isAboutAsLong = (ours: string): boolean => Math.abs(given.length - ours.length) <= editsMax(ours)
  const candidates = known.filter((one) => isAboutAsLong(letters(one)))
  const synonym = namesFor(given, SYNONYMS.parameter).find((ours) => known.includes(ours))
  return synonym ?? nearest(given, candidates, editsMax, letters)
}

/** A name without its case, our header prefix, a final `[]`, and a `-` or `_` between two letters. */
export function letters(name: string): string {
  return plainName(name.slice(0, COMPARED_CHARS_MAX).replace(OUR_PREFIX, ''), /(?<=[a-z])[-_](?=[a-z])|\[\]$/gi)
}

/**
 * A name without its case, our header prefix and any separators. A leading `_` stays: it marks a library's own name.
 */
export function wordsOf(name: string): string {
  return plainName(name.toLowerCase(), /(?!^)[^a-z0-9]/g).replace(/^x?quorate/, '')
}
