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

export interface Entry {
  readonly position: KeyPosition
  /** A record, or the line of a gone key. */
  readonly line: Buffer
}

/** The next entry of a layer. The newest layer has the depth 0. */
interface Head extends Entry {
  readonly reader: BaseReader
  readonly depth: number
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
  yield Buffer.from(headerLine(header))
  for (const { name } of header.buckets) {
    yield Buffer.from(bucketLine(name))
    yield* chunksOf(reader.entriesOf(name), isRecord)
  }
}

/** Joins the wanted lines into chunks that are worth a write. */
export async function* chunksOf(
  entries: AsyncIterable<Entry>,
  isWanted: (line: Buffer) => boolean = () => true,
): AsyncGenerator<Buffer, void> {
  const chunk: Buffer[] = []
  let chunkBytes = 0
  for await (const { line } of entries) {
    if (!isWanted(line)) continue
    chunk.push(line)
    chunkBytes += line.length
    if (chunkBytes < CHUNK_BYTES) continue
    chunkBytes = 0
    yield Buffer.concat(chunk.splice(0))
  }
  if (chunk.length > 0) yield Buffer.concat(chunk)
}

/** Merges two series that are in the order of a listing. Of a key that both have, it yields the newer entry. */
export async function* overlay(newer: readonly Entry[], older: AsyncIterable<Entry>): AsyncGenerator<Entry, void> {
  const rest = newer.values()
  let next = rest.next().value
  for await (const entry of older) {
    for (; next && precedes(next.position, entry.position); next = rest.next().value) yield next
    if (next?.position.key !== entry.position.key) yield entry
  }
  if (next) yield* [next, ...rest]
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
    // In the order of their keys, and for the same key the newest first.
    const heads: Head[] = []
    const insert = (reader: BaseReader, depth: number, line: Buffer | null): void => {
      if (line === null) return
      const position = positionOf(bucket, keyOf(line))
      const at = heads.findIndex((other) =>
        other.position.key === position.key ? depth < other.depth : precedes(position, other.position),
      )
      heads.splice(at < 0 ? heads.length : at, 0, { position, line, reader, depth })
    }
    for (const [depth, { layer, reader }] of this.#layers.entries()) {
      if (!holdsBucket(layer, bucket)) break
      await reader.seek(bucket)
      insert(reader, depth, await reader.fill())
    }
    let lastKey: string | null = null
    for (let head = heads.shift(); head !== undefined; head = heads.shift()) {
      const { position, reader, depth } = head
      if (position.key !== lastKey) yield head
      lastKey = position.key
      reader.advance()
      insert(reader, depth, reader.line ?? (await reader.fill()))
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
    if (!(lines.before && lines.after?.equals(lines.before))) yield { key, position: first.position, ...lines }
  }
}

export function isRecord(line: Buffer | undefined): line is Buffer {
  return line !== undefined && !isGone(line)
}
