// Rate-limits checkpoint writing with a token bucket. While the WAL is busy, each byte that it syncs earns a few bytes
// of checkpoint. While it is idle there is no foreground write to slow down, so there is no limit.
// Invariant: a waiting writer is woken by the next WAL sync or by `wake`.

/**
 * Checkpoint bytes earned per WAL byte at the WAL's target size. It is more than a full pass over the data needs, so
 * that one pass ends before the next is due.
 */
const BYTES_EARNED = 4
/** The multiplier on that rate when the WAL has grown to twice its target size. */
const URGENCY = 8
/**
 * Bytes encoded without yielding to the event loop. Grows to `max` as the WAL reaches twice its target size, so that
 * checkpoints keep up on a saturated event loop.
 */
const BLOCK_BYTES = { min: 64 << 10, max: 256 << 10 }
/** The burst size: bytes that may be written before any are earned. It covers the whole of a small file. */
const CREDIT_MAX = 256 << 10

export interface ThrottledWal {
  /** Whether a batch is in flight or queued, so that another sync will follow. */
  readonly isBusy: boolean
}

export class CheckpointThrottle {
  readonly #wal: ThrottledWal
  #credit = CREDIT_MAX
  #urgency = 0
  #woken: PromiseWithResolvers<void> | null = null

  constructor(wal: ThrottledWal) {
    this.#wal = wal
  }

  /** Adds the credit for a WAL sync of `bytes`. `excess` is the fraction by which the WAL exceeds its target size. */
  synced(bytes: number, excess: number): void {
    this.#urgency = Math.min(1, Math.max(0, excess))
    const earned = bytes * BYTES_EARNED * (1 + (URGENCY - 1) * this.#urgency)
    this.#credit = Math.min(Math.max(CREDIT_MAX, earned), this.#credit + earned)
    this.wake()
  }

  get blockBytes(): number {
    return BLOCK_BYTES.min + this.#urgency * (BLOCK_BYTES.max - BLOCK_BYTES.min)
  }

  wake(): void {
    this.#woken?.resolve()
    this.#woken = null
  }

  /**
   * Spends credit and waits while it is negative. Stops waiting when `isOver` reports that the checkpoint was
   * abandoned.
   */
  async spent(bytes: number, isOver: () => boolean): Promise<void> {
    this.#credit -= bytes
    while (this.#credit < 0 && this.#wal.isBusy && !isOver()) {
      this.#woken ??= Promise.withResolvers()
      await this.#woken.promise
    }
    this.#credit = Math.max(0, this.#credit)
  }
}
