// Checks whether the data directory may grow, given its budget and the file system's free space. A reserve is kept
// below both limits for work that must continue while writes are refused.
// The storage stays full until half a reserve more is free (hysteresis). A file system that does not report its space
// imposes no limit.

import type { Clock } from '../ports/clock.ts'
import type { MeteredDisk } from './metered-disk.ts'

/** The interval between queries of the file system's free space. */
const ASK_MS = 1000
/** The reserve covers deletes, repair, the end of the WAL, and checkpoints that coexist with the files they replace. */
const RESERVE = { bytesMin: 32 << 20, ranges: 3, shareMost: 0.15 }
const HYSTERESIS = 0.5

/** `bytes` is the budget or the size of the file system. `rangeBytes` is the size of one checkpoint. */
export function reserveOf(bytes: number, rangeBytes: number): number {
  return Math.min(bytes * RESERVE.shareMost, Math.max(RESERVE.bytesMin, RESERVE.ranges * rangeBytes))
}

export interface DiskMetrics {
  /** 0 if there is no budget. */
  readonly bytesMax: number
  readonly usedBytes: number
  /** The reserve of the budget or the file system, whichever is smaller. */
  readonly reserveBytes: number
  /** The file system's free space, or 0 if it is not reported. */
  readonly freeBytes: number
  readonly totalBytes: number
}

export interface DiskBudgetOptions {
  readonly disk: MeteredDisk
  readonly clock: Clock
  /** Null if only the file system limits the directory. */
  readonly bytesMax: number | null
  /** The size of one checkpoint or value file. */
  readonly rangeBytes: () => number
  /** Bytes queued for the WAL and not yet written. */
  readonly pendingBytes: () => number
}

export class DiskBudget {
  readonly #options: DiskBudgetOptions
  #space: { readonly free: number; readonly total: number } | null = null
  /** The time of the last query, and the bytes used at that time. */
  #askedAt = -Infinity
  #usedThen = 0
  #removals = 0
  #asking: Promise<void> | null = null
  #isFull = false

  constructor(options: DiskBudgetOptions) {
    this.#options = options
  }

  /** `now` is monotonic time. */
  isFullAt(now: number): boolean {
    const { disk } = this.#options
    // Query again right after a removal, which may have freed enough space.
    if (disk.removals !== this.#removals || now - this.#askedAt >= ASK_MS) void this.ask()
    const { spareBytes } = this.room
    if (spareBytes < 0) this.#isFull = true
    else if (spareBytes >= this.#reserve(this.size) * HYSTERESIS) this.#isFull = false
    return this.#isFull
  }

  /** The file system's free space, and how much the directory may grow before it is down to a reserve. */
  get room(): { readonly freeBytes: number; readonly spareBytes: number } {
    const { disk, pendingBytes, bytesMax } = this.#options
    const pending = pendingBytes()
    const freeBytes = (this.#space?.free ?? Infinity) - Math.max(0, disk.usedBytes - this.#usedThen) - pending
    const left = Math.min((bytesMax ?? Infinity) - disk.usedBytes - pending, freeBytes)
    return { freeBytes, spareBytes: left - this.#reserve(this.size) }
  }

  /** The smaller of the budget and the file system's size. It caps the WAL's target size on a small disk. */
  get size(): number {
    return Math.min(this.#options.bytesMax ?? Infinity, this.#space?.total ?? Infinity)
  }

  /** Queries the file system. Concurrent calls share one query. */
  ask(): Promise<void> {
    return (this.#asking ??= this.#ask().finally(() => {
      this.#asking = null
    }))
  }

  async #ask(): Promise<void> {
    const { disk, clock } = this.#options
    this.#askedAt = clock.monotonic()
    this.#removals = disk.removals
    try {
      if (this.#isFull) await disk.noticeRemovals()
      const used = disk.usedBytes
      this.#space = await disk.space()
      this.#usedThen = used
    } catch {
      // Treat the free space as unknown. Only the budget and ENOSPC limit the directory then.
      this.#space = null
    }
  }

  #reserve(size: number): number {
    return size === Infinity ? 0 : reserveOf(size, this.#options.rangeBytes())
  }

  get metrics(): DiskMetrics {
    const { disk, bytesMax } = this.#options
    return {
      bytesMax: bytesMax ?? 0,
      usedBytes: disk.usedBytes,
      reserveBytes: Math.round(this.#reserve(this.size)),
      freeBytes: finite(this.#space?.free),
      totalBytes: finite(this.#space?.total),
    }
  }
}

function finite(value: number | undefined): number {
  return value !== undefined && Number.isFinite(value) ? value : 0
}
