// How fast a checkpoint may be written. While the log is busy each byte that it has synced earns some bytes of checkpoint; while it is idle
// there is nobody to disturb. Knows nothing of what is written. Invariant: whoever waits is woken by the next sync, or by `wake`.

/** Checkpoint bytes for a byte of log that has its length: more than a whole round needs, so that a round ends before the next is due. */
const BYTES_EARNED = 4
/** So many times as much for a log that has grown to twice its length. */
const URGENCY = 8
/** What is encoded in one go, without giving others a turn: the second when the log has twice its length and others take all turns. */
const BLOCK_BYTES = { min: 64 << 10, max: 256 << 10 }
/** What may be written before anything was earned: a burst, and the whole of a small file. */
const CREDIT_MAX = 256 << 10

export interface PacedWal {
  /** Something is being synced or waits for it: another sync will come. */
  readonly isBusy: boolean
}

export class CheckpointPace {
  readonly #wal: PacedWal
  #credit = CREDIT_MAX
  #urgency = 0
  #woken: PromiseWithResolvers<void> | null = null

  constructor(wal: PacedWal) {
    this.#wal = wal
  }

  /** `excess`: by what part of its length the log is too long. */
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

  /** `isOver`: whoever writes has given up. */
  async spent(bytes: number, isOver: () => boolean): Promise<void> {
    this.#credit -= bytes
    while (this.#credit < 0 && this.#wal.isBusy && !isOver()) {
      this.#woken ??= Promise.withResolvers()
      await this.#woken.promise
    }
    this.#credit = Math.max(0, this.#credit)
  }
}
