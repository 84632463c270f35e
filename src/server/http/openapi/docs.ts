// Building blocks for the routes' OpenAPI entries: problem responses, response headers and JSON bodies. Error responses
// are documented by their `ProblemCode`, so the document cannot list a code that does not exist.

import type { TSchema } from 'typebox'
import { PROBLEM_TYPE, PROBLEMS, type ProblemCode } from '../errors/problems.ts'
import { ProblemJson } from './schemas.ts'

/** An operation of the generated document. */
export interface Operation {
  readonly operationId?: string
  description?: string
  readonly parameters?: { readonly in: string }[]
  readonly requestBody?: { readonly content?: Readonly<Record<string, { example?: object }>> }
}

export interface ResponseDoc {
  readonly description: string
  readonly headers?: Readonly<Record<string, HeaderDoc>>
  readonly content?: Readonly<Record<string, { readonly schema: unknown }>>
  /** Set for a response without a body. */
  readonly type?: 'null'
}

interface HeaderDoc {
  readonly type: 'string' | 'integer'
  readonly enum?: readonly string[]
  readonly description: string
}

export function problemDocs(...codes: readonly ProblemCode[]): Record<number, ResponseDoc> {
  const docs: Record<number, ResponseDoc> = {}
  for (const [status, group] of Map.groupBy(codes, (code) => PROBLEMS[code].status)) {
    docs[status] = {
      description: group.map((code) => `\`${code}\`: ${PROBLEMS[code].title}.`).join(' '),
      ...(PROBLEM_HEADERS[status] && { headers: headerDocs(...PROBLEM_HEADERS[status]) }),
      content: { [PROBLEM_TYPE]: { schema: ProblemJson } },
    }
  }
  return docs
}

/** Adds the receipt's headers to each response. */
export function withReceipts(docs: Record<number, ResponseDoc>): Record<number, ResponseDoc> {
  const receipt = headerDocs('Quorate-Receipt', 'Quorate-Explain')
  return Object.fromEntries(
    Object.entries(docs).map(([status, doc]) => [status, { ...doc, headers: { ...receipt, ...doc.headers } }]),
  )
}

/** The headers that problem responses carry on every route, by status. */
const PROBLEM_HEADERS: Readonly<Record<number, readonly AnswerHeader[]>> = {
  401: ['WWW-Authenticate'],
  405: ['Allow'],
  412: ['ETag'],
  415: ['Accept-Encoding'],
  429: ['Retry-After'],
  503: ['Retry-After'],
}

/** Problems that any route can return. */
export const COMMON_PROBLEMS: readonly ProblemCode[] = [
  'bad-request',
  'bad-url',
  'bad-header',
  'tls-required',
  'cross-origin',
  'host-not-allowed',
  'unknown-route',
  'method-not-allowed',
  'slow-request',
  'wrong-cluster',
  'value-too-large',
  'expectation-failed',
  'overloaded',
  'rate-limited',
  'headers-too-large',
  'internal',
  'unsupported-transfer-coding',
  'not-ready',
  'too-many-connections',
]

export function jsonDoc(description: string, schema: TSchema, headers?: ResponseDoc['headers']): ResponseDoc {
  return { description, content: { 'application/json': { schema } }, ...(headers && { headers }) }
}

const text = (description: string): HeaderDoc => ({ type: 'string', description })
const word = (words: readonly string[], description: string): HeaderDoc => ({ ...text(description), enum: words })
/** A response spells true as RFC 9651 does, which a generated client could not read as a boolean. */
const flag = (description: string): HeaderDoc => word(['?1'], description)
const count = (description: string): HeaderDoc => ({ type: 'integer', description })

