// One simulated file, with two copies of its bytes: the page cache and the medium. Up to the synced size, they differ
// only in dirty ranges and in ranges that a failed sync dropped.

import type { SeededRandom } from './seeded-random.ts'

const SECTOR_BYTES = 512

/** Half-open. */
interface Range {
  readonly from: number
  readonly to: number
}

/** What a sync in flight will make durable. */
export interface PendingSync {
  readonly ranges: readonly Range[]
  readonly size: number
  readonly truncations: number
  /** The smallest size to which the file was truncated since the last sync, or Infinity. */
  readonly cutTo: number
}

export function systemError(code: string, name: string): Error {
  return Object.assign(new Error(`${code}: ${name}`), { code })
}

export class SimulatedFile {
  size: number
  #cached: Buffer
  #media: Buffer
  #syncedSize: number
  #dirty: Range[] = []
  #truncations = 0
  #cutTo = Infinity
  #lastSyncFrom: number
  #isOpenLog: boolean
  #appends = 0

  /** Starts with durable content. */
  constructor(content: Uint8Array, isLog = false) {
    this.#isOpenLog = isLog
    this.#cached = Buffer.from(content)
    this.#media = Buffer.from(content)
    this.size = content.length
    this.#syncedSize = content.length
    this.#lastSyncFrom = content.length
  }

