// A log-structured allocator for items outside the JavaScript heap (Rumble, Kejriwal, Ousterhout, "Log-structured
// memory for DRAM-based storage", FAST 2014). Items are appended to segments. When too many bytes are dead, a segment
// is compacted: its live items are moved elsewhere and it is released. The arena chooses the segment; the `ArenaOwner`
// parses and moves the items.
// Invariants: a reference stays valid until the owner frees or moves its item. Compaction is incremental, with work
// proportional to the bytes freed.

import { invariant } from '../../../errors.ts'

/** The alignment of items. */
export const UNIT_BYTES = 4
const OFFSET_BITS = 18
/** An offset addresses 2^18 units. A larger segment only ever holds a single item. */
const SEGMENT_BYTES_MAX = UNIT_BYTES << OFFSET_BITS
const SEGMENT_BYTES_MIN = 16 << 10
/** A reference has 14 bits for the segment number, which addresses 16 GiB of full-size segments. */
const SEGMENTS_MAX = 1 << (32 - OFFSET_BITS)
/** Segment numbers reserved for compaction. */
const SEGMENTS_RESERVED = 16
/** Segment numbers reserved for deletes after other writes are refused. */
const SEGMENTS_FOR_TOMBSTONES = 256
/**
 * The largest item that shares a segment. A larger item gets a segment of its own, so at most this much is wasted at
 * the end of a shared segment.
 */
const OWN_SEGMENT_BYTES = SEGMENT_BYTES_MAX / 4
/** The fraction of used bytes that may be dead before compaction starts. */
const DEAD_SHARE_MAX = 0.08
/**
 * Caps `deadBytesMin` in an arena with little live data. Its segments are then nearly empty when they are compacted, so
 * more dead bytes would save no work.
 */
const SMALL_ARENA_DEAD = { bytes: 2 << 20, perLiveByte: 2 }
/** The most bytes that compaction scans per byte freed, however little the segment reclaims. */
const EFFORT_MAX = 24
/** Compaction aims to reclaim space this much faster than items are freed. */
const URGENCY = 1.25
/** The most bytes that one compaction step scans. */
const STEP_BYTES_MAX = 128 << 10
/** How many empty segments are kept for reuse. */
const SPARE_MAX = 2

/** A segment number and an offset in units, packed into 32 bits. 0 is the null reference. */
export type Ref = number

function refAt(segment: number, offset: number): Ref {
  return ((segment << OFFSET_BITS) | (offset / UNIT_BYTES)) >>> 0
}

interface Segment {
  readonly number: number
  readonly buffer: Buffer
  /** The offset of the next item. */
  used: number
  /** The part of `used` that belongs to live items. */
  live: number
  /** For each group with marked items, the offset of the first. */
  readonly marks: Map<number, number>
}

/** Interprets the items, which are opaque to the arena. */
export interface ArenaOwner {
  /** The size of the item at this offset, live or dead. A multiple of `UNIT_BYTES`. */
  sizeAt(buffer: Buffer, offset: number): number
  /** If the item is live, moves it to space from `Arena.allocateSurvivor` and frees the original. */
  compact(ref: Ref, buffer: Buffer, offset: number, bytes: number): void
}

export class Arena {
  /** The total size of all segments, including the spare ones. */
  bytes = 0
  liveBytes = 0
  readonly #owner: ArenaOwner
  readonly #deadBytesMin: number
  /** Indexed by segment number. Number 0 is never used. */
  readonly #segments: (Segment | null)[] = [null]
  readonly #free: number[] = []
  #spare: Buffer[] = []
  /** The segments that have marks, in the order in which they got them. */
  readonly #marked = new Set<Segment>()
  readonly #own = new WeakSet<ArrayBufferLike>()
  /**
   * New items go to `#head`, and items moved by compaction go to `#survivors`. Keeping them apart separates hot data
   * from cold: a recently written item is likely to be overwritten again.
   */
  #head: Segment | null = null
  #survivors: Segment | null = null
  /** The segment being compacted, and the offset reached in it. */
  #victim: Segment | null = null
  #compactedTo = 0
  /** Bytes of the victim to scan per byte freed. */
  #effort = 0
  /** The bytes that compaction still has to scan to keep up with the items freed so far. */
  #debt = 0
  #dead = 0

