// Whether there is room for more data: in memory, on disk, and in what waits for the disk. Says in the log, once each, that there is none
// and that there is again. Knows nothing of who asks. Invariant: while there is none it looks again by itself, so that writes come back
// although nothing is written.

import type { Clock, Timer } from '../ports/clock.ts'
import type { Logger } from '../telemetry/log.ts'
import type { DiskBudget, DiskMetrics } from './disk-budget.ts'
import type { MemoryBudget, MemoryMetrics } from './memory-budget.ts'

/** Changes waiting for the disk: beyond this no more are taken in, or memory would grow without end. */
const PENDING_BYTES_MAX = 128 << 20
const CHECK_AGAIN_MS = 1000

/** What there is no room in. */
export interface ExceededQuotas {
  readonly memory: boolean
  /** The budget for the disk, or the file system. */
  readonly disk: boolean
  /** The disk has refused a batch of the log. */
  readonly log: boolean
  /** The disk has refused a checkpoint. */
  readonly checkpoint: boolean
  /** The disk does not keep up. */
  readonly pace: boolean
}

const WHY: Readonly<Record<keyof ExceededQuotas, string>> = {
  memory: 'the budget for memory is used up',
  disk: 'the budget for the disk, or the file system, is used up but for a reserve',
  log: 'the disk has no room for the log; nothing is durable until it has',
  checkpoint: 'the disk has no room for a checkpoint',
  pace: 'the disk does not keep up',
}

export interface CapacityMetrics {
  readonly full: boolean
  /** Empty: there is room. */
  readonly fullReason: string
  readonly exceeded: ExceededQuotas
  readonly memory: MemoryMetrics
  /** Null in memory only. */
  readonly disk: DiskMetrics | null
}

export interface CapacityOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly memory: MemoryBudget
  /** No more data can be addressed, whatever the budget is. */
  readonly isExhausted: () => boolean
  /** Null in memory only. */
  readonly disk: DiskBudget | null
  readonly wal: () => { readonly pendingBytes: number; readonly isOutOfSpace: boolean }
  readonly isStarved: () => boolean
  /** Called again and again while there is no room. */
  readonly onChecked: () => void
}

export class Capacity {
  readonly #options: CapacityOptions
  /** The log says that it is full. */
  #loggedFull = false
  #again: Timer | null = null
  #isOver = false

  constructor(options: CapacityOptions) {
    this.#options = options
  }

  /** Before every write of a client, and when it may have changed and nobody asks. Returns whether there is no room. */
  check(): boolean {
    const { memory, disk, clock, isExhausted, isStarved } = this.#options
    const wal = this.#options.wal()
    const now = clock.monotonic()
    const isFull =
      memory.isFullAt(now) ||
      isExhausted() ||
      disk?.isFullAt(now) === true ||
      wal.pendingBytes > PENDING_BYTES_MAX ||
      wal.isOutOfSpace ||
      isStarved()
    if (isFull) this.#checkAgain()
    if (isFull !== this.#loggedFull) this.#report(isFull)
    return isFull
  }

  get exceeded(): ExceededQuotas {
    const { memory, disk, clock, isExhausted, isStarved } = this.#options
    const wal = this.#options.wal()
    const now = clock.monotonic()
    return {
      memory: memory.isFullAt(now) || isExhausted(),
      disk: disk?.isFullAt(now) === true,
      log: wal.isOutOfSpace,
      checkpoint: isStarved(),
      pace: wal.pendingBytes > PENDING_BYTES_MAX,
    }
  }

  get metrics(): CapacityMetrics {
    const { memory, disk } = this.#options
    const { exceeded } = this
    const reasons = reasonsOf(exceeded)
    return {
      full: reasons.length > 0,
      fullReason: reasons.join(', '),
      exceeded,
      memory: memory.metrics,
      disk: disk?.metrics ?? null,
    }
  }

  #report(isFull: boolean): void {
    const { logger, memory, disk } = this.#options
    const { pendingBytes } = this.#options.wal()
    // A disk that lags may do so from one moment to the next.
    if (!isFull && pendingBytes > PENDING_BYTES_MAX / 2) return
    this.#loggedFull = isFull
    const metrics = { memory: memory.metrics, ...(disk && { disk: disk.metrics }), pendingBytes }
    if (!isFull) return logger.info(metrics, 'the storage has room again')
    const why = reasonsOf(this.exceeded)
      .map((reason) => WHY[reason])
      .join('; ')
    logger.warn({ why, ...metrics }, 'the storage is full: writes are refused, reads and deletions go on')
  }

  /** Where the process's memory is watched, that goes on although nothing is written. */
  begin(): void {
    if (this.#options.memory.isSampled) this.#checkAgain()
  }

  stop(): void {
    this.#isOver = true
    this.#again?.cancel()
    this.#again = null
  }

  #checkAgain(): void {
    if (this.#again !== null || this.#isOver) return
    this.#again = this.#options.clock.after(CHECK_AGAIN_MS, () => {
      this.#again = null
      this.#options.onChecked()
      this.check()
      this.begin()
    })
  }
}

function reasonsOf(exceeded: ExceededQuotas): (keyof ExceededQuotas)[] {
  return (Object.keys(WHY) as (keyof ExceededQuotas)[]).filter((reason) => exceeded[reason])
}
