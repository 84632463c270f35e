// The client's side of a fenced write. A fence is a time on the nodes' clocks. A node gives the first attempt of a write a
// timestamp up to the fence, and a retry a later one, so a first attempt that turns up late cannot undo what followed
// the retry. `dynamo/coordinator/write/fence.ts` has the nodes' side.
//
// The nodes enforce that order. This file only decides how long a write may have to wait: a near fence allows an early
// retry, but a node refuses a first attempt that reaches it after the fence.
//
// There are no timers or I/O here, so that the simulator's clients can follow the same rules. `now` is monotonic time.

/** The least time that a first attempt has to reach its node. */
const LEAD_MS_MIN = 150
/** A large request gets more time, in case the network is slow. */
const BYTES_PER_MS = 4096
/** The half-life with which a slow round trip is forgotten. */
const HALF_LIFE_MS = 1000
/** How long the most advanced clock is followed without confirmation. It may have been set back. */
const CLOCK_MEMORY_MS = 60_000
/** How far the clocks of two nodes may differ, with room to spare. */
const SKEW_MS_MAX = 1000
/** After this many refusals, a write is sent as a retry, which no fence limits. Its key may have a future timestamp. */
const REFUSALS_MAX = 3

export interface Fence {
  /** The time on the nodes' clocks, in milliseconds since the epoch. */
  readonly atMs: number
  /** The writes of one request share an id, because no two of them have the same key. */
  readonly id: string
}

/** The fence of a request, and its times on the client's monotonic clock. */
export interface PlacedFence extends Fence {
  readonly sentAt: number
  readonly passesAt: number
  /** When the request's deadline has passed on every node whose clock is within the bound. */
  readonly lapsesAt: number
}

export function fenceText({ atMs, id }: Fence): string {
  return `${atMs}.${id}`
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
    const rememberedMs = this.#roundTripMs * 0.5 ** ((now - this.#roundTripAt) / HALF_LIFE_MS)
    this.#roundTripMs = Math.max(rememberedMs, now - sentAt)
    this.#roundTripAt = now
  }

  /** The fence for a request that leaves now. It is never later than the request's deadline. */
  place(now: number, timeoutMs: number, bytes: number): PlacedFence {
    const leadMs = Math.min(timeoutMs, Math.max(LEAD_MS_MIN, 2 * this.#roundTripMs) + bytes / BYTES_PER_MS)
    return {
      atMs: Math.floor(this.#originMs + now + leadMs),
      id: this.#newId(),
      sentAt: now,
      passesAt: now + leadMs + 1,
      lapsesAt: now + timeoutMs + SKEW_MS_MAX,
    }
  }
}

/** The attempts of one write. Each is a first attempt with a new fence, until one may have been applied. */
export class FencedWrite {
  /** The fence of the latest first attempt. It is set when that attempt is sent. */
  fence: PlacedFence | null = null
  readonly #fences: Fences
  #isInDoubt = false
  #refusals = 0
  /** When the fence passes on the node that has refused a retry. */
  #passesAt = 0

  constructor(fences: Fences) {
    this.#fences = fences
  }

  /** Whether the next attempt is a first attempt. Only such an attempt may be left behind at a silent node. */
  get isFirst(): boolean {
    return this.fence === null || (!this.#isInDoubt && this.#refusals < REFUSALS_MAX)
  }

  /** Records that an attempt was left behind, or that its outcome is unknown. */
  noteDoubt(): void {
    this.#isInDoubt = true
  }

  /** Records that a node has refused an attempt. `nodeMs` is its time, if the attempt was outside its fence. */
  noteRefusal(nodeMs: number | undefined, now: number): void {
    const { fence } = this
    if (fence !== null && nodeMs !== undefined) {
      this.#fences.setTime(nodeMs, now)
      if (this.isFirst) this.#fences.noteRoundTrip(fence.sentAt, now)
      else this.#passesAt = now + (fence.atMs - nodeMs) + 1
    }
    this.#refusals++
  }

  /** How long a retry must still wait for the fence. */
  waitMs(now: number): number {
    if (this.fence === null) return 0
    const { passesAt, lapsesAt } = this.fence
    return Math.max(0, Math.min(Math.max(passesAt, this.#passesAt), lapsesAt) - now)
  }

  /** The fence of a retry. A time that came from a wrong clock may never pass, so it is dropped once it has lapsed. */
  retryFence(now: number): Fence | null {
    const { fence } = this
    return fence === null || now < fence.lapsesAt ? fence : { atMs: 0, id: fence.id }
  }
}