  /** Up to `deadBytesMin` bytes may stay dead although they exceed `DEAD_SHARE_MAX`. */
  constructor(owner: ArenaOwner, deadBytesMin = 0) {
    this.#owner = owner
    this.#deadBytesMin = deadBytesMin
  }

  /** The fraction of segment numbers in use. From 1 on, the caller must refuse writes that add data. */
  get addressesUsed(): number {
    const inUse = this.#segments.length - this.#free.length
    return inUse / (SEGMENTS_MAX - SEGMENTS_RESERVED - SEGMENTS_FOR_TOMBSTONES)
  }

  /** Whether the only segment numbers left are those reserved for compaction. */
  get isExhausted(): boolean {
    return this.#free.length === 0 && this.#segments.length >= SEGMENTS_MAX - SEGMENTS_RESERVED
  }

  /** Whether `buffer` backs a segment, in which case its bytes may change or move. */
  isOwn(buffer: ArrayBufferLike): boolean {
    return this.#own.has(buffer)
  }

  bufferOf(ref: Ref): Buffer {
    return (this.#segments[ref >>> OFFSET_BITS] as Segment).buffer
  }

  /** The item's byte offset in `bufferOf(ref)`. */
  offsetOf(ref: Ref): number {
    return (ref & ((1 << OFFSET_BITS) - 1)) * UNIT_BYTES
  }

  /** Allocates uninitialized space. `bytes` must be a multiple of `UNIT_BYTES`. */
  allocate(bytes: number): Ref {
    if (this.isExhausted) throw new RangeError('the arena has run out of segment numbers')
    if (bytes > OWN_SEGMENT_BYTES) return this.#take(this.#newSegment(bytes), bytes)
    if (this.#head === null || this.#head.buffer.length - this.#head.used < bytes) {
      const before = this.#head
      this.#head = this.#newSegment(bytes)
      if (before?.live === 0) this.#releaseSegment(before)
    }
    return this.#take(this.#head, bytes)
  }

  /** Allocates space for an item that compaction moves. */
  allocateSurvivor(bytes: number): Ref {
    if (this.#survivors === null || this.#survivors.buffer.length - this.#survivors.used < bytes) {
      const before = this.#survivors
      this.#survivors = this.#newSegment(bytes)
      if (before?.live === 0) this.#releaseSegment(before)
    }
    return this.#take(this.#survivors, bytes)
  }

  #take(segment: Segment, bytes: number): Ref {
    const offset = segment.used
    segment.used += bytes
    segment.live += bytes
    this.liveBytes += bytes
    return refAt(segment.number, offset)
  }

  #newSegment(bytes: number): Segment {
    const number = this.#free.at(-1) ?? this.#segments.length
    if (number >= SEGMENTS_MAX) throw new RangeError('the arena has run out of segment numbers')
    const segment = {
      number,
      buffer: this.#bufferForSegment(bytes),
      used: 0,
      live: 0,
      marks: new Map<number, number>(),
    }
    if (number < this.#segments.length) this.#free.pop()
    this.#segments[number] = segment
    return segment
  }

