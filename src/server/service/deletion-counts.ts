// Finds the large deletions that no single request shows. A client may delete its keys one by one, in a transaction or
// a script, or in batches that it spreads over the members. So the service counts every deleted key, for each token and
// bucket, and a count that is large is reported as soon as the deletions pause. Deletions that never pause are reported
// once in each window.
//
// Invariant: once a count has been large, each of its keys is reported, here or in the line of its own request.

/** A deletion of this many keys is large. */
export const MANY_KEYS = 100
/** A member of a large cluster reports a smaller share only once in each window, or ordinary deletes would fill its log. */
const SHARE_KEYS_MIN = 10
/** Deletions have paused if there was none between two checks. */
const CHECK_INTERVAL_MS = 100
/** A count ends after this long without a deletion. It is also the longest that a large count stays unreported. */
export const DELETION_WINDOW_MS = 10_000

export interface Deleter {
  readonly tokenName: string | null
  readonly bucket: string
  /** The client's network address. */
  readonly client: string | undefined
}

/** `client` is the address that has deleted the most. */
export interface DeletionReport extends Deleter {
  readonly deleted: number
  /** The number of addresses, if there are several. */
  readonly clients: number | undefined
}

export interface DeletionCountsDeps {
  readonly monotonic: () => number
  readonly setTimer: (run: () => void, ms: number) => void
  readonly report: (report: DeletionReport) => void
}

interface Count extends Omit<Deleter, 'client'> {
  /** The keys that are not reported yet, by the client's address. */
  readonly unreported: Map<string | undefined, number>
  /** The size of the cluster when the count began. */
  readonly members: number
  /** Whether a key was deleted since the last check. */
  isActive: boolean
  activeAtMs: number
  /** When the count began, or was last reported. */
  reportedAtMs: number
  hasBeenLarge: boolean
}

export class DeletionCounts {
  readonly #deps: DeletionCountsDeps
  readonly #counts = new Map<string, Count>()
  #isScheduled = false
  #isClosed = false

  constructor(deps: DeletionCountsDeps) {
    this.#deps = deps
  }

  /** `membersOf` returns the number of members over which a client may spread its deletes. */
  add({ tokenName, bucket, client }: Deleter, keys: number, membersOf: () => number): void {
    const name = nameOf(tokenName, bucket)
    let count = this.#counts.get(name)
    if (count === undefined) {
      const nowMs = this.#deps.monotonic()
      const state = { isActive: true, activeAtMs: nowMs, reportedAtMs: nowMs, hasBeenLarge: false }
      count = { tokenName, bucket, unreported: new Map(), members: membersOf(), ...state }
      this.#counts.set(name, count)
    }
    count.unreported.set(client, (count.unreported.get(client) ?? 0) + keys)
    count.isActive = true
    if (this.#isClosed) this.#check()
    else this.#schedule()
  }

  /** Takes out keys that the line of their own request reports. */
  subtract({ tokenName, bucket, client }: Deleter, keys: number): void {
    const count = this.#counts.get(nameOf(tokenName, bucket))
    if (count === undefined) return
    const left = (count.unreported.get(client) ?? 0) - keys
    if (left > 0) count.unreported.set(client, left)
    else count.unreported.delete(client)
    count.hasBeenLarge ||= keys >= MANY_KEYS
  }

  /** Reports without waiting from now on, because the process is about to end. */
  close(): void {
    this.#isClosed = true
    this.#check()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#deps.setTimer(() => {
      this.#isScheduled = false
      this.#check()
      if (this.#counts.size > 0) this.#schedule()
    }, CHECK_INTERVAL_MS)
  }

  #check(): void {
    const nowMs = this.#deps.monotonic()
    for (const [name, count] of this.#counts) {
      if (count.isActive) count.activeAtMs = nowMs
      const hasEnded = nowMs - count.activeAtMs >= DELETION_WINDOW_MS
      const isDue = !count.isActive || this.#isClosed || nowMs - count.reportedAtMs >= DELETION_WINDOW_MS
      count.isActive = false
      if (isDue) this.#reportIfLarge(count, hasEnded || this.#isClosed, nowMs)
      if (hasEnded) this.#counts.delete(name)
    }
  }

  #reportIfLarge(count: Count, isLast: boolean, nowMs: number): void {
    const { tokenName, bucket, unreported, members } = count
    const deleted = unreported.values().reduce((sum, keys) => sum + keys, 0)
    const isRest = isLast && count.hasBeenLarge && deleted > 0
    const mayWait = deleted < SHARE_KEYS_MIN && !isLast && nowMs - count.reportedAtMs < DELETION_WINDOW_MS
    const isLarge = deleted * members >= MANY_KEYS
    if (!isRest && (!isLarge || mayWait)) return
    const [client] = unreported.entries().reduce((most, one) => (one[1] > most[1] ? one : most))
    const clients = unreported.size > 1 ? unreported.size : undefined
    this.#deps.report({ tokenName, bucket, client, clients, deleted })
    unreported.clear()
    count.reportedAtMs = nowMs
    count.hasBeenLarge = true
  }
}

function nameOf(tokenName: string | null, bucket: string): string {
  return `${bucket.length}:${bucket}${tokenName ?? ''}`
}
