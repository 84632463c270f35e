// An expired version is purged only once every primary replica has reported that it has seen the version, which cannot
// happen while a replica is down. The value can be freed earlier: a node replaces the version with an *expiry marker*,
// which has the same dot, timestamp, token and touch, but no value. Merges and digests look only at those fields, so
// they treat the two alike, and a marker loses to a later touch just as its version would.
//
// Invariant: a marker is never live, even if the clocks step back. Its `expiresAtMs` is therefore 0, and its bytes
// begin with the real expiry, which decides when it may be purged.

import { ByteReader, ByteWriter } from '../bytes.ts'
import type { Content, Version } from './version.ts'

/** Clients' metadata names are in lower case, so no client's value can be mistaken for a marker. */
const MARKER_META: Content['meta'][number] = ['E', '']
const NO_BYTES = new Uint8Array(0)

/** The version must have an expiry. `kept` is the part of its content that must outlive the expiry. */
export function expiryMarkerOf(
  { dot, timestamp, expiresAtMs, token, touch }: Version,
  kept: Pick<Content, 'meta' | 'bytes'> = { meta: [], bytes: NO_BYTES },
): Version {
  const writer = new ByteWriter(8 + kept.bytes.length)
  writer.varint(expiresAtMs ?? 0)
  writer.raw(kept.bytes)
  const content = { contentType: 'application/octet-stream', meta: [...kept.meta, MARKER_META], bytes: writer.finish() }
  const marker = { dot, timestamp, expiresAtMs: 0, token, content }
  return touch ? { ...marker, touch } : marker
}

export function isExpiryMarker({ expiresAtMs, content }: Version): boolean {
  return expiresAtMs === 0 && content?.meta.at(-1)?.[0] === MARKER_META[0]
}

/** The expiry that the version was written with. */
export function writtenExpiryOf(version: Version): number | null {
  return isExpiryMarker(version) ? readerOf(version).varint() : version.expiresAtMs
}

/** The bytes that were kept in a marker. */
export function keptIn(marker: Version): Uint8Array {
  const reader = readerOf(marker)
  reader.varint()
  return reader.raw(reader.remaining)
}

function readerOf({ content }: Version): ByteReader {
  return new ByteReader(content?.bytes ?? NO_BYTES)
}
