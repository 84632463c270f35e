// Represents stored versions in HTTP: one version as headers and its exact bytes, several as a JSON list of siblings.

import { isUtf8 } from 'node:buffer'
import { CONTENT_ENCODING_NAME, contentEncodingOf, userMetaOf } from '../../../core/causality/content-encoding.ts'
import { type Dot, formatDot } from '../../../core/causality/dot.ts'
import { writtenAtMsOf } from '../../../core/causality/backdating.ts'
import { compareByTimestamp, type Content, type Version } from '../../../core/causality/version.ts'
import { isMetadataName, isMetadataValue } from '../../service/checks.ts'
import { keyPath } from '../requests/key-target.ts'
import { SIBLING_LISTING_BYTES_MAX } from '../limits.ts'
import { isoTime } from './iso-time.ts'
import type { ReadableDots } from './readable-clock.ts'
import { WAYS_OUT_OF_SIBLINGS } from '../errors/wording.ts'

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

/** Returns the version with the greatest timestamp. All nodes choose the same one. `versions` must not be empty. */
export function newestOf(versions: readonly LiveVersion[]): LiveVersion {
  return versions.reduce((newest, version) => (compareByTimestamp(version, newest) > 0 ? version : newest))
}

/** The time of the latest write, but never later than now (RFC 9110, section 8.8.2.1). */
export function lastModifiedMs(versions: readonly Version[], nowMs: number): number {
  let latestMs = 0
  for (const version of versions) latestMs = Math.max(latestMs, writtenAtMsOf(version))
  return Math.min(latestMs, nowMs)
}

/**
 * Adds the sandbox headers that every response needs if it shows or revalidates stored values. Any client can store
 * HTML or SVG. The sandbox gives it an origin of its own and no scripts, so it cannot call the API from a browser that
 * opens it.
 */
export function addSandbox(headers: HeaderList): void {
  headers.push('x-content-type-options', 'nosniff')
  headers.push('content-security-policy', "sandbox; default-src 'none'; style-src 'unsafe-inline'")
}

/**
 * Whether a browser would run the value as a script or apply it as a style sheet, which shows its content to the page
 * that loads it. With `nosniff` that needs `text/css` or a JavaScript type, and all of those have `script` in their
 * name.
 */
export function isCode({ content }: LiveVersion): boolean {
  return /(?:^|,)\s*(?:text|application)\/[\w-]*(?:script|css)/i.test(content.contentType)
}

export function addVersionId(headers: HeaderList, dot: Dot, dots: ReadableDots | undefined): void {
  const id = formatDot(dot)
  headers.push('quorate-version', id)
  const words = dots?.get(id)
  if (words !== undefined) headers.push('quorate-dot', words)
}

/** Throws if the stored metadata is not valid in a header, which the service prevents when it accepts a write. */
export function addVersionHeaders(
  headers: HeaderList,
  { content, expiresAtMs, dot }: LiveVersion,
  dots?: ReadableDots,
): void {
  addVersionId(headers, dot, dots)
  if (expiresAtMs !== null) headers.push('quorate-expires', isoTime(expiresAtMs))
  for (const [name, value] of content.meta) {
    if (!isMetadataName(name) || !isMetadataValue(value))
      throw new TypeError('stored metadata is not valid in a header')
    headers.push(name === CONTENT_ENCODING_NAME ? 'content-encoding' : `quorate-meta-${name}`, value)
  }
  if (!isMetadataValue(content.contentType)) throw new TypeError('a stored content type is not valid in a header')
  headers.push('content-type', content.contentType)
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

interface VersionFields {
  version: string
  contentType: string
  contentEncoding?: string
  lastModified: string
  expires?: string
  meta: Readonly<Record<string, string>>
  metaBase64?: Readonly<Record<string, string>>
}

const NO_META: VersionFields['meta'] = {}

/** Adds everything about a version except its value to `head`, which costs less than a copy. */
export function describeVersion<Head extends object>(version: LiveVersion, head: Head): Head & VersionFields {
  const { dot, expiresAtMs, content } = version
  const described = head as Head & VersionFields
  const fields: VersionFields = described
  fields.version = formatDot(dot)
  fields.contentType = content.contentType
  fields.lastModified = isoTime(writtenAtMsOf(version))
  fields.meta = NO_META
  if (expiresAtMs !== null) fields.expires = isoTime(expiresAtMs)
  if (content.meta.length === 0) return described
  fields.meta = Object.fromEntries(userMetaOf(content).map(([name, value]) => [name, textOf(value)]))
  // `meta` cannot distinguish invalid UTF-8 from the text of its Latin-1 characters, so also give it in base64.
  const binary = userMetaOf(content).filter(([, value]) => !isUtf8(Buffer.from(value, 'latin1')))
  if (binary.length > 0) fields.metaBase64 = Object.fromEntries(binary.map(([name, value]) => [name, btoa(value)]))
  const encoding = contentEncodingOf(content)
  if (encoding !== undefined) fields.contentEncoding = encoding
  return described
}

export interface ListedSibling extends VersionFields {
  href: string
  dot?: string | undefined
}

export function withDots(siblings: readonly ListedSibling[], dots: ReadableDots): readonly ListedSibling[] {
  return siblings.map(({ version, ...fields }) => ({ version, dot: dots.get(version), ...fields }))
}

/** Describes each sibling. Values beyond a total of `bytesMax` are left out, and the client follows their `href`. */
export function describeSiblings(
  bucket: string,
  key: string,
  versions: readonly LiveVersion[],
  bytesMax: number,
  valueField: (bytes: Uint8Array) => object = textOrBase64,
): readonly ListedSibling[] {
  let space = bytesMax
  const path = keyPath(bucket, key)
  return versions.map((sibling) => {
    const version = formatDot(sibling.dot)
    const fields = describeVersion(sibling, { version, href: `${path}?sibling=${version}` })
    const { bytes } = sibling.content
    const fits = bytes.length <= space
    if (fits) space -= bytes.length
    return fits ? Object.assign(fields, valueField(bytes)) : fields
  })
}

/** Returns the JSON body that lists a key's siblings: `{"detail", "context", "siblings"}`. */
export function siblingListing(
  bucket: string,
  key: string,
  context: string | null,
  versions: readonly LiveVersion[],
  dots: ReadableDots | undefined,
): Buffer {
  const listed = describeSiblings(bucket, key, versions, SIBLING_LISTING_BYTES_MAX)
  const siblings = dots === undefined ? listed : withDots(listed, dots)
  const detail = `This key has ${versions.length} values, or siblings, because they were written without seeing each other. ${WAYS_OUT_OF_SIBLINGS}.`
  return Buffer.from(`${JSON.stringify({ detail, context, siblings })}\n`)
}

/** Decodes a header value, in which each character is one byte, as UTF-8. An invalid one is returned as it is. */
function textOf(value: string): string {
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString('utf8') : value
}

/** `text` where the bytes are valid UTF-8, else `base64`. */
export function textOrBase64(bytes: Uint8Array): { readonly text: string } | { readonly base64: string } {
  const buffer = asBuffer(bytes)
  return isUtf8(buffer) ? { text: buffer.toString('utf8') } : { base64: buffer.toString('base64') }
}
