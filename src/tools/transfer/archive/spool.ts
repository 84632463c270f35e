// Holds the lines of a new point until all its buckets have been tried. A bucket can fail after any page, and the file's
// header must say which ones did, so nothing can go into the file before that.

import { readFile, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { crc32 } from 'node:zlib'
import { asOwnerOf } from '../../../server/io/effective-user.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { unwritableFile } from '../../command/file-errors.ts'
import { bucketLine, compress } from '../backup-format.ts'
import { withRoom } from './room.ts'

/** Some bytes, in memory or in a file of their own. */
export type Piece = Buffer | { readonly path: string; readonly length: number; readonly crc: number }

/** All lines of one bucket. Those of a small one are plain text, so that several can share a gzip member. */
export interface Section {
  readonly isCompressed: boolean
  readonly pieces: readonly Piece[]
}

/** The archive's directory has failed, so no other bucket would fare better. */
export class SpoolFailure extends CommandError {}

const MEMORY_BYTES_MAX = 64 * 1024 * 1024
const PIECE_TEXT_BYTES = 4 * 1024 * 1024
const SMALL_BYTES_MAX = 32 * 1024

export class Spool implements AsyncDisposable {
  readonly #partialPath: string
  readonly #checkRoom: (bytes: Buffer) => Promise<Buffer>
  readonly #paths: string[] = []
  #memoryBytes = 0

  /** The names of its files begin with `partialPath`, so they count as parts of an unfinished point. */
  constructor(partialPath: string) {
    this.#partialPath = partialPath
    this.#checkRoom = withRoom(dirname(partialPath), async (bytes) => bytes as Buffer)
  }

  /** Returns the bucket's section, and the result of `batches`. */
  async add<Result>(
    bucket: string,
    batches: AsyncIterator<readonly Buffer[], Result>,
  ): Promise<[section: Section, result: Result]> {
    const pieces: Piece[] = []
    const text = [Buffer.from(bucketLine(bucket))]
    let bytes = 0
    let next = await batches.next()
    for (; next.done !== true; next = await batches.next()) {
      if (next.value.length === 0) continue
      // The copy frees the pages of which the lines are parts.
      const chunk = Buffer.concat(next.value)
      text.push(chunk)
      bytes += chunk.length
      if (bytes < PIECE_TEXT_BYTES) continue
      pieces.push(await this.keep(await compress(Buffer.concat(text.splice(0)))))
      bytes = 0
    }
    const isCompressed = pieces.length > 0 || bytes > SMALL_BYTES_MAX
    const rest = Buffer.concat(text)
    pieces.push(await this.keep(isCompressed ? await compress(rest) : rest))
    return [{ isCompressed, pieces }, next.value]
  }

  async keep(bytes: Buffer): Promise<Piece> {
    if (this.#memoryBytes + bytes.length <= MEMORY_BYTES_MAX) {
      this.#memoryBytes += bytes.length
      return bytes
    }
    const path = `${this.#partialPath}.${this.#paths.length}`
    this.#paths.push(path)
    try {
      await this.#checkRoom(bytes)
      await asOwnerOf(dirname(path), (base) =>
        writeFile(join(base, basename(path)), bytes, { mode: 0o600, flag: 'wx' }),
      )
    } catch (error) {
      throw new SpoolFailure((error instanceof CommandError ? error : unwritableFile(path, error, EXIT.failed)).message)
    }
    return { path, length: bytes.length, crc: crc32(bytes) }
  }

  /** Removes the piece's file, so that a point needs little more room than its own size. */
  async take(piece: Piece): Promise<Buffer> {
    if (Buffer.isBuffer(piece)) return piece
    try {
      const bytes = await readFile(piece.path)
      if (crc32(bytes) !== piece.crc) throw new Error('it has changed since it was written')
      await rm(piece.path)
      return bytes
    } catch (error) {
      throw unwritableFile(piece.path, error, EXIT.failed)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const path of this.#paths) await rm(path, { force: true }).catch(() => {})
  }
}
