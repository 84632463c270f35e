// A backdated version has a timestamp just after that of the version it replaces, however long ago that was written
// (`coordinator/write/after-context.ts`). That timestamp only orders it. `Last-Modified` and tombstone GC need the time
// at which it was really written, so the version has that too:
// - A value has it as `writtenAtMs`, which is a metadata entry on disk and on the wire.
// - A tombstone has no metadata, and has it as its expiry.

import { msFromHybrid } from './hybrid-clock.ts'
import type { Version } from './version.ts'

/** Adds the real time of the write to a version whose timestamp is backdated. */
export function writtenAt(version: Version, atMs: number): Version {
  return version.content === null ? { ...version, expiresAtMs: atMs } : { ...version, writtenAtMs: atMs }
}

/** When the version was written. It is never before the version's timestamp. */
export function writtenAtMsOf({ timestamp, content, expiresAtMs, writtenAtMs }: Version): number {
  return Math.max(msFromHybrid(timestamp), (content === null ? expiresAtMs : writtenAtMs) ?? 0)
}

/** The name is part of the disk and wire formats. `KvService` refuses it in a client's metadata. */
export const WRITTEN_AT_META_NAME = 'Quorate-Written'

export function metaOfWrittenAt(atMs: number): readonly [string, string] {
  return [WRITTEN_AT_META_NAME, String(atMs)]
}

/** Undefined for any entry that `metaOfWrittenAt` does not produce. */
export function writtenAtOfMeta(entry: readonly [string, string] | undefined): number | undefined {
  return entry?.[0] === WRITTEN_AT_META_NAME && /^(?:0|[1-9][0-9]{0,14})$/.test(entry[1]) ? Number(entry[1]) : undefined
}
