// Makes an expiry permanent before a strict answer reports it (G15). Expiry is judged by clocks, and clocks can step
// back, so the first strict read that finds an expired version replaces it with a tombstone on a write quorum. Values
// that nobody reads after they expire cost nothing: tombstone GC purges them directly. Only in a bucket with a change
// feed does a node read them itself (`watch/expiry-sweeper.ts`).
//
// A tombstone would lose the removals of a counter, set or map, and the elements of a key that a sibling has renewed. So
// their versions are joined into one instead.
//
// This is the last step of a read. Its tombstone is sent by `write/quorum-write.ts`, like any write.

import { liveOf, tokenTombstonesOf, uniteTokenTombstones } from '../../../core/at-most-once/attempts.ts'
import { compareDots, formatDot, sameDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { expiryTimestampOf } from '../../../core/causality/hybrid-clock.ts'
import { greatestTimestamp, isLive, type Version } from '../../../core/causality/version.ts'
import type { KeyState } from '../../../core/causality/key-state.ts'
import { keyStateDigest } from '../../../core/causality/key-state-digest.ts'
import { expiredAmong } from '../../../core/causality/expiry.ts'
import type { ValueFormats } from '../../../core/value-formats.ts'
import { invariant, race } from '../../../errors.ts'
import { writeReceipt } from '../answers.ts'
import { atBucketW, type KeyPlan } from '../plan.ts'
import type { ReadResult } from '../read/quorum-read.ts'
import { isNotApplied } from '../write-result.ts'
import { write, type WritingDeps } from './quorum-write.ts'

export interface ExpiryRecorderDeps extends WritingDeps {
  readonly formats: ValueFormats
  /** Whether other nodes have confirmed this node's time (`cluster/clocks/clock-watch.ts`). */
  readonly isClockConfirmed: () => boolean
}

export class ExpiryRecorder {
  readonly #deps: ExpiryRecorderDeps
  /** The tombstone writes in progress. Concurrent reads that found the same state share one. */
  readonly #inFlight = new Map<string, Promise<KeyState | null>>()

  constructor(deps: ExpiryRecorderDeps) {
    this.#deps = deps
  }

  /**
   * Writes a tombstone for the expired versions of a strict read, and returns the result to report. That result is no
   * longer strict if the tombstone did not reach a quorum in time.
   */
  record(plan: KeyPlan, read: ReadResult): ReadResult | Promise<ReadResult> {
    if (read.guarantee !== 'strict') return read
    const expired = expiredAmong(read.keyState.versions, read.asOfMs)
    if (expired.length === 0) return read
    // The primaries of a strict read agree on the expiry, but this node may be the only such primary.
    if (!this.#deps.isClockConfirmed()) return { ...read, guarantee: 'eventual' }
    // A tombstone would destroy a value that lease reads may still be served, so the expiry is not final yet.
    const staleSinceMs = read.asOfMs - plan.settings.staleWhileRevalidateSeconds * 1000
    if (expired.some((version) => isLive(version, staleSinceMs)) && staleSinceMs < read.asOfMs)
      return { ...read, guarantee: 'eventual' }
    return this.#record(plan, read, expired)
  }

  async #record(plan: KeyPlan, read: ReadResult, expired: readonly Version[]): Promise<ReadResult> {
    const isShown = liveOf(read.keyState.versions, read.asOfMs).some(({ dot }) =>
      expired.some((v) => sameDot(v.dot, dot)),
    )
    invariant(!isShown, 'an expiry tombstone replaces no version that the read shows')
    const id = `${plan.name.partition} ${keyStateDigest(read.keyState)} ${expired.map(({ dot }) => formatDot(dot)).join()}`
    let writing = this.#inFlight.get(id)
    if (!writing) {
      writing = this.#writeTombstone(plan, read, expired).finally(() => this.#inFlight.delete(id))
      this.#inFlight.set(id, writing)
    }
    // Wait for half of the remaining time at most: a DELETE may still have to write.
    const { clock } = this.#deps
    const late = Promise.withResolvers<null>()
    const timer = clock.after(Math.max(0, plan.deadlineAt - clock.monotonic()) / 2, () => late.resolve(null))
    const keyState = await race([writing, late.promise])
    timer.cancel()
    return keyState ? { ...read, keyState } : { ...read, guarantee: 'eventual' }
  }

  /**
   * Returns the key's state with the tombstone in place of the expired versions, or null if the write was not strict.
   */
  async #writeTombstone(plan: KeyPlan, read: ReadResult, expired: readonly Version[]): Promise<KeyState | null> {
    const { keyState: before, asOfMs } = read
    const { hasRemovals, joinedAfterExpiry } = this.#deps.formats
    const needsJoin = expired.some(hasRemovals) || before.versions.some((version) => isLive(version, asOfMs))
    const joined = needsJoin ? joinedAfterExpiry(before.versions, plan.settings.conflict, asOfMs) : null
    const replaced = joined ? before.versions : expired
    const version: Version = {
      dot: this.#deps.dotAllocator.next(plan.name.partition),
      timestamp: expiryTimestampOf(greatestTimestamp(replaced)),
      expiresAtMs: null,
      token: null,
      content: null,
      ...joined,
    }
    const kept = before.versions.filter((other) => !replaced.includes(other))
    const keyState: KeyState = {
      versions: [...kept, version].sort((a, b) => compareDots(a.dot, b.dot)),
      seen: before.seen.union(DotSet.of(version.dot)),
      tokenTombstones: uniteTokenTombstones(before.tokenTombstones, tokenTombstonesOf(expired, true)),
    }
    // Sent as a repair, because the limits on client writes must not make a read fail.
    const started = { plan: atBucketW(plan), explanation: null }
    const { result, effectivePlan } = await write(this.#deps, started, {
      version,
      keyState,
      intent: 'repair',
    })
    if (isNotApplied(result)) this.#deps.dotAllocator.abandon(plan.name.partition, version.dot)
    return writeReceipt(effectivePlan, result).guarantee === 'strict' ? keyState : null
  }
}
