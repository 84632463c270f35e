// Reads a point from its chain of files: differences, down to a full backup. All have a bucket's keys in the same order,
// so one merge finds each key's newest line, and holds only a few lines of each file.

import { open } from '../../../server/io/open-file.ts'
import { reasonOf } from '../../../server/io/system-error.ts'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { BackupFile, bucketLine, headerLine, type OnProgress } from '../backup-format.ts'
import { type BucketEntry, isCache } from '../buckets.ts'
import { type Base, BaseReader } from '../differential/base.ts'
import { isGone, keyOf, type KeyPosition, positionOf, precedes } from '../differential/lines.ts'
import type { Archive, PointFile } from './points.ts'

export interface Layer extends Base {
  readonly buckets: ReadonlyMap<string, BucketEntry>
}

/** The newest layer comes first. */
export type Chain = readonly Layer[]

interface Entry {
  readonly position: KeyPosition
  /** A record, or the line of a gone key. */
  readonly line: Buffer
}

/** The lines of a key that differs between two chains. One is missing if its chain has no line for the key. */
export interface ChangedLines {
  readonly key: string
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

const CHUNK_BYTES = 64 * 1024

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
      chain.push({ file, backup, header, buckets: new Map(header.buckets.map((bucket) => [bucket.name, bucket])) })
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
  const chunk: Buffer[] = [Buffer.from(headerLine(header))]
  let chunkBytes = 0
  for (const { name } of header.buckets) {
    chunk.push(Buffer.from(bucketLine(name)))
    for await (const { line } of reader.entriesOf(name)) {
      if (isGone(line)) continue
      chunk.push(line)
      chunkBytes += line.length
      if (chunkBytes < CHUNK_BYTES) continue
      chunkBytes = 0
      yield Buffer.concat(chunk.splice(0))
    }
  }
  yield Buffer.concat(chunk)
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

  /** Yields the newest line of each key, in the order of a listing. */
  async *entriesOf(bucket: string): AsyncGenerator<Entry, void> {
    const entryOf = (line: Buffer | null): Entry | null => line && { line, position: positionOf(bucket, keyOf(line)) }
    const heads: { readonly reader: BaseReader; entry: Entry | null }[] = []
    for (const { layer, reader } of this.#layers) {
      if (!holdsBucket(layer, bucket)) break
      await reader.seek(bucket)
      heads.push({ reader, entry: entryOf(await reader.fill()) })
    }
    for (;;) {
      let first: Entry | null = null
      for (const { entry } of heads)
        if (entry !== null && (first === null || precedes(entry.position, first.position))) first = entry
      if (first === null) return
      yield first
      for (const head of heads) {
        if (head.entry?.position.key !== first.position.key) continue
        head.reader.advance()
        head.entry = entryOf(head.reader.line ?? (await head.reader.fill()))
      }
    }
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
  const befores = earlier.entriesOf(bucket)
  const afters = later.entriesOf(bucket)
  let before = (await befores.next()).value
  let after = (await afters.next()).value
  for (;;) {
    const first = before && !(after && precedes(after.position, before.position)) ? before : after
    if (!first) return
    const { key } = first.position
    const lines = {
      before: before && before.position.key === key ? before.line : undefined,
      after: after && after.position.key === key ? after.line : undefined,
    }
    if (lines.before) before = (await befores.next()).value
    if (lines.after) after = (await afters.next()).value
    if (!(lines.before && lines.after?.equals(lines.before))) yield { key, ...lines }
  }
}

export function isRecord(line: Buffer | undefined): line is Buffer {
  return line !== undefined && !isGone(line)
}
