// The client's side of a fenced write. A fence is an interval on the nodes' clocks, within which an attempt gets its
// timestamp. The fence of a retry begins where that of the attempt before it ends, so an attempt that turns up late cannot
// undo what followed its retry. `dynamo/coordinator/at-most-once/fence.ts` has the nodes' side.
//
// The nodes enforce that order. This file only decides how long a write may have to wait: a fence that ends soon allows
// an early retry, but a node refuses an attempt that reaches it after the end.
//
// There are no timers or I/O here, so that the simulator's clients can follow the same rules. `now` is monotonic time.

import type { Failure } from '../operations.ts'

/** The time that an attempt has to reach its node, besides its expected delay. */
const LEAD_MS_MIN = 150
/** The share of a call's timeout that a fence may take, and the same for a request that needs more than that to arrive. */
const CALL_SHARE = 0.5
const SLOW_CALL_SHARE = 0.9
/** The half-life with which a slow round trip is forgotten. */
const HALF_LIFE_MS = 1000
/** How long the most advanced clock is followed without confirmation. It may have been set back. */
const CLOCK_MEMORY_MS = 60_000
/** How far the clocks of two nodes may differ, with room to spare. */
const SKEW_MS_MAX = 1000
/** After this many refusals, the fence of a write has no end. */
const REFUSALS_MAX = 3
/** The start of a fence that delays nothing, but still marks its attempt as a retry. */
const LONG_AGO_MS = 1
const NEVER_MS = 999_999_999_999_999

/** As in `core/at-most-once/fence.ts`. */
export interface Fence {
  readonly afterMs: number
  readonly untilMs: number
  readonly id: string
}

/** The fence for the first attempts in a request. They can share an id, because no two of them have the same key. */
export interface PlacedFence extends Fence {
  /** This and the following times are on the client's monotonic clock. */
  readonly sentAt: number
  readonly endsAt: number
  /** When the request's deadline has passed on every node whose clock is within the bound. */
  readonly lapsesAt: number
}

/** An attempt that reached its node after the end of its fence, when the node's clock showed `nodeMs`. */
export interface LateAttempt {
  readonly nodeMs: number
  readonly sentAt: number
}

export function fenceText({ afterMs, untilMs, id }: Fence): string {
  return `${afterMs}.${untilMs}.${id}`
}

/** Places the fences of one client. It takes the time from the nodes, so the client's own wall clock does not matter. */
export class Fences {
  readonly #newId: () => string
  /** The time of the most advanced node at zero on the monotonic clock. Timestamps follow that node. */
  #originMs = 0
  #originAt = -Infinity
  /** The longest recent round trip of a write, as of `#roundTripAt`. */
  #roundTripMs = 0
  #roundTripAt = 0

  /** `newId` returns 16 random hex digits. */
  constructor(newId: () => string) {
    this.#newId = newId
  }

  /** Records a time that a node has just reported. */
  setTime(nodeMs: number, now: number): void {
    const originMs = nodeMs - now
    if (originMs < this.#originMs && now - this.#originAt < CLOCK_MEMORY_MS) return
    this.#originMs = originMs
    this.#originAt = now
  }

  /** Fences move out as the nodes' queues grow, so that refusals do not add to an overload. */
  noteRoundTrip(sentAt: number, now: number): void {
    this.#roundTripMs = Math.max(now - sentAt, this.#longestRoundTripMs(now))
    this.#roundTripAt = now
  }

  #longestRoundTripMs(now: number): number {
    return this.#roundTripMs * 0.5 ** ((now - this.#roundTripAt) / HALF_LIFE_MS)
  }

