// Long work in short turns, with rests between them while clients are served, so that their requests do not wait behind a round of
// healing. Decides how much is done in one go. Turns count work instead of asking what time it is: the simulator must do the same work in
// the same order again.

import type { PartitionId } from '../core/ring/partition.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { PartitionIndexes } from '../replica/partition-index.ts'
import type { Replica } from '../replica/replica.ts'

/** Rough costs in units of some five microseconds. */
export const WORK = { record: 1, passedOver: 0.05, pruned: 3, merged: 6, removed: 12, partition: 6 }

const TURN = 256

/** Makes a partition's tree before it is asked for; state may have changed behind it. */
export async function treeMade(indexes: PartitionIndexes, partition: PartitionId, turns: TimeSlicer): Promise<void> {
  while (!indexes.prepare(partition, TREE_STEP)) if (turns.isOver(WORK.record * TREE_STEP)) await turns.next()
}

const TREE_STEP = 32

export class TimeSlicer {
  readonly #clock: Clock
  #left = TURN

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** To be asked before each piece of work; when true, `next` is due. A call costs nothing, where a promise for each record would. */
  isOver(work: number): boolean {
    this.#left -= work
    return this.#left <= 0
  }

  /** Gives everybody else a turn. State may have changed behind it. */
  async next(signal?: AbortSignal): Promise<void> {
    this.#left = TURN
    await sleep(this.#clock, 0, signal)
  }
}

/**
 * Of the time under load a fourth is healing's, where there is time: with half of it clients wait longer, and it is hardly done sooner. On a
 * machine that has no more to give, one that wakes up late, it is much less.
 */
export const REST_SHARE = 3
const REST_SHARE_MAX = 24
/** For each millisecond that a rest ended too late, on average. */
const REST_SHARE_LATE = 6
/** For each piece that is done at once. */
const REST_MS_MAX = 100
/** An exchange waits for the network, and for a disk on either side. A page of records each is in memory. */
const AT_ONCE_MAX = 3
/** Where more of healing's time is this node's own work, pieces side by side are one long piece to a client. */
export const OWN_SHARE_MAX = 0.1
/** Clients are gone when they have not caused a rest for so long. */
const ALONE_MS = 1000
/** Timers of an idle machine are late by as much. */
const TIMER_MS = 1

/**
 * Healing gives way: where clients asked for anything since the last rest, they get three times as long to themselves as healing has had, or more
 * where the machine is busy. Where nobody asks, it goes on at once.
 */
export class RepairThrottle {
  readonly #clock: Clock
  readonly #replica: Pick<Replica, 'served'>
  readonly #shareMax: number
  readonly #ownShareMax: number
  #served = 0
  #since = 0
  /** How much longer than wanted rests have taken lately: others had the processor. Milliseconds. */
  #lateMs = 0
  /** Own work since the last rest, and which part of the time between rests it has been lately. */
  #ownMs = 0
  #ownShare = 0
  #restedAt = -Infinity
  #granted = AT_ONCE_MAX
  /** One for all that is under way. */
  #rest: Promise<void> | null = null

  constructor(
    { clock, replica }: { readonly clock: Clock; readonly replica: Pick<Replica, 'served'> },
    { shareMax = REST_SHARE_MAX, ownShareMax = OWN_SHARE_MAX }: { shareMax?: number; ownShareMax?: number } = {},
  ) {
    this.#clock = clock
    this.#replica = replica
    this.#shareMax = shareMax
    this.#ownShareMax = ownShareMax
    this.begin()
  }

  /** After a time without healing. */
  begin(): void {
    this.#served = this.#replica.served
    this.#since = this.#clock.monotonic()
    this.#ownMs = 0
  }

  /** So long a piece waited for neither peer nor disk; the turns that others had meanwhile count with it. */
  noteWork(ms: number): void {
    this.#ownMs += ms
  }

  /** How many pieces may be under way: beside clients only one, unless they are nearly all waiting. */
  get atOnce(): number {
    const isAlone = this.#replica.served === this.#served && this.#clock.monotonic() - this.#restedAt > ALONE_MS
    return isAlone || this.#ownShare < this.#ownShareMax ? AT_ONCE_MAX : 1
  }

  /** `atOnce`, for whoever begins that many now: they share each rest, so it may be as many times longer. */
  grant(): number {
    return (this.#granted = this.atOnce)
  }

  /** Between two pieces. State may have changed behind it. */
  next(signal?: AbortSignal): Promise<void> {
    if (this.#rest === null && this.#replica.served === this.#served) return Promise.resolve()
    return (this.#rest ??= this.#take(signal).finally(() => {
      this.#rest = null
    }))
  }

  async #take(signal?: AbortSignal): Promise<void> {
    const from = this.#clock.monotonic()
    const share = Math.min(this.#shareMax, REST_SHARE + REST_SHARE_LATE * this.#lateMs)
    const tookMs = from - this.#since
    const wantedMs = Math.min(REST_MS_MAX * this.#granted, share * tookMs)
    if (tookMs > 0) this.#ownShare += (Math.min(1, this.#ownMs / tookMs) - this.#ownShare) / 8
    this.#restedAt = from
    await sleep(this.#clock, wantedMs, signal)
    this.begin()
    this.#lateMs += (Math.max(0, this.#since - from - wantedMs - TIMER_MS) - this.#lateMs) / 8
  }
}
