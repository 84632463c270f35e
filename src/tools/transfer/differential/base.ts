// The full backup to which a differential one refers: how it is checked, and how its buckets are read.

import { jsonObject, parseJson, textAt } from '../../command/json-object.ts'
import { quote } from '../../command/text.ts'
import type { BackupFile, BackupHeader, Extent, OnProgress } from '../backup-format.ts'
import { BrokenInput } from '../input/item.ts'
import { keyOf, type KeyPosition, positionOf, precedes, type Section, sectionsOf } from './lines.ts'
import type { LineCursor } from './merge-lines.ts'

export interface Base {
  /** The file's name as the user gave it. */
  readonly file: string
  readonly backup: BackupFile
  readonly header: BackupHeader
  /** Where the buckets lie, if that is known and the file is as it was written. */
  readonly extents?: ReadonlyMap<string, Extent>
}

/**
 * Throws BrokenInput unless the base has each bucket of its header once, with the keys in the order of a listing.
 * Returns the checksum that ends its text, which only a file that was unpacked has.
 */
export async function checkOrder({ backup, header }: Base, onProgress: OnProgress): Promise<string | null> {
  const unread = new Set(header.buckets.map(({ name }) => name))
  let bucket: string | null = null
  let previous: KeyPosition | null = null
  let sha256: string | null = null
  for await (const section of sectionsOf(backup.text(onProgress))) {
    if (sha256 !== null) throw new BrokenInput('its checksum is not its last line')
    if (section.type === 'other') {
      const fields = jsonObject(parseJson(section.line.toString()))
      const isHeader = bucket === null && fields.has('quorateBackup')
      sha256 = textAt(fields, 'sha256')
      if (sha256 === null && !isHeader) throw new BrokenInput('it has a line that is neither a record nor a bucket')
      continue
    }
    if (section.bucket !== bucket) {
      bucket = section.bucket
      previous = null
      if (!unread.delete(bucket)) throw new BrokenInput('its buckets are not those of its header')
    }
    for (const line of section.lines) previous = checkFollows(bucket, previous, positionOf(bucket, keyOf(line)))
  }
  if (unread.size > 0) throw new BrokenInput('it ends before its last bucket')
  return sha256
}

/** Returns `position`. Throws BrokenInput unless it comes after `previous`. */
export function checkFollows(bucket: string, previous: KeyPosition | null, position: KeyPosition): KeyPosition {
  if (previous === null || precedes(previous, position)) return position
  throw new BrokenInput(`its keys of ${quote(bucket)} are not in the order in which a cluster lists them`)
}

/** A cursor in the records of one bucket at a time. It throws BrokenInput if the file changes or cannot be read. */
export class BaseReader implements LineCursor, AsyncDisposable {
  readonly #base: Base
  readonly #onProgress: OnProgress
  readonly #buckets: ReadonlySet<string>
  /** The buckets whose start `#sections` has passed. */
  readonly #passed = new Set<string>()
  /** The part of the file that `#sections` reads. Undefined for all of it. */
  #extent: Extent | undefined
  #sections: AsyncGenerator<Section, void> | null = null
  /** The section that was read to find the end of the previous bucket. */
  #ahead: Section | null = null
  /** Null at the end of the bucket. */
  #bucket: string | null = null
  #lines: readonly Buffer[] = []
  #index = 0

  constructor(base: Base, onProgress: OnProgress = () => {}) {
    this.#base = base
    this.#onProgress = onProgress
    this.#buckets = new Set(base.header.buckets.map(({ name }) => name))
  }

  /** Moves to the start of a bucket, which is empty if the base lacks it. Going back reads the file again. */
  async seek(bucket: string): Promise<void> {
    const extent = this.#base.extents?.get(bucket) ?? this.#extent
    if (this.#passed.has(bucket) || extent !== this.#extent) await this.#rewind()
    this.#extent = extent
    this.#bucket = this.#buckets.has(bucket) ? bucket : null
    this.#lines = []
  }

  get line(): Buffer | undefined {
    return this.#lines[this.#index]
  }

  advance(): void {
    this.#index++
  }

  /** Returns the current line, or null at the end of the bucket. */
  async fill(): Promise<Buffer | null> {
    while (this.line === undefined && this.#bucket !== null) {
      const section = this.#ahead ?? (await this.#read())
      this.#ahead = null
      if (section?.type === 'other') continue
      if (section === null || (section.bucket !== this.#bucket && this.#passed.has(this.#bucket))) {
        this.#ahead = section
        this.#bucket = null
      } else {
        this.#passed.add(section.bucket)
        this.#lines = section.bucket === this.#bucket ? section.lines : []
        this.#index = 0
      }
    }
    return this.line ?? null
  }

  async #read(): Promise<Section | null> {
    const { backup } = this.#base
    this.#sections ??= sectionsOf(
      this.#extent ? backup.textIn(this.#extent, this.#onProgress) : backup.text(this.#onProgress),
    )
    try {
      return (await this.#sections.next()).value ?? null
    } catch (error) {
      if (!(error instanceof BrokenInput)) throw error
      throw new BrokenInput(`the base ${quote(this.#base.file)} cannot be used: ${error.message}`)
    }
  }

  async #rewind(): Promise<void> {
    await this.#sections?.return()
    this.#sections = null
    this.#ahead = null
    this.#passed.clear()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#rewind()
  }
}
