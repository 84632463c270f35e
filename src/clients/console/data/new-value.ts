// The request that writes a value. A PUT replaces everything, so what is to stay must be sent again.

import { type KeyApi, metaHeaders, type Version } from '../api/keys.ts'

export interface NewValue {
  readonly headers: Readonly<Record<string, string>>
  /** A TTL, an empty one for the bucket's default, or the version whose expiry the user wants as it was before. */
  readonly expiry: string | Version
  /** The browser sends a blob without copying it on the page's thread. */
  readonly body: Blob
}

/** A version again, with its type, encoding, metadata and expiry. */
export async function copyOf(api: KeyApi, version: Version): Promise<NewValue> {
  const { head } = await api.content(version)
  const meta = await api.storedMeta(version)
  return { headers: headersOf({ ...version, meta }), expiry: remainingTtl(version), body: new Blob([head]) }
}

export function headersOf({
  contentType,
  contentEncoding,
  meta,
}: Pick<Version, 'contentType' | 'contentEncoding' | 'meta'>): Record<string, string> {
  const names = meta.map(([name]) => name.toLowerCase())
  if (names.some((name) => !/^[\w!#$%&'*+.^`|~-]+$/.test(name)))
    throw new Error('A metadata name needs letters, digits or hyphens, and no spaces.')
  if (new Set(names).size < names.length) throw new Error('Two metadata entries have the same name.')
  if (/[^\t -\xff]/.test(contentType)) throw new Error('The content type must be Latin-1 text.')
  return {
    'content-type': contentType || 'application/octet-stream',
    ...(contentEncoding !== null && { 'content-encoding': contentEncoding }),
    ...metaHeaders(meta),
  }
}

/** The TTL with which a new write expires when `version` does. */
export function remainingTtl({ expiresMs }: Pick<Version, 'expiresMs'>): string {
  if (expiresMs === null) return 'none'
  if (expiresMs <= Date.now()) throw new Error('The value has expired meanwhile. Choose another expiry.')
  return `${Math.ceil(expiresMs - Date.now())}ms`
}
