// Writes and reads backup files directly, for tests that need one with given records or caveats.

import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { gunzipSync, gzipSync } from 'node:zlib'
import {
  type BackupHeader,
  bucketLine,
  type Caveats,
  caveatsMember,
  headerLine,
  trailer,
} from '../../../src/tools/transfer/backup-format.ts'

export interface Line {
  readonly key: string
  readonly [field: string]: unknown
}

export interface Extras {
  readonly settings?: Readonly<Record<string, unknown>>
  readonly header?: Partial<BackupHeader>
  readonly caveats?: Partial<Caveats>
}

const NO_CAVEATS: Caveats = { salvaged: false, partial: false, lost: 0, leftSnapshot: false, mayLackKeys: false }

export function writeBackup(
  file: string,
  lines: Readonly<Record<string, readonly Line[]>>,
  { settings = {}, header, caveats }: Extras = {},
): void {
  const buckets = Object.keys(lines).map((name) => ({ name, configured: true, settings }))
  let text = headerLine({ startedAt: '', clusterId: 'elsewhere', snapshot: false, buckets, ...header })
  for (const [name, records] of Object.entries(lines))
    text += bucketLine(name) + records.map((record) => `${JSON.stringify(record)}\n`).join('')
  const content = Buffer.concat([gzipSync(text), ...(caveats ? [caveatsMember({ ...NO_CAVEATS, ...caveats })] : [])])
  writeFileSync(file, Buffer.concat([content, trailer(createHash('sha256').update(content).digest('hex'))]))
}

/** The records of each bucket, by key. */
export function readBackup(file: string): Map<string, Map<string, Line>> {
  const buckets = new Map<string, Map<string, Line>>()
  let records = new Map<string, Line>()
  for (const text of String(gunzipSync(readFileSync(file)))
    .split('\n')
    .slice(1, -2)) {
    const line = JSON.parse(text) as Line | { bucket: string }
    if ('key' in line) records.set(line.key, line)
    else buckets.set(line.bucket, (records = new Map<string, Line>()))
  }
  return buckets
}
