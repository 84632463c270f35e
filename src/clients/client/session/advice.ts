// Rewrites a node's error messages, which name HTTP headers and routes, to name the client's calls and options. An
// error's `problem` keeps the node's own text, and a phrase that is not listed here stays as it is.

import type { Failure } from '../operations.ts'

const HOW_TO_WRITE: ReadonlyMap<unknown, string> = new Map([
  ['counter', 'use increment'],
  ['set', 'use add and remove'],
  ['map', 'use setFields and removeFields'],
])
const HOW_TO_WRITE_VALUES = 'use set or update, or a bucket from db.sets or db.maps'

const PHRASES: readonly (readonly [node: string | RegExp, client: string])[] = [
  ['use a bucket with conflict=counter or conflict=atomic', 'use a bucket from db.counters or db.atomic'],
  ['send an update with the new TTL, such as {"remove": []}', 'call remove or removeFields with [] and the new ttl'],
  ['read the key and write it back with its context and the new TTL', 'call update with the new ttl'],
  ['create one with {"preset": "cache"}, or read without a lease', 'use a bucket from db.cache, or call get'],
  ['create it with PUT /v1/buckets/{bucket}', 'create it with createBucket, or open it again'],
  [/\(DELETE \/v1\/buckets\/\{bucket\}, or .*\)$/, '(deleteBucket)'],
  [/add \?withoutAbsent=true \(.*\)$/, 'pass withoutAbsent: true'],
  ['overwrite the key with Quorate-Context: latest', 'overwrite the key with set'],
  [' (`latest` works on PUT and DELETE only)', ''],
  ['send a valid one as "Authorization: Bearer <token>"', 'pass a valid one as the token option'],
  ['; GET /v1/whoami lists its scopes', ''],
  [/^Quorate-Meta-\*: /, ''],
  [/^If-Match and If-None-Match: \*/, 'ifMatch and ifNoneMatch'],
  [/^If-None-Match: \*/, 'ifNoneMatch'],
  [/^If-Match/, 'ifMatch'],
  [/\bQuorate-Context\b/, 'the context'],
  [/\bIdempotency-Key\b/, 'idempotencyKey'],
  [/^(?:the header )?idempotency-key\b/, 'idempotencyKey'],
  [/^(?:the header )?quorate-(r|w|ttl|context|timeout|lease)\b/, '$1'],
]

export function inClientTerms({ code, message, problem }: Failure): string {
  if (problem === undefined) return message
  const { conflict } = problem
  if (typeof conflict === 'string' && (code === 'put-unsupported' || code === 'update-unsupported'))
    return `a bucket with conflict=${conflict} does not take this call; ${HOW_TO_WRITE.get(conflict) ?? HOW_TO_WRITE_VALUES}`
  return PHRASES.reduce((text, [node, client]) => text.replace(node, client), message)
}
