// A set and a list in temporary files, so that the memory of a command does not grow with the number of keys.
//
// Their small reads and writes are synchronous: they reach the page cache, and take less time than a promise would.

import { hash, randomUUID } from 'node:crypto'
import { readSync, writeFileSync, writeSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { reasonOf } from '../../../server/io/system-error.ts'
import { CommandError } from '../../command/exit-status.ts'
import { escapeText, quote } from '../../command/text.ts'
import { namelessFile } from '../source.ts'

const SLOT_BYTES = 16
const FREE_SLOT = Buffer.alloc(SLOT_BYTES)
const LENGTH_BYTES = 4

export type Scratch = Readonly<Record<'setFile' | 'listFile', FileHandle>>

export async function openScratch(cleanUp: AsyncDisposableStack): Promise<Scratch> {
  const open = async (): Promise<FileHandle> => cleanUp.use(await namelessFile().catch(fail))
  return { setFile: await open(), listFile: await open() }
}

/** A set of strings, as an open-addressing table of their 128-bit digests. It has no false negatives. */
export class ScratchSet {
  readonly #fd: number
  readonly #slots: number
  /** A random salt, so that nobody can craft keys that crowd one part of the table. */
  readonly #salt = randomUUID()
  readonly #slot = Buffer.alloc(SLOT_BYTES)

  /** The file must be empty, and at most `capacity` texts may be added. */
  constructor(file: FileHandle, capacity: number) {
    this.#fd = file.fd
    this.#slots = 2 * capacity + 1
  }

  /** Returns whether the text is new. */
  add(text: string): boolean {
    const { digest, position, isPresent } = this.#find(text)
    const written = onDisk(() => writeSync(this.#fd, digest, 0, SLOT_BYTES, position))
    if (written < SLOT_BYTES) fail(new Error('a write was cut short'))
    return !isPresent
  }

  has(text: string): boolean {
    return this.#find(text).isPresent
  }

  #find(text: string): { digest: Buffer; position: number; isPresent: boolean } {
    const digest = hash('sha256', this.#salt + text, 'buffer').subarray(0, SLOT_BYTES)
    for (let index = digest.readUIntBE(0, 6); ; index++) {
      const position = (index % this.#slots) * SLOT_BYTES
      // A read beyond the end of the file leaves the zeros of a free slot.
      onDisk(() => readSync(this.#fd, this.#slot.fill(0), 0, SLOT_BYTES, position))
      const isPresent = this.#slot.equals(digest)
      if (isPresent || this.#slot.equals(FREE_SLOT)) return { digest, position, isPresent }
    }
  }
}

/** Holds each item as its length and its JSON. */
export class ScratchList<Item> {
  readonly #fd: number
  #bytes = 0

  /** The file must be empty. */
  constructor(file: FileHandle) {
    this.#fd = file.fd
  }

  push(item: Item): void {
    const frame = Buffer.concat([Buffer.alloc(LENGTH_BYTES), Buffer.from(JSON.stringify(item))])
    frame.writeUInt32BE(frame.length - LENGTH_BYTES)
    onDisk(() => writeFileSync(this.#fd, frame))
    this.#bytes += frame.length
  }

  *batches(itemsMax: number): Generator<Item[], void> {
    const batch: Item[] = []
    let position = 0
    const take = (length: number): Buffer => {
      const bytes = Buffer.alloc(length)
      onDisk(() => readSync(this.#fd, bytes, 0, length, position))
      position += length
      return bytes
    }
    while (position < this.#bytes) {
      const length = take(LENGTH_BYTES).readUInt32BE()
      batch.push(JSON.parse(take(length).toString()) as Item)
      if (batch.length === itemsMax || position === this.#bytes) yield batch.splice(0)
    }
  }
}

function onDisk<T>(access: () => T): T {
  try {
    return access()
  } catch (error) {
    return fail(error)
  }
}

function fail(error: unknown): never {
  throw new CommandError(
    `the command cannot keep its list of keys in the temporary folder ${quote(tmpdir())}: ${escapeText(reasonOf(error))}; set TMPDIR to a writable folder with room for it`,
  )
}