  /**
   * Allocates or reuses a segment's buffer. Segment size grows with the arena: many stores stay small, and an open
   * segment is half empty on average.
   */
  #bufferForSegment(bytes: number): Buffer {
    if (bytes > OWN_SEGMENT_BYTES) return this.#allocateBuffer(bytes)
    const wanted = Math.min(
      SEGMENT_BYTES_MAX,
      Math.max(SEGMENT_BYTES_MIN, 2 ** Math.floor(Math.log2(this.bytes / 8 + 1))),
    )
    const spare = this.#spare.at(-1)
    if (spare !== undefined && spare.length >= Math.max(bytes, wanted)) return this.#spare.pop() as Buffer
    const length = Math.max(wanted, Math.ceil(bytes / SEGMENT_BYTES_MIN) * SEGMENT_BYTES_MIN)
    return this.#allocateBuffer(length)
  }

  #allocateBuffer(bytes: number): Buffer {
    const buffer = Buffer.allocUnsafeSlow(bytes)
    this.#own.add(buffer.buffer)
    this.bytes += bytes
    return buffer
  }

  /** Notes an item for `visitMarked`. Only one offset is kept for each segment and group, as in a card table. */
  mark(ref: Ref, group: number): void {
    const segment = this.#segments[ref >>> OFFSET_BITS] as Segment
    const first = segment.marks.get(group)
    const offset = this.offsetOf(ref)
    if (first === undefined) this.#marked.add(segment)
    if (first === undefined || offset < first) segment.marks.set(group, offset)
  }

  /**
   * Visits the marked items of these groups, oldest segment first, and unmarks them. It also visits other items that
   * lie among them, live or dead. Stops and returns true once `visit` returns true. `visit` must not change the arena.
   */
  visitMarked(groups: ReadonlySet<number>, visit: (ref: Ref) => boolean): boolean {
    if (groups.size === 0) return false
    for (const segment of this.#marked) {
      const { marks, buffer, number, used } = segment
      const due = [...marks].filter(([group]) => groups.has(group))
      let offset = due.reduce((least, [, first]) => Math.min(least, first), used)
      let isEnough = false
      for (; offset < used && !isEnough; offset += this.#owner.sizeAt(buffer, offset))
        isEnough = visit(refAt(number, offset))
      for (const [group] of due)
        if (offset < used) marks.set(group, offset)
        else marks.delete(group)
      if (marks.size === 0) this.#marked.delete(segment)
      if (isEnough) return true
    }
    return false
  }

  /** Marks an item as dead. */
  free(ref: Ref, bytes: number): void {
    const segment = this.#segments[ref >>> OFFSET_BITS] as Segment
    segment.live -= bytes
    this.liveBytes -= bytes
    this.#dead += bytes
    if (segment.live === 0 && segment !== this.#victim) this.#releaseSegment(segment)
  }

  #releaseSegment(segment: Segment): void {
    invariant(segment.live === 0, 'a released arena segment holds no live items')
    this.#dead -= segment.used
    segment.used = 0
    segment.marks.clear()
    this.#marked.delete(segment)
    if (segment === this.#head || segment === this.#survivors) return
    this.#segments[segment.number] = null
    this.#free.push(segment.number)
    const { buffer } = segment
    if (buffer.length === SEGMENT_BYTES_MAX && this.#spare.length < SPARE_MAX) this.#spare.push(buffer)
    else this.bytes -= buffer.length
  }

  /** Call after freeing `deadBytes`. Runs one compaction step if too much is dead. */
  compactSome(deadBytes: number): void {
    this.#victim ??= this.#nextVictim()
    const victim = this.#victim
    if (victim === null) return
    this.#debt += deadBytes * this.#effort
    const end = Math.min(victim.used, this.#compactedTo + Math.min(this.#debt, STEP_BYTES_MAX))
    this.#debt -= end - this.#compactedTo
    while (this.#compactedTo < end) this.#compactNext(victim)
    if (this.#compactedTo < victim.used) return
    this.#victim = null
    this.#releaseSegment(victim)
  }

  #compactNext(victim: Segment): void {
    const offset = this.#compactedTo
    const bytes = this.#owner.sizeAt(victim.buffer, offset)
    this.#owner.compact(refAt(victim.number, offset), victim.buffer, offset, bytes)
    // Advance only after the move, so that the item is retried if its allocation throws.
    this.#compactedTo += bytes
  }

  /** Picks the segment with the most dead bytes, or null if compaction is not due. */
  #nextVictim(): Segment | null {
    const usefulBytes = Math.max(SMALL_ARENA_DEAD.bytes, SMALL_ARENA_DEAD.perLiveByte * this.liveBytes)
    const allowedBytes = Math.min(this.#deadBytesMin, usefulBytes)
    if (this.#dead <= Math.max(allowedBytes, DEAD_SHARE_MAX * (this.liveBytes + this.#dead))) return null
    let best: Segment | null = null
    for (const segment of this.#segments) {
      if (segment === null || segment === this.#head || segment === this.#survivors) continue
      if (best === null || segment.used - segment.live > best.used - best.live) best = segment
    }
    if (best === null || best.used === best.live) return null
    this.#compactedTo = 0
    this.#debt = 0
    // Pace the scan to finish before as many bytes are freed as this segment reclaims.
    this.#effort = Math.min(EFFORT_MAX, URGENCY * (best.used / (best.used - best.live)))
    return best
  }
}