  /**
   * The fence for a request that leaves now, and may need `delayMs` for the network and the node's queue (`routing/backlog.ts`).
   * It ends within the request's timeout, and well before the call's, because a retry waits for it and then needs time.
   */
  place(now: number, delayMs: number, timeoutMs: number, callTimeoutMs: number): PlacedFence {
    const neededMs = Math.max(LEAD_MS_MIN + delayMs, 2 * this.#longestRoundTripMs(now))
    const share = delayMs > CALL_SHARE * callTimeoutMs ? SLOW_CALL_SHARE : CALL_SHARE
    const leadMs = Math.min(neededMs, timeoutMs, share * callTimeoutMs)
    return {
      afterMs: 0,
      untilMs: Math.floor(this.#originMs + now + leadMs),
      id: this.#newId(),
      sentAt: now,
      endsAt: now + leadMs + 1,
      lapsesAt: now + timeoutMs + SKEW_MS_MAX,
    }
  }
}

/** The attempts of one write. Each counts as a first attempt until one may have been applied. */
export class FencedWrite {
  /** The fence of the latest attempt. */
  #sent: PlacedFence | null = null
  /** The fence that a retry must follow: the one that ends last among the attempts in doubt, with the write's id. */
  #doubted: PlacedFence | null = null
  #refusals = 0
  /** Whether the key has a timestamp in the future. Only a fence without an end lets the write follow that. */
  #isKeyAhead = false

  /** Whether the fence of the next attempt has an end. Only such an attempt may be left behind at a silent node. */
  get isBounded(): boolean {
    return !this.#isKeyAhead && this.#refusals < REFUSALS_MAX
  }

  /** Returns the fence of an attempt that leaves in the request for which `placed` was made. */
  begin(placed: PlacedFence): Fence {
    const doubted = this.#doubted
    this.#sent = placed
    if (doubted === null && this.isBounded) return placed
    // A time that came from a wrong clock may never pass, so it is dropped once it has lapsed.
    const afterMs = doubted !== null && placed.sentAt < doubted.lapsesAt ? doubted.untilMs : LONG_AGO_MS
    return { afterMs, untilMs: this.isBounded ? placed.untilMs : NEVER_MS, id: doubted?.id ?? placed.id }
  }

  /** Records that the latest attempt was left behind, or that its outcome is unknown. */
  noteDoubt(fence: PlacedFence | null = this.#sent): void {
    if (fence === null || fence.untilMs <= (this.#doubted?.untilMs ?? -Infinity)) return
    this.#doubted = { ...fence, id: this.#doubted?.id ?? fence.id }
  }

  /** Records a failure of the latest attempt. Returns the attempt if it was late, so that later fences can allow more. */
  onFailure({ code, outcome, problem: { nowMs: nodeMs, keyAhead } = {} }: Failure, now: number): LateAttempt | null {
    const sent = this.#sent
    const doubted = this.#doubted
    if (code === 'hedge-refused') this.#refusals++
    if (sent === null || code !== 'outside-fence' || typeof nodeMs !== 'number') {
      if (outcome === 'unknown') this.noteDoubt()
      return null
    }

    // An early attempt: on this node's clock, the fence before it has not ended yet. The next one waits for that.
    const isEarly = doubted !== null && nodeMs <= doubted.untilMs && now < doubted.lapsesAt
    if (isEarly && keyAhead !== true && outcome === 'not-applied') {
      this.#doubted = { ...doubted, endsAt: now + (doubted.untilMs - nodeMs) + 1 }
      return null
    }

    // The attempt was stored, but has lost to a greater timestamp. Its retry need not wait for the rest of its fence.
    if (outcome === 'unknown') this.noteDoubt({ ...sent, untilMs: Math.min(sent.untilMs, nodeMs), endsAt: now })
    this.#isKeyAhead ||= keyAhead === true
    if (this.#isKeyAhead) return null
    this.#refusals++
    return { nodeMs, sentAt: sent.sentAt }
  }

  /** How long the next attempt must wait for the end of an earlier fence. */
  waitMs(now: number): number {
    const doubted = this.#doubted
    return doubted === null ? 0 : Math.max(0, Math.min(doubted.endsAt, doubted.lapsesAt) - now)
  }

  /** How long the latest attempt may still be awaited at a silent node without delaying its retry. */
  graceMs(now: number): number {
    return Math.max(0, (this.#sent?.endsAt ?? now) - now)
  }
}
