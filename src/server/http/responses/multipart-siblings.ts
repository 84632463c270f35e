// Lists siblings as multipart/mixed (RFC 2046, section 5.1). Each part has the headers and the exact bytes of one
// value.

import { randomUUID } from 'node:crypto'
import { formatDot } from '../../../core/causality/dot.ts'
import { acceptWeight } from '../requests/accept.ts'
import { formatHttpDate } from '../requests/conditions.ts'
import type { ReadableDots } from './readable-clock.ts'
import { addVersionHeaders, type HeaderList, lastModifiedMs, type LiveVersion } from './version-reply.ts'

/**
 * Whether Accept weighs multipart at least as high as JSON. Multipart wins a tie, because a client that names both can
 * read both, and would get JSON without asking.
 */
export function prefersMultipart(accept: string | undefined): boolean {
  const weight = acceptWeight(accept, /^multipart\/(?:mixed|\*)$/i) ?? 0
  return weight > 0 && weight >= (acceptWeight(accept, /^application\/json$/i) ?? 0)
}

/** `path` is the key's URL path, from which each part's Content-Location is built. */
export function multipartSiblings(
  path: string,
  versions: readonly LiveVersion[],
  nowMs: number,
  dots: ReadableDots | undefined,
): { readonly contentType: string; readonly body: Buffer } {
  // The boundary is random and chosen after the values were stored, so no client can put it into a value.
  const boundary = randomUUID()
  const chunks: Uint8Array[] = []
  for (const version of versions) {
    const { bytes } = version.content
    const headers: HeaderList = ['content-location', `${path}?sibling=${formatDot(version.dot)}`]
    headers.push('last-modified', formatHttpDate(lastModifiedMs([version], nowMs)))
    addVersionHeaders(headers, version, dots)
    headers.push('content-length', String(bytes.length))
    const lines = headers.map((text, index) => (index % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('')
    chunks.push(Buffer.from(`--${boundary}\r\n${lines}\r\n`, 'latin1'), bytes, CRLF)
  }
  chunks.push(Buffer.from(`--${boundary}--\r\n`))
  return { contentType: `multipart/mixed; boundary=${boundary}`, body: Buffer.concat(chunks) }
}

const CRLF = Buffer.from('\r\n')
