// Reads a point from its chain of files: differences, down to a full backup. All have a bucket's keys in the same order,
// so one merge finds each key's newest line, and holds only a few lines of each file.

import { open } from '../../../server/io/open-file.ts'
import { reasonOf } from '../../../server/io/system-error.ts'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { BackupFile, bucketLine, extentsOf, headerLine, type OnProgress } from '../backup-format.ts'
import { type BucketEntry, isCache } from '../buckets.ts'
import { type Base, BaseReader } from '../differential/base.ts'
import { isGone, type KeyPosition } from '../differential/lines.ts'
import { type LineCursor, mergeLines } from '../differential/merge-lines.ts'
import type { Archive, PointFile } from './points.ts'

export interface Layer extends Base {
  readonly buckets: ReadonlyMap<string, BucketEntry>
}

/** The newest layer comes first. */
export type Chain = readonly Layer[]

export interface Entry {
  readonly position: KeyPosition
  /** A record, or the line of a gone key. */
  readonly line: Buffer
}

/** The lines of a key that differs between two chains. One is missing if its chain has no line for the key. */
export interface ChangedLines {
  readonly key: string
  readonly position: KeyPosition
  readonly before: Buffer | undefined
  readonly after: Buffer | undefined
}

/** A file that a point needs is missing or damaged. */
export class BrokenChain extends CommandError {
  /** Its name within the archive. */
  readonly file: string

  constructor(file: string, message: string) {
    super(message)
    this.file = file
  }
}

/** Opens the files and checks their checksums. `cleanUp` closes them. */
export async function openChain(
  archive: Archive,
  files: readonly PointFile[],
  cleanUp: AsyncDisposableStack,
): Promise<Chain> {
  const chain: Layer[] = []
  for (const { name, sha256 } of files) {
    const file = archive.pathOf(name)
    try {
      const handle = cleanUp.use(await open(file, 'r'))
      const backup = new BackupFile(handle, (await handle.stat()).size)
      if ((await backup.checkDigest(() => {})) !== sha256) throw new Error('another file has taken its place')
      const header = await backup.header()
      chain.push({
        file,
        backup,
        header,
        extents: extentsOf(header),
        buckets: new Map(header.buckets.map((bucket) => [bucket.name, bucket])),
      })
    } catch (error) {
      throw new BrokenChain(name, `${archive.quoted(name)} cannot be used: ${escapeText(reasonOf(error))}`)
    }
  }
  return chain
}

/** Whether the layer has keys of the bucket, and lets those of its base show. Of a cache, it has only the settings. */
export function holdsBucket({ buckets }: Layer, name: string): boolean {
  const bucket = buckets.get(name)
  return bucket !== undefined && !isCache(bucket)
}

/** The chain as one full backup. */
export function backupOf(chain: Chain): BackupFile {
  const { backup } = chain[0] as Layer
  if (chain.length === 1) return backup
  return backup.mergedBy({ isBaseVerified: true, text: (_own, onProgress) => textOf(chain, onProgress) })
}

async function* textOf(chain: Chain, onProgress: OnProgress): AsyncGenerator<Buffer, void> {
  const { header } = chain[0] as Layer
  await using reader = new ChainReader(chain, onProgress)
  yield Buffer.from(headerLine(header))
  for (const { name } of header.buckets) {
    yield Buffer.from(bucketLine(name))
    for await (const lines of reader.linesOf(name)) yield Buffer.concat(lines.filter(isRecord))
  }
}

/** Reads one bucket at a time. That is fastest in the order of the files. */
export class ChainReader implements AsyncDisposable {
  readonly #layers: readonly { readonly layer: Layer; readonly reader: BaseReader }[]

  /** `onProgress` follows the last layer, which is the largest. */
  constructor(chain: Chain, onProgress?: OnProgress) {
    this.#layers = chain.map((layer) => ({
      layer,
      reader: new BaseReader(layer, layer === chain.at(-1) ? onProgress : undefined),
    }))
  }

  /** Returns a cursor at the start of the bucket for each layer whose keys show, the newest first. */
  async cursorsAt(bucket: string): Promise<LineCursor[]> {
    const cursors: LineCursor[] = []
    for (const { layer, reader } of this.#layers) {
      if (!holdsBucket(layer, bucket)) break
      await reader.seek(bucket)
      cursors.push(reader)
    }
    return cursors
  }

  /** Yields the newest line of each key, in batches and in the order of a listing. */
  async *linesOf(bucket: string): AsyncGenerator<Buffer[], void> {
    for await (const rows of mergeLines(bucket, await this.cursorsAt(bucket))) yield rows.map(({ line }) => line)
  }

  /** Yields the same lines as `linesOf`, one at a time. */
  async *entriesOf(bucket: string): AsyncGenerator<Entry, void> {
    for await (const rows of mergeLines(bucket, await this.cursorsAt(bucket))) yield* rows
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { reader } of this.#layers) await reader[Symbol.asyncDispose]()
  }
}

/** Yields the keys of a bucket whose lines differ. */
export async function* changesBetween(
  earlier: ChainReader,
  later: ChainReader,
  bucket: string,
): AsyncGenerator<ChangedLines, void> {
  // One merge takes the layers of both chains, so that a line that both have is hashed at most once.
  const befores = await earlier.cursorsAt(bucket)
  const afters = await later.cursorsAt(bucket)
  for await (const rows of mergeLines(bucket, [...befores, ...afters]))
    for (const row of rows) {
      const before = row.lines.find((line, at) => line !== undefined && at < befores.length)
      const after = row.lines.find((line, at) => line !== undefined && at >= befores.length)
      if (before !== undefined && after?.equals(before)) continue
      yield { key: row.position.key, position: row.position, before, after }
    }
}

export function isRecord(line: Buffer | undefined): line is Buffer {
  return line !== undefined && !isGone(line)
}