  /** The offset at which the last non-empty sync began. */
  get lastSyncFrom(): number {
    return Math.min(this.#lastSyncFrom, this.#syncedSize)
  }

  content(): Uint8Array {
    return this.#cached.subarray(0, this.size)
  }

  /** The bytes that survive any crash. */
  syncedContent(): Uint8Array {
    return this.#media.subarray(0, this.#syncedSize)
  }

  close(): void {
    this.#isOpenLog = false
  }

  /**
   * Called after the process has died. A WAL segment that it left open may end in preallocated zeros, but only after
   * its second append.
   */
  leave(random: SeededRandom): void {
    if (this.#isOpenLog && this.#appends > 1) this.append([new Uint8Array(random.pick([0, 1, 300, 3000]))])
    this.#isOpenLog = false
  }

  append(chunks: readonly Uint8Array[]): void {
    this.#appends++
    const from = this.size
    let to = from
    for (const chunk of chunks) {
      this.#cached = withCapacity(this.#cached, to + chunk.length, Buffer.allocUnsafe)
      this.#cached.set(chunk, to)
      to += chunk.length
    }
    if (to === from) return
    this.size = to
    const last = this.#dirty.at(-1)
    if (last?.to === from) this.#dirty[this.#dirty.length - 1] = { from: last.from, to }
    else this.#dirty.push({ from, to })
  }

  read(position: number, length: number): Uint8Array {
    return new Uint8Array(this.#cached.subarray(position, Math.min(this.size, position + length)))
  }

  truncate(size: number): void {
    if (size > this.size) throw systemError('EINVAL', 'truncate beyond the end')
    this.size = size
    this.#truncations++
    this.#cutTo = Math.min(this.#cutTo, size)
    this.#dirty = clip(this.#dirty, size)
  }

  capture(): PendingSync {
    return { ranges: this.#dirty.slice(), size: this.size, truncations: this.#truncations, cutTo: this.#cutTo }
  }

  commit(sync: PendingSync): void {
    // If the file was truncated since the sync began, only the remaining bytes become durable.
    const size = Math.min(sync.size, this.size)
    const ranges = clip(sync.ranges, size)
    if (sync.cutTo < this.#syncedSize) this.#resize(sync.cutTo)
    if (sync.truncations === this.#truncations) this.#cutTo = Infinity
    for (const range of ranges) this.#write(range.from, this.#cached.subarray(range.from, range.to))
    if (ranges.length > 0) this.#lastSyncFrom = Math.min(...ranges.map(({ from }) => from))
    this.#resize(Math.max(size, this.#syncedSize))
    this.#dirty = this.#dirty.flatMap((range) => without(range, ranges))
  }

  /** Marks the pages as clean without writing them, so a later sync succeeds without them. */
  failSync(sync: PendingSync): void {
    this.#dirty = this.#dirty.flatMap((range) => without(range, sync.ranges))
  }

  /**
   * Moves a sector from before the last sync over another one, and leaves zeros in its place. Returns the sector's
   * original offset, or null if there are fewer than two such sectors.
   */
  misplace(random: SeededRandom): number | null {
    const sectors = Math.floor(this.lastSyncFrom / SECTOR_BYTES)
    if (sectors < 2) return null
    const source = random.integer(0, sectors)
    const target = (source + random.integer(1, sectors)) % sectors
    for (const bytes of [this.#media, this.#cached]) {
      bytes.copyWithin(target * SECTOR_BYTES, source * SECTOR_BYTES, (source + 1) * SECTOR_BYTES)
      bytes.fill(0, source * SECTOR_BYTES, (source + 1) * SECTOR_BYTES)
    }
    return source * SECTOR_BYTES
  }

  flip(position: number, mask: number): void {
    this.#media[position] = (this.#media[position] as number) ^ mask
    if (position < this.size) this.#cached[position] = (this.#cached[position] as number) ^ mask
  }

  /** Keeps a random subset of the unsynced sectors. Returns true if anything was unsynced. */
  loseUnsynced(random: SeededRandom): boolean {
    const untouched = this.#dirty.length === 0 && this.size === this.#syncedSize
    if (!untouched) {
      const size = random.pick([this.#syncedSize, this.size, random.integer(0, this.size + 1)])
      // A file shrinks below its synced size only if a truncation reached the disk.
      const kept =
        this.size < this.#syncedSize ? random.pick([this.size, this.#syncedSize]) : Math.max(size, this.#syncedSize)
      const survival = random.pick([0, 0.5, 0.9, 1])
      this.#resize(kept)
      for (const range of clip(this.#dirty, kept)) {
        for (let at = range.from; at < range.to;) {
          const to = Math.min(range.to, (Math.floor(at / SECTOR_BYTES) + 1) * SECTOR_BYTES)
          if (random.chance(survival)) this.#write(at, this.#cached.subarray(at, to))
          at = to
        }
      }
    }
    this.#cached = Buffer.from(this.syncedContent())
    this.size = this.#syncedSize
    this.#dirty = []
    this.#cutTo = Infinity
    return !untouched
  }

  #write(at: number, bytes: Uint8Array): void {
    this.#media = withCapacity(this.#media, at + bytes.length)
    this.#media.set(bytes, at)
  }

  /** Added space reads as zeros, like a hole. */
  #resize(size: number): void {
    this.#media = withCapacity(this.#media, size)
    if (size < this.#syncedSize) this.#media.fill(0, size, this.#syncedSize)
    this.#syncedSize = size
  }
}

function withCapacity(buffer: Buffer, bytes: number, allocate: (bytes: number) => Buffer = Buffer.alloc): Buffer {
  if (bytes <= buffer.length) return buffer
  const larger = allocate(Math.max(bytes, buffer.length * 2, 4096))
  buffer.copy(larger)
  return larger
}

function clip(ranges: readonly Range[], size: number): Range[] {
  return ranges
    .filter((range) => range.from < size)
    .map((range) => ({ from: range.from, to: Math.min(range.to, size) }))
}

function without(range: Range, removed: readonly Range[]): Range[] {
  let rest: Range[] = [range]
  for (const cut of removed) {
    rest = rest.flatMap((part) => {
      if (cut.to <= part.from || cut.from >= part.to) return [part]
      const pieces: Range[] = []
      if (part.from < cut.from) pieces.push({ from: part.from, to: cut.from })
      if (cut.to < part.to) pieces.push({ from: cut.to, to: part.to })
      return pieces
    })
  }
  return rest
}
