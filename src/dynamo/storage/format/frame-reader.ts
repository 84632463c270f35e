// Scans a file for intact frames, with read-ahead. After corrupt bytes it resynchronizes on the next frame magic.
// Invariant: every intact frame and every gap between frames is reported, in order. An unreadable region does not hide
// the frames around it.

import { crc32 } from 'node:zlib'
import { QuorateError, reportIfBug } from '../../../errors.ts'
import type { DiskFile } from '../../../support/ports/disk.ts'
import { COUNTED_MAX } from './file-header.ts'
import { FRAME_HEADER_BYTES, FRAME_MAGIC, type FrameKind, type FramePlace } from './frames.ts'

export interface DiskFrame extends FramePlace {
  readonly offset: number
  /** The frame's size, including its header. */
  readonly bytes: number
  /** The header's checksum. A checkpoint's footer chains these to verify the file as a whole. */
  readonly headerCrc: number
  /** Aliases the read buffer. */
  readonly body: Buffer
}

/** A range of bytes that belongs to no intact frame. */
export interface Gap {
  readonly offset: number
  readonly bytes: number
}

const WINDOW_BYTES = 1 << 20
const UNREADABLE_STEP_BYTES = 1 << 14

export class DiskFrameReader {
  /** The regions found unreadable so far. They were treated as zeros. */
  readonly unreadable: (Gap & { readonly why: string })[] = []
  readonly #file: DiskFile
  readonly #magic: Buffer
  readonly #saltCrc: number
  readonly #end: number
  #window: Buffer = Buffer.alloc(0)
  #windowAt = 0
  /** The read-ahead of the bytes after the window. */
  #ahead: Promise<Buffer> | null = null
  #aheadAt = 0

  constructor(file: DiskFile, kind: FrameKind, saltCrc: number) {
    this.#file = file
    this.#magic = FRAME_MAGIC[kind]
    this.#saltCrc = saltCrc
    this.#end = file.size
  }

  /**
   * Reports every frame and gap from the offset `from` on. It takes callbacks instead of returning an async iterator: a
   * WAL can hold millions of frames, and an iterator step costs as much as a frame.
   */
  async read(from: number, onFrame: (frame: DiskFrame) => void, onGap: (gap: Gap) => void): Promise<void> {
    let at = Math.min(from, this.#end)
    let gapFrom = -1
    this.#windowAt = at
    this.#aheadAt = at
    try {
      while (at < this.#end) {
        const frame = this.#frameAt(at)
        if (typeof frame === 'number') {
          await this.#load(at, frame)
        } else if (frame === null) {
          if (gapFrom < 0) gapFrom = at
          at = await this.#nextMagic(at + 1)
        } else {
          if (gapFrom >= 0) onGap({ offset: gapFrom, bytes: at - gapFrom })
          gapFrom = -1
          onFrame(frame)
          at += frame.bytes
        }
      }
      if (gapFrom >= 0) onGap({ offset: gapFrom, bytes: this.#end - gapFrom })
    } finally {
      // Wait for the read-ahead, so that the caller can close the file.
      await this.#ahead
    }
  }

  /**
   * Returns the intact frame at `at`, null if there is none, or the number of bytes from `at` that must first be loaded
   * into the window. The header has its own checksum, so a false match of the magic costs one header check and never a
   * whole body.
   */
  #frameAt(at: number): DiskFrame | number | null {
    if (at + FRAME_HEADER_BYTES > this.#end) return null
    const window = this.#window
    const from = at - this.#windowAt
    if (from + FRAME_HEADER_BYTES > window.length) return FRAME_HEADER_BYTES
    for (let i = 0; i < this.#magic.length; i++) if (window[from + i] !== this.#magic[i]) return null
    const headerCrc = window.readUInt32LE(from + 32)
    if (crc32(window.subarray(from, from + 32), this.#saltCrc) !== headerCrc) return null
    const bytes = FRAME_HEADER_BYTES + window.readUInt32LE(from + 4)
    if (at + bytes > this.#end) return null
    if (from + bytes > window.length) return bytes
    const body = window.subarray(from + FRAME_HEADER_BYTES, from + bytes)
    if (crc32(body, this.#saltCrc) !== window.readUInt32LE(from + 8)) return null
    const sequence = readNumber(window, from + 12)
    const firstLsn = readNumber(window, from + 20)
    if (Math.max(sequence, firstLsn) > COUNTED_MAX) return null
    const count = window.readUInt32LE(from + 28)
    return { offset: at, bytes, sequence, firstLsn, count, headerCrc, body }
  }

  async #nextMagic(from: number): Promise<number> {
    const length = this.#magic.length
    let at = from
    while (at + length <= this.#end) {
      await this.#load(at, length)
      const found = this.#window.indexOf(this.#magic, at - this.#windowAt)
      if (found >= 0) return this.#windowAt + found
      at = this.#windowAt + this.#window.length - length + 1
    }
    return this.#end
  }

  /** Advances the window so that it holds `length` bytes from `at`. */
  async #load(at: number, length: number): Promise<void> {
    const to = Math.min(at + length, this.#end)
    if (to <= this.#windowAt + this.#window.length) return
    const pieces = [this.#window.subarray(at - this.#windowAt)]
    let held = this.#windowAt + this.#window.length
    while (held < to) {
      const piece = await (this.#ahead ?? this.#readNext())
      pieces.push(piece)
      held += piece.length
      this.#ahead = held < this.#end ? this.#readNext() : null
    }
    this.#window = Buffer.concat(pieces)
    this.#windowAt = at
  }

  #readNext(): Promise<Buffer> {
    const at = this.#aheadAt
    const size = Math.min(WINDOW_BYTES, this.#end - at)
    this.#aheadAt += size
    return this.#readOrZeros(at, size)
  }

  // Reads a range. After a read error, it retries in small steps so that one bad sector does not hide its neighbors.
  // Unreadable steps become zeros, which show up as a gap.
  async #readOrZeros(at: number, size: number): Promise<Buffer> {
    try {
      return await readFully(this.#file, at, size)
    } catch (failure) {
      reportIfBug(failure)
      const pieces: Buffer[] = []
      for (let done = 0; done < size; done += UNREADABLE_STEP_BYTES) {
        const step = Math.min(UNREADABLE_STEP_BYTES, size - done)
        try {
          pieces.push(await readFully(this.#file, at + done, step))
        } catch (error) {
          reportIfBug(error)
          this.unreadable.push({ offset: at + done, bytes: step, why: String(error) })
          pieces.push(Buffer.alloc(step))
        }
      }
      return Buffer.concat(pieces)
    }
  }
}

/** Reads a u64 as a double. That is exact for every number written, since they count up from 1. */
function readNumber(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 0x1_0000_0000
}

async function readFully(file: DiskFile, at: number, size: number): Promise<Buffer> {
  const bytes = await file.read(at, size)
  if (bytes.length !== size)
    throw new QuorateError('storage-damaged', `expected ${size} bytes at offset ${at}, read ${bytes.length}`)
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
