// Checks whether the storage can accept more data, given the memory budget, the disk budget and the WAL backlog. Logs
// once when the storage becomes full and once when it recovers.
// Invariant: while the storage is full a timer repeats the check, so that it recovers even if no write arrives.

import type { Clock, Timer } from '../../../support/ports/clock.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import type { DiskBudget, DiskMetrics } from './disk-budget.ts'
import type { MemoryBudget, MemoryMetrics } from './memory-budget.ts'

const CHECK_AGAIN_MS = 1000

/** Which limits are exceeded. The keys are public: they appear in `fullReason`. */
export interface ExceededQuotas {
  readonly memory: boolean
  /** The disk budget or the file system is down to its reserve. */
  readonly disk: boolean
  /** A WAL append failed with ENOSPC. */
  readonly log: boolean
  /** A checkpoint failed with ENOSPC. */
  readonly checkpoint: boolean
  /** The WAL backlog is too large: the disk does not keep up with writes. */
  readonly pace: boolean
}

const WHY: Readonly<Record<keyof ExceededQuotas, string>> = {
  memory: 'the memory budget is used up',
  disk: 'the disk budget or the file system is down to its reserve',
  log: 'the disk has no space for the WAL; no write becomes durable until space is freed',
  checkpoint: 'the disk has no space for a checkpoint',
  pace: 'the disk does not keep up with writes',
}

export interface CapacityMetrics {
  readonly full: boolean
  /** The exceeded limits, separated by commas. Empty if the storage is not full. */
  readonly fullReason: string
  readonly exceeded: ExceededQuotas
  readonly memory: MemoryMetrics
  /** Null for an in-memory storage. */
  readonly disk: DiskMetrics | null
}

export interface CapacityOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly memory: MemoryBudget
  /** Whether the arena is out of address space, regardless of the budget. */
  readonly isExhausted: () => boolean
  /** Null for an in-memory storage. */
  readonly disk: DiskBudget | null
  readonly wal: () => { readonly pendingBytes: number; readonly isOutOfSpace: boolean }
  readonly pendingBytesMax: number
  readonly isCheckpointOutOfSpace: () => boolean
  /** Called before each periodic check. */
  readonly onChecked: () => void
}

export class Capacity {
  readonly #options: CapacityOptions
  /** Whether the last state logged was "full". */
  #loggedFull = false
  #again: Timer | null = null
  #isOver = false

  constructor(options: CapacityOptions) {
    this.#options = options
  }

  /**
   * Returns whether the storage is full. Called before every client write, and whenever the answer may have changed.
   */
  check(): boolean {
    const { memory, disk, clock, isExhausted, isCheckpointOutOfSpace } = this.#options
    const wal = this.#options.wal()
    const now = clock.monotonic()
    const isFull =
      memory.refresh(now) === 'full' ||
      isExhausted() ||
      disk?.refresh(now) === 'full' ||
      wal.pendingBytes > this.#options.pendingBytesMax ||
      wal.isOutOfSpace ||
      isCheckpointOutOfSpace()
    if (isFull) this.#checkAgain()
    if (isFull !== this.#loggedFull) this.#report(isFull)
    return isFull
  }

  /** Whether the storage has been reported as full, and has not recovered since. Unlike `check`, it measures nothing. */
  get wasFull(): boolean {
    return this.#loggedFull
  }

  get exceeded(): ExceededQuotas {
    const { memory, disk, clock, isExhausted, isCheckpointOutOfSpace } = this.#options
    const wal = this.#options.wal()
    const now = clock.monotonic()
    return {
      memory: memory.refresh(now) === 'full' || isExhausted(),
      disk: disk?.refresh(now) === 'full',
      log: wal.isOutOfSpace,
      checkpoint: isCheckpointOutOfSpace(),
      pace: wal.pendingBytes > this.#options.pendingBytesMax,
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
    // Wait until the backlog has halved before logging the recovery, so that a lagging disk does not flood the log.
    if (!isFull && pendingBytes > this.#options.pendingBytesMax / 2) return
    this.#loggedFull = isFull
    const metrics = { memory: memory.metrics, ...(disk && { disk: disk.metrics }), pendingBytes }
    if (!isFull) return logger.info(metrics, 'the storage has space again')
    const why = reasonsOf(this.exceeded)
      .map((reason) => WHY[reason])
      .join('; ')
    logger.warn({ why, ...metrics }, 'the storage is full: writes are refused, reads and deletes are still served')
  }

  /** Starts periodic checks if process memory is sampled, since that changes even without writes. */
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
