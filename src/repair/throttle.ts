// Keeps repair from delaying client requests. `TimeSlicer` breaks long loops into short slices, and `RepairThrottle`
// adds pauses while clients are being served. Slices are measured in units of work instead of time, so that the
// simulator stays deterministic.

import type { PartitionId } from '../core/ring/partition.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { PartitionIndexes } from '../replica/partition-index.ts'
import type { Replica } from '../replica/replica.ts'

/** Approximate costs, in units of about five microseconds. */
export const WORK = { record: 1, passedOver: 0.05, swept: 2, pruned: 3, merged: 6, removed: 12, partition: 6 }

/** The work in one slice. */
const TURN = 256
/**
 * The work in a slice that gives way to clients, for each millisecond of the pause before it. A long pause means a busy
 * event loop, where a longer slice adds little to a request and is needed to keep up with the writes.
 */
const WORK_PER_PAUSED_MS = 48

/** Builds a partition's Merkle tree in time slices. It yields, so the caller must recheck its state afterwards. */
export async function buildTree(indexes: PartitionIndexes, partition: PartitionId, turns: TimeSlicer): Promise<void> {
  while (!indexes.prepare(partition, TREE_STEP)) if (turns.isOver(WORK.record * TREE_STEP)) await turns.next()
}

const TREE_STEP = 32

export class TimeSlicer {
  readonly #clock: Clock
  readonly #replica: Pick<Replica, 'served'> | undefined
  #left = TURN
  #served: number | undefined
  #servedAt = -Infinity

  /** With `replica`, slices are shorter while it serves clients. That suits work for which nothing is waiting. */
  constructor(clock: Clock, replica?: Pick<Replica, 'served'>) {
    this.#clock = clock
    this.#replica = replica
    this.#served = replica?.served
  }

  /**
   * Charges `work` to the slice, and returns true if the caller should await `next`. It is synchronous to avoid a
   * promise per record.
   */
  isOver(work: number): boolean {
    this.#left -= work
    return this.#left <= 0
  }

  /** Yields to the event loop and starts a new slice. Any state may have changed when it resolves. */
  async next(signal?: AbortSignal): Promise<void> {
    const from = this.#clock.monotonic()
    await sleep(this.#clock, 0, signal)
    const now = this.#clock.monotonic()
    if (this.#served !== this.#replica?.served) this.#servedAt = now
    this.#served = this.#replica?.served
    const isIdle = now - this.#servedAt > IDLE_AFTER_MS
    this.#left = isIdle ? TURN : Math.min(TURN, WORK_PER_PAUSED_MS * Math.max(TIMER_MS, now - from))
  }
}

/**
 * The ratio of pause to work under client load, which gives repair a quarter of the time. Giving it half would slow
 * clients and hardly speed up repair. The ratio grows on a saturated machine, which shows as timers firing late.
 */
export const PAUSE_RATIO = 3
const PAUSE_RATIO_MAX = 24
/** Added to the ratio for each millisecond by which pauses overrun on average. */
const PAUSE_RATIO_LATE = 6
/** The longest pause, per concurrent task. */
const PAUSE_MS_MAX = 100
/**
 * The most concurrent syncs. Each waits for the network and for both disks, and holds one page of records in memory.
 */
const CONCURRENT_SYNCS_MAX = 3
/**
 * Above this fraction of local work, concurrent syncs delay clients as much as one long task, so they run one at a
 * time.
 */
export const OWN_SHARE_MAX = 0.1
/** The node counts as idle after this long without a client's request. */
const IDLE_AFTER_MS = 1000
/** Timers are this late even on an idle machine. */
const TIMER_MS = 1

/**
 * Makes repair yield to clients. If any client request was served since the last pause, repair pauses three times as
 * long as it has worked, or longer on a busy machine. Otherwise it continues at once.
 */
export class RepairThrottle {
  readonly #clock: Clock
  readonly #replica: Pick<Replica, 'served'>
  readonly #shareMax: number
  readonly #ownShareMax: number
  #served = 0
  #since = 0
  /** Moving average of how far pauses overran, which indicates competition for the CPU. */
  #lateMs = 0
  /** The local work since the last pause, and a moving average of its share of the time between pauses. */
  #ownMs = 0
  #ownShare = 0
  #pausedAt = -Infinity
  #granted = CONCURRENT_SYNCS_MAX
  /** The current pause, shared by all concurrent tasks. */
  #rest: Promise<void> | null = null

  constructor(
    { clock, replica }: { readonly clock: Clock; readonly replica: Pick<Replica, 'served'> },
    { shareMax = PAUSE_RATIO_MAX, ownShareMax = OWN_SHARE_MAX }: { shareMax?: number; ownShareMax?: number } = {},
  ) {
    this.#clock = clock
    this.#replica = replica
    this.#shareMax = shareMax
    this.#ownShareMax = ownShareMax
    this.begin()
  }

  /** Restarts the measurement after a period without repair work. */
  begin(): void {
    this.#served = this.#replica.served
    this.#since = this.#clock.monotonic()
    this.#ownMs = 0
  }

  /**
   * Records time spent on local work instead of waiting for a peer or disk. It includes the time yielded between
   * slices.
   */
  noteWork(ms: number): void {
    this.#ownMs += ms
  }

  /**
   * How many tasks may run concurrently. Under client load only one, unless the tasks spend nearly all their time
   * waiting.
   */
  get atOnce(): number {
    const isAlone = this.#replica.served === this.#served && this.#clock.monotonic() - this.#pausedAt > IDLE_AFTER_MS
    return isAlone || this.#ownShare < this.#ownShareMax ? CONCURRENT_SYNCS_MAX : 1
  }

  /**
   * Returns `atOnce` to a caller that starts that many tasks. They share each pause, so its limit grows by the same
   * factor.
   */
  grant(): number {
    return (this.#granted = this.atOnce)
  }

  /** Call between two steps, to pause if clients are being served. Any state may have changed when it resolves. */
  next(signal?: AbortSignal): Promise<void> {
    if (this.#rest === null && this.#replica.served === this.#served) return Promise.resolve()
    return (this.#rest ??= this.#take(signal).finally(() => {
      this.#rest = null
    }))
  }

  async #take(signal?: AbortSignal): Promise<void> {
    const from = this.#clock.monotonic()
    const share = Math.min(this.#shareMax, PAUSE_RATIO + PAUSE_RATIO_LATE * this.#lateMs)
    const tookMs = from - this.#since
    const wantedMs = Math.min(PAUSE_MS_MAX * this.#granted, share * tookMs)
    if (tookMs > 0) this.#ownShare += (Math.min(1, this.#ownMs / tookMs) - this.#ownShare) / 8
    this.#pausedAt = from
    await sleep(this.#clock, wantedMs, signal)
    this.begin()
    this.#lateMs += (Math.max(0, this.#since - from - wantedMs - TIMER_MS) - this.#lateMs) / 8
  }
}
