// Explains why the preconditions of a request are malformed or have failed.

import type { IncomingHttpHeaders } from 'node:http'
import { ENTITY_TAGS_WANTED, parseEntityTags } from '../entity-tags.ts'
import { quoted } from './wording.ts'

/** Builds the error detail for a request whose If-Match or If-None-Match is known to be malformed. */
export function whyMalformed(headers: IncomingHttpHeaders): string {
  const name = parseEntityTags(headers['if-match'] ?? '*') === null ? 'if-match' : 'if-none-match'
  return `${name} must be ${ENTITY_TAGS_WANTED} (got ${quoted(headers[name])})`
}

const ABSENT = { key: 'the key has no live value', bucket: 'the bucket is not configured' }
const PRESENT = { key: 'the key already has a value', bucket: 'the bucket is already configured' }

/** Why a request's preconditions failed. `etag` is the current one; null if the key or bucket does not exist. */
export function whyPreconditionFailed(
  headers: IncomingHttpHeaders,
  subject: 'key' | 'bucket',
  etag: string | null,
  isWrite: boolean,
): string {
  const tags = parseEntityTags(headers['if-match'] ?? '')
  if (tags === null) {
    return isWrite
      ? `If-None-Match: * failed: ${PRESENT[subject]}`
      : `the ${subject} may have changed after the date in If-Unmodified-Since; If-Match is exact`
  }
  if (isWrite && headers['if-none-match'] !== undefined)
    return 'If-Match and If-None-Match: * cannot both hold; send only one of them'
  if (etag === null || tags === '*') return `If-Match failed: ${ABSENT[subject]}`
  if (tags.every(({ weak }) => weak) || tags.some(({ weak, tag }) => weak && tag === etag))
    return 'If-Match has a weak entity tag (W/"…"), which never matches. A compressing proxy may have added the W/; send the tag without it'
  return `If-Match does not name the current ETag of the ${subject}; read it again and retry`
}