const ALL = {
  'Quorate-Receipt': text(
    'How the request was served, as an RFC 9651 dictionary: n, required, replied, hinted, durable, guarantee ("strict", "sloppy", "eventual" or, in atomic buckets, "linearizable"), node, ring and, on DELETE, superseded. An answer from the coordinator’s local cache adds cached, its age in milliseconds.',
  ),
  'Quorate-Context': text(
    'The opaque causal context. Send it with the next write of this key. Absent if there is none.',
  ),
  'Quorate-Clock': text(
    'With ?explain=1, in `siblings` and `lww` buckets: the context as a vector clock, such as `node-0:2, node-1:1`. It is only for reading. Beyond 2 KiB it ends in `... (N more cut)`.',
  ),
  'Quorate-Dot': text('With Quorate-Clock: the version’s writer and counter, such as `node-1:1`.'),
  'Quorate-Siblings': count('The number of live versions.'),
  'Quorate-Version': text('The version’s identifier (its dot).'),
  'Quorate-Revision': count(
    'In atomic buckets: a number that grows with every write of the key, also across a delete. It is below 2^53.',
  ),
  'Quorate-Generation': count(
    '0 at first, and higher after every clear or deletion of the bucket, and after a creation with a member absent.',
  ),
  'Quorate-Standby-Epoch': count('Rises whenever the setting `standby` or Quorate-Generation changes.'),
  'Quorate-Other-Writer': word(
    ['stopped', 'possible'],
    'If an administrator’s request names `standby`: whether enough members have the value to stop the other writer. That is the mirror after `false`, and clients with the bucket’s `w` and `sloppy` after `true`. The change is kept in both cases, and the request may be repeated.',
  ),
  'Quorate-Narrows': flag('Present if all members accept the contexts that the Node client gives to combined calls.'),
  'Quorate-Fences': count('Present if all members take Quorate-Fence: the node’s time, in milliseconds since 1970.'),
  'Quorate-Hedges': flag('Present if all members take Quorate-Hedge-Generation.'),
  'Quorate-Combines': count('Present if all members take the batch field `combines`: the most bytes in a value.'),
  'Quorate-New-Buckets': word(
    ['lww', 'atomic', 'refuse'],
    'If the bucket is not configured: the node’s `--new-buckets`, unless that is `siblings`. It applies if the bucket has no keys.',
  ),
  'Quorate-Lease-Token': text(
    'On a lease read: the caller holds the lease, and should compute the value and PUT it with this token.',
  ),
  'Quorate-Stale': flag('`?1` on a lease read: the value has expired, and is within the stale window of its bucket.'),
  'Quorate-Negative': flag('`?1` on a lease read: a lease holder has reported that the value does not exist.'),
  'Quorate-Expires': text('When the version expires, in RFC 3339 format. Send it with a write to keep that expiry.'),
  'Quorate-Explain': text(
    'With ?explain=1: each replica’s response, as an RFC 9651 list of at most 4 KiB. A 503 `quorum-not-met` gives the same states. ' +
      '`unreachable` and `not-asked` mean that nothing was sent, because the replica had no link, or too few others had one. ' +
      'An `in-flight` replica has not answered yet. `failed` is a timeout or an error, and `refused:<reason>` a refusal. ' +
      'A primary replica that answered a read is `complete`, or `filling` if its answer does not count. A fallback that answered from its hints has `stood-in`. ' +
      'A write is `acknowledged` by a primary replica, and `hinted` by a fallback.',
  ),
  'Quorate-Meta-*': text('The metadata headers that were stored with the value.'),
  ETag: text('Identifies the live versions of a key, or the settings of a bucket.'),
  'Last-Modified': text('HTTP date of the latest version.'),
  'Preference-Applied': text('`return=representation`, if the request preferred it.'),
  'Retry-After': count('Seconds to wait. Sent only if nothing was applied and a retry may succeed.'),
  'WWW-Authenticate': text('`Bearer realm="quorate"`.'),
  'Accept-Ranges': text('`bytes`.'),
  'Content-Range': text('Which bytes of the value the body holds, and the length of the whole value.'),
  'Content-Encoding': text('The content encoding that was stored with the value, if any.'),
  Allow: text('The methods that the route supports.'),
  'Accept-Encoding': text('The content codings that the route accepts. Sent if the request had another.'),
  'X-Content-Type-Options': text('`nosniff`.'),
  'Cross-Origin-Resource-Policy': text('`same-origin` for a script or style sheet, unless an allowed origin loads it.'),
  'Content-Security-Policy': text('A sandbox, so that a stored page runs no scripts on the node’s origin.'),
}

export type AnswerHeader = keyof typeof ALL

export function headerDocs(...names: readonly AnswerHeader[]): Readonly<Record<string, HeaderDoc>> {
  return Object.fromEntries(names.map((name) => [name, ALL[name]]))
}
