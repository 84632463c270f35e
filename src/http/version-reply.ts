// Represents stored versions in HTTP: one version as headers and its exact bytes, several as a JSON list of siblings.

import { isUtf8 } from 'node:buffer'
import { formatDot } from '../core/causality/dot.ts'
import { msFromHybrid } from '../core/causality/hybrid-clock.ts'
import type { Content, Version } from '../core/causality/version.ts'
import { isMetadataName, isMetadataValue } from '../service/checks.ts'
import { keyPath } from './key-target.ts'
import { SIBLING_LISTING_BYTES_MAX } from './limits.ts'

/** Name, value, name, value, …, as `writeHead` takes them. Names are in lower case. */
export type HeaderList = string[]

/** A version that is not a tombstone. */
export interface LiveVersion extends Version {
  readonly content: Content
}

export function onlyLive(versions: readonly Version[]): readonly LiveVersion[] {
  return versions.every(isShown) ? versions : versions.filter(isShown)
}

function isShown(version: Version): version is LiveVersion {
  return version.content !== null
}

/** The greatest timestamp, but never later than now (RFC 9110, section 8.8.2.1). */
export function lastModifiedMs(versions: readonly Version[], nowMs: number): number {
  let timestamp = 0
  for (const version of versions) if (version.timestamp > timestamp) timestamp = version.timestamp
  return Math.min(msFromHybrid(timestamp), nowMs)
}

/**
 * For every response that shows or revalidates stored values. Any client can store HTML or SVG. The sandbox gives it an
 * origin of its own and no scripts, so it cannot call the API from a browser that opens it.
 */
export function addSandbox(headers: HeaderList): void {
  headers.push('x-content-type-options', 'nosniff')
  headers.push('content-security-policy', "sandbox; default-src 'none'; style-src 'unsafe-inline'")
}

/** Throws if the stored metadata is not valid in a header, which the service prevents when it accepts a write. */
export function addVersionHeaders(headers: HeaderList, { content, expiresAtMs, dot }: LiveVersion): void {
  headers.push('quorate-version', formatDot(dot))
  if (expiresAtMs !== null) headers.push('quorate-expires', new Date(expiresAtMs).toISOString())
  for (const [name, value] of content.meta) {
    if (!isMetadataName(name) || !isMetadataValue(value))
      throw new TypeError('stored metadata is not valid in a header')
    headers.push(`quorate-meta-${name}`, value)
  }
  if (!isMetadataValue(content.contentType)) throw new TypeError('a stored content type is not valid in a header')
  headers.push('content-type', content.contentType)
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

interface SiblingJson {
  readonly version: string
  readonly href: string
  readonly contentType: string
  readonly lastModified: string
  readonly expires?: string
  readonly meta: Readonly<Record<string, string>>
  readonly text?: string
  readonly base64?: string
}

/** `{"context", "siblings"}`; values beyond a total of 1 MiB are left out, and the client follows their `href`. */
export function siblingListing(
  bucket: string,
  key: string,
  context: string | null,
  versions: readonly LiveVersion[],
): Buffer {
  let space = SIBLING_LISTING_BYTES_MAX
  const path = keyPath(bucket, key)
  const siblings = versions.map((version): SiblingJson => {
    const { content, expiresAtMs } = version
    const id = formatDot(version.dot)
    const fits = content.bytes.length <= space
    if (fits) space -= content.bytes.length
    return {
      version: id,
      href: `${path}?sibling=${id}`,
      contentType: content.contentType,
      lastModified: new Date(msFromHybrid(version.timestamp)).toISOString(),
      ...(expiresAtMs !== null && { expires: new Date(expiresAtMs).toISOString() }),
      meta: Object.fromEntries(content.meta.map(([name, value]) => [name, textOf(value)])),
      ...(fits && textOrBase64(content.bytes)),
    }
  })
  return Buffer.from(`${JSON.stringify({ context, siblings })}\n`)
}

/** Each character of a header value is one byte. Valid UTF-8 is decoded. */
function textOf(value: string): string {
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString('utf8') : value
}

/** `text` where the bytes are valid UTF-8, else `base64`. */
function textOrBase64(bytes: Uint8Array): { readonly text: string } | { readonly base64: string } {
  const buffer = asBuffer(bytes)
  return isUtf8(buffer) ? { text: buffer.toString('utf8') } : { base64: buffer.toString('base64') }
}
