// Renders a storage's records, clocks, catalog entries and hints as comparable text. If two texts are equal, the layers
// above storage cannot tell the two storages apart.

import { type Split, whole } from '../../../src/core/bytes.ts'
import { hash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { decodeRecord, splitRecord } from '../../../src/core/causality/record-encoding.ts'
import { NO_FILE, refOf, valueLengthOf, withValue } from '../../../src/core/causality/value-ref.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'

/** The only bucket whose values move to disk. The records of the others may be arbitrary bytes. */
export const VALUE_BUCKET = 'values'

export function contentOf(storage: Storage): string {
  return linesOf(storage).join('\n')
}

function linesOf(storage: Storage): string[] {
  const lines: string[] = []
  for (const partition of storage.partitions()) {
    lines.push(`${partition} clock ${storage.clockOf(partition)}`)
    for (const { bucket, key, bytes } of storage.memtable.scan(partition, null))
      lines.push(
        `${partition} ${bucket}/${key} ${shown(whole(bucket === VALUE_BUCKET ? withoutPlaces(bytes) : bytes))}`,
      )
  }
  for (const name of storage.catalogNames('')) lines.push(`catalog ${name} ${shown(storage.catalog(name) ?? NOTHING)}`)
  for (const target of storage.hints.targets()) {
    // Hints are listed in delivery order.
    for (const { partition, bucket, key, conflict, keyState } of storage.hints.next(target, Infinity))
      lines.push(`for ${target} ${partition} ${bucket}/${key} ${conflict} ${shown(encodeKeyState(keyState))}`)
  }
  return lines
}

/** Replaces each value with its length and checksum, so that moving it does not change the text. */
function withoutPlaces(bytes: Uint8Array | Split): Uint8Array | Split {
  const record = decodeRecord(bytes)
  const versions = record.versions.map((version) => {
    const checksum = refOf(version)?.checksum ?? crc32(version.content?.bytes ?? NOTHING)
    return withValue(version, { file: NO_FILE, offset: 0, length: valueLengthOf(version.content), checksum })
  })
  return splitRecord({ ...record, versions })
}

/** Summarizes the lines that only one of the two contents has. */
export function differenceOf(found: string, wanted: string): string {
  const a = new Set(found.split('\n'))
  const b = new Set(wanted.split('\n'))
  const only = (these: ReadonlySet<string>, those: ReadonlySet<string>): string =>
    [...these.difference(those)].slice(0, 4).join('; ') || 'nothing'
  return `unexpected: ${only(a, b)}; missing: ${only(b, a)}`
}

const NOTHING = new Uint8Array(0)

function shown(bytes: Uint8Array): string {
  return bytes.length > 24 ? `${bytes.length}×${hash('sha1', bytes)}` : Buffer.from(bytes).toString('hex')
}
