// Watches keys. All watchers of a key share one subscription, and one read after each change notification.
//
// Invariants: one read at a time runs for a key, so its results are passed on in order. A watcher gets only the results
// of reads that began after it was added.

import type { GetOptions, GetOutcome } from '../../dynamo/coordinator/operations.ts'
import { idOf } from '../../core/ring/partition.ts'
import type { Clock, Timer } from '../../support/ports/clock.ts'
import type { Subject } from './model/messages.ts'
import type { Subscriptions } from './subscriptions.ts'

export interface WatchesDeps {
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly subscriptions: Subscriptions
  readonly get: (options: GetOptions) => Promise<GetOutcome>
  readonly budgetMs: number
}

export type WatchListener = (outcome: GetOutcome) => void

interface Watcher {
  readonly listener: WatchListener
}

interface Watched extends Subject {
  readonly watchers: Set<Watcher>
  /** The watchers that began after the latest read did. */
  newcomers: Set<Watcher>
  /** The ETag that the last completed read found, or the type of any other outcome. */
  last: string | null
  readonly unsubscribe: () => void
  state: 'idle' | 'queued' | 'reading' | 'outdated'
  /** Triggers a read at the value's expiry, or after a failed read. */
  timer: Timer | null
}

/** Limits concurrent reads, because a reconnect makes all keys due at once. */
const READS_MAX = 128
const RETRY_MS = 500
/** The bounds of the delay until an expiring value is read again. The upper one allows for steps of the wall clock. */
const EXPIRY_MS = { min: 5, max: 60_000 }

export class Watches {
  readonly #deps: WatchesDeps
  readonly #watched = new Map<string, Watched>()
  readonly #queue = new Set<Watched>()
  #reads = 0

  constructor(deps: WatchesDeps) {
    this.#deps = deps
    deps.signal.addEventListener('abort', () => this.#watched.forEach(({ timer }) => timer?.cancel()))
  }

  /** See `NodeApi.watch`. */
  watch({ bucket, key }: Subject, listener: WatchListener): () => void {
    const id = idOf({ bucket, key })
    const watched: Watched = this.#watched.get(id) ?? {
      bucket,
      key,
      watchers: new Set(),
      newcomers: new Set(),
      last: null,
      state: 'idle',
      timer: null,
      unsubscribe: this.#deps.subscriptions.subscribe({ bucket, key }, () => this.#schedule(watched)),
    }
    const watcher = { listener }
    this.#watched.set(id, watched)
    watched.watchers.add(watcher)
    watched.newcomers.add(watcher)
    this.#schedule(watched)
    return () => {
      if (!watched.watchers.delete(watcher) || watched.watchers.size > 0) return
      this.#watched.delete(id)
      this.#queue.delete(watched)
      watched.timer?.cancel()
      watched.unsubscribe()
    }
  }

  #schedule(watched: Watched): void {
    if (watched.state === 'reading') watched.state = 'outdated'
    if (watched.state !== 'idle') return
    watched.state = 'queued'
    this.#queue.add(watched)
    this.#startReads()
  }

  #startReads(): void {
    for (const watched of this.#queue) {
      if (this.#reads >= READS_MAX || this.#deps.signal.aborted) return
      this.#queue.delete(watched)
      void this.#read(watched)
    }
  }

  async #read(watched: Watched): Promise<void> {
    const { clock, signal, get, budgetMs } = this.#deps
    const { bucket, key, watchers, newcomers } = watched
    watched.newcomers = new Set()
    watched.state = 'reading'
    watched.timer?.cancel()
    this.#reads++
    // The read is not sloppy, because a fallback's hint could be older than what a watcher has seen.
    const outcome = await get({ bucket, key, timeoutMs: budgetMs, sloppy: false, isFresh: true })
    this.#reads--
    const isOutdated = (watched.state as Watched['state']) === 'outdated'
    watched.state = 'idle'
    const shown = outcome.type === 'found' ? `"${outcome.etag}"` : outcome.type
    // Each new watcher causes a read, so a read that finds no change must not visit the other watchers.
    const due = shown === watched.last ? newcomers : watchers.difference(watched.newcomers)
    watched.last = shown
    const delayMs = this.#nextReadInMs(outcome)
    if (watchers.size > 0 && !signal.aborted) {
      if (isOutdated) this.#schedule(watched)
      else if (delayMs < Infinity) watched.timer = clock.after(delayMs, () => this.#schedule(watched))
    }
    this.#startReads()
    for (const watcher of due) if (watchers.has(watcher)) watcher.listener(outcome)
  }

  #nextReadInMs(outcome: GetOutcome): number {
    if (outcome.type !== 'found') return outcome.type === 'not-found' ? Infinity : RETRY_MS
    const expiries = outcome.versions.map(({ expiresAtMs }) => expiresAtMs ?? Infinity)
    const leftMs = (outcome.changesAtMs ?? Math.min(...expiries)) - this.#deps.clock.now()
    return leftMs === Infinity ? Infinity : Math.min(EXPIRY_MS.max, Math.max(EXPIRY_MS.min, leftMs + 1))
  }
}
