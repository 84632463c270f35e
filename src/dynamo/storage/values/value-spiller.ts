// Moves values from memory to disk: those of `auto` buckets shortly before memory is full, and those of `disk` buckets
// within a second. It takes the arena's oldest segments first, so that whole segments become free.
//
// While spilling lags, writers wait for it instead of being refused. A replica that no quorum waits for may still
// receive writes faster than it spills, so an allowance limits how far the data may exceed its target.

import { Split } from '../../../core/bytes.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { reportIfBug } from '../../../errors.ts'
import type { MemoryBudget } from '../space/memory-budget.ts'
import { isNoSpace } from '../space/no-space.ts'
import type { StorageState } from '../storage-state.ts'
import type { Appender } from './value-files.ts'
import { isAt, type Move, type ValueMover } from './value-mover.ts'

/** Where a bucket's values belong. With `stay` they are left where they are. */
export type ValueDestination = 'auto' | 'disk' | 'memory' | 'stay'

export interface SpillerOptions {
  readonly state: StorageState
  readonly mover: ValueMover
  readonly memory: MemoryBudget
  /** The memory that live data takes, and the size at which caches evict. */
  readonly liveBytes: () => number
  readonly targetBytes: () => number
  readonly spillAtBytes: number
  readonly valueBytesMin: number
  readonly placeOf: (bucket: string) => ValueDestination
  /** How much disk space a move may take. */
  readonly diskSpareBytes: () => number
}

/** Spilling starts this far below the target, so that it comes before eviction and before any writer has to wait. */
const MARGIN = { share: 1 / 8, bytesMax: 64 << 20 }

export class ValueSpiller {
  spilledBytes = 0
  readonly #options: SpillerOptions
  readonly #appender: Appender = { file: null }
  /** Values are copied here, because the arena may change while they are written. */
  #staging = Buffer.alloc(0)
  /**
   * The pending moves. The arena reports each value only once, so moves that did not fit on disk are kept for the next
   * attempt.
   */
  #moves: Move[] = []
  #lastAppend: Promise<number> | null = null
  /** Whether the last append was full, so that more values are waiting. */
  #hasBacklog = false
  /** Whether the last search under memory pressure took every value that may move. */
  #isDrained = false
  /** The target size. If the target has fallen below the data's size, the lowest size that the data has had since. */
  #ceiling = Infinity
  #caughtUp: PromiseWithResolvers<void> | null = null

  constructor(options: SpillerOptions) {
    this.#options = options
  }

  get #target(): number {
    return Math.min(this.#options.targetBytes(), this.#options.spillAtBytes)
  }

  get marginBytes(): number {
    return Math.min(MARGIN.bytesMax, this.#target * MARGIN.share)
  }

  /** How much the data may grow until it is `margins` margins below the target. Spilling starts at one margin. */
  roomBytes(margins: number = 1): number {
    return this.#target - margins * this.marginBytes - this.#options.liveBytes()
  }

  /** A promise that writers should await while spilling is behind. Otherwise null. */
  get lag(): Promise<void> | null {
    const isLagging = this.#hasBacklog && this.roomBytes(0) < 0
    if (!isLagging) return null
    this.#caughtUp ??= Promise.withResolvers()
    return this.#caughtUp.promise
  }

  /** Whether spilling keeps the data within its limit, whatever garbage the process holds at the moment. */
  get makesRoom(): boolean {
    const { state, memory, liveBytes, targetBytes } = this.#options
    if (state.memtable.references.count === 0 && (this.#isDrained || this.#bucketsToSpill(true).size === 0))
      return false
    const live = liveBytes()
    this.#ceiling = Math.max(targetBytes(), this.#isDrained ? 0 : Math.min(this.#ceiling, live))
    return live < this.#ceiling + memory.allowanceBytes
  }

  /** Spills until nothing more is due. Rejects with the disk's error, unless that is ENOSPC. */
  async run(signal: AbortSignal): Promise<void> {
    try {
      do {
        if (this.#moves.length === 0) this.#collect()
        if (this.#moves.length === 0 || !this.#fits) return
        this.#lastAppend = this.#options.mover.toFile(this.#appender, this.#moves)
        this.spilledBytes += await this.#lastAppend
        this.#moves = []
        if (this.lag === null) this.#release()
      } while (this.#hasBacklog && !signal.aborted)
    } catch (error) {
      if (!isNoSpace(error)) throw error
    } finally {
      this.#hasBacklog = false
      this.#release()
    }
  }

  /**
   * Drops the pending moves of values that were overwritten or deleted. Once this resolves, none of those values will
   * be appended to a file.
   */
  async dropOutdatedMoves(): Promise<void> {
    this.#moves = this.#moves.filter((move) => this.#options.mover.isCurrent(move))
    await this.#lastAppend?.catch(reportIfBug)
  }

  #release(): void {
    this.#caughtUp?.resolve()
    this.#caughtUp = null
  }

  /** The buckets of the values that wait for disk space. */
  get stalled(): string[] {
    return this.#fits ? [] : this.#moves.map(({ name }) => name.bucket)
  }

  get #fits(): boolean {
    return this.#moves.reduce((sum, { bytes }) => sum + bytes.length, 0) < this.#options.diskSpareBytes()
  }

  #bucketsToSpill(hasMemoryPressure: boolean): Set<string> {
    const { state, placeOf } = this.#options
    const isDue = (place: ValueDestination): boolean => place === 'disk' || (hasMemoryPressure && place === 'auto')
    return new Set(state.memtable.buckets().filter((bucket) => isDue(placeOf(bucket))))
  }

  #collect(): void {
    const { state, mover, valueBytesMin } = this.#options
    const hasMemoryPressure = this.roomBytes() < 0
    let bytes = 0
    let staged = 0
    const stage = (value: Uint8Array): Uint8Array => {
      if (this.#staging.length < mover.appendBytes)
        this.#staging = Buffer.allocUnsafeSlow(2 * Math.ceil(mover.appendBytes))
      if (staged + value.length > this.#staging.length) return Buffer.from(value)
      const copy = this.#staging.subarray(staged, staged + value.length)
      copy.set(value)
      staged += value.length
      return copy
    }
    this.#hasBacklog = state.memtable.visitLarge(this.#bucketsToSpill(hasMemoryPressure), (partition, entry) => {
      const tail = entry.bytes instanceof Split ? entry.bytes.tail : null
      for (const version of decodeRecord(entry.bytes).versions) {
        const value = isAt(version, null) ? version.content?.bytes : undefined
        if (value === undefined || value.length < valueBytesMin) continue
        const name = { partition, bucket: entry.bucket, key: entry.key }
        // A tail is immutable, so it needs no copy.
        const isTail = value.buffer === tail?.buffer
        this.#moves.push({ name, dot: version.dot, from: null, bytes: isTail ? value : stage(value) })
        bytes += value.length
      }
      return mover.fillsAppend(this.#moves.length, bytes)
    })
    this.#isDrained = hasMemoryPressure && !this.#hasBacklog
  }
}
