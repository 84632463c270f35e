// Frees the memory of hinted values that expired or were deleted while their target is down. An expired version becomes
// an expiry marker. A DELETE usually merges into the same hint, but not if another node holds the DELETE's hint. So
// each hint is also merged with a primary replica's record, and replaced if the result is smaller.
//
// Invariant: a hint loses a live version only to one that supersedes it, as in any merge.

import { isExpiryMarker } from '../../core/causality/expiry-marker.ts'
import type { ConflictMode } from '../../core/causality/merge-policy.ts'
import { decodeKeyState, type KeyState, mergeKeyStates } from '../../core/causality/key-state.ts'
import { keyStateDigest, NOTHING_DIGEST } from '../../core/causality/key-state-digest.ts'
import { keyStateOf } from '../../core/causality/record.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import { contentBytesOf, withExpiryMarkers } from '../../core/causality/expiry.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import type { StoredHint } from '../storage/format/entries.ts'
import type { SyncServiceDeps } from './sync-service.ts'
import { TimeSlicer, WORK } from './throttle.ts'

export interface HintTrimmingDeps extends SyncServiceDeps {
  readonly reachable: (member: string) => boolean
  /** Versions that expired before this time may become expiry markers. It is −Infinity while none may. */
  readonly markBeforeMs: () => number
  /**
   * Reads the hinted key's state from a complete primary. Resolves with null if the primary has no state, if its state
   * has this digest, or if it does not answer.
   */
  readonly read: (member: string, hint: StoredHint, digest: string) => Promise<KeyState | null>
}

/** Cached facts about one revision of a hint, so that a pass need not decode it again. */
interface HintFacts {
  /** The earliest expiry of a version that is not an expiry marker yet. */
  expiresAtMs: number
  /** The last cycle in which this hint was compared with a primary. */
  cycle: number
  /** The digest of the key state that the hint was last compared with. The primary need not send that state again. */
  digest: string
  /**
   * The earliest expiry in that key state. `digest` is reset after it, because an expiry marker shrinks the state
   * without changing its digest.
   */
  digestUntilMs: number
}

/** The smallest hint worth trimming. In a smaller one, an expiry marker or tombstone would save almost nothing. */
const HINT_BYTES_MIN = 128
/** One pass makes at most this many comparisons, of hints of about this total size. The next one continues. */
const COMPARISONS = { countMax: 8192, bytesMax: 64 << 20, atOnce: 16 }

export class HintTrimming {
  readonly #deps: HintTrimmingDeps
  readonly #known = new WeakMap<StoredHint, HintFacts>()
  #cycle = 1

  constructor(deps: HintTrimmingDeps) {
    this.#deps = deps
  }

  async pass(signal: AbortSignal): Promise<void> {
    const { storage, clock, reachable, markBeforeMs } = this.#deps
    if (storage.hints.targets().every(reachable)) return
    const slicer = new TimeSlicer(clock)
    const comparing: Promise<void>[] = []
    const left = { count: COMPARISONS.countMax, bytes: COMPARISONS.bytesMax }
    const beforeMs = markBeforeMs()
    for (const hint of storage.hints.all()) {
      if (slicer.isOver(WORK.record)) await slicer.next(signal)
      if (comparing.length === COMPARISONS.atOnce) await Promise.all(comparing.splice(0))
      const view = this.#deps.clusterView()
      if (signal.aborted || view === null) break
      if (hint.keyState.length < HINT_BYTES_MIN || reachable(hint.target)) continue
      const { settings, version } = view.settingsOf(hint.bucket)
      if (version === NOT_FINALIZED) continue
      const known = this.#known.get(hint) ?? { expiresAtMs: 0, cycle: 0, digest: NOTHING_DIGEST, digestUntilMs: 0 }
      this.#known.set(hint, known)
      const purgeBeforeMs = beforeMs - settings.staleWhileRevalidateSeconds * 1000
      if (known.expiresAtMs < purgeBeforeMs) {
        const isReplaced = this.#mark(hint, known, settings.conflict, purgeBeforeMs)
        if (isReplaced) continue
      }

      const isAllowanceSpent = left.count <= 0 || left.bytes <= 0
      if (known.cycle === this.#cycle || isAllowanceSpent) continue
      known.cycle = this.#cycle
      if (known.digestUntilMs < purgeBeforeMs) known.digest = NOTHING_DIGEST
      left.count--
      left.bytes -= hint.keyState.length
      comparing.push(this.#compare(hint, known, view))
    }
    await Promise.all(comparing)
    if (left.count > 0 && left.bytes > 0) this.#cycle++
  }

  /** Replaces the hint's expired versions with expiry markers. Returns whether the hint changed. */
  #mark(hint: StoredHint, known: HintFacts, mode: ConflictMode, beforeMs: number): boolean {
    const held = decodeKeyState(hint.keyState)
    const versions = withExpiryMarkers(this.#deps.replica.formats, held.versions, mode, beforeMs)
    if (versions !== held.versions) return this.#deps.storage.hints.replace(hint, { ...held, versions })
    const expiries = versions.map(({ expiresAtMs }) => expiresAtMs ?? Infinity)
    known.expiresAtMs = Math.min(...expiries.filter((atMs) => atMs >= beforeMs))
    return false
  }

  async #compare(hint: StoredHint, known: HintFacts, view: ClusterView): Promise<void> {
    const theirs = await this.#stateAtPrimary(hint, known.digest, view)
    if (theirs === null) return
    const values = theirs.versions.filter((version) => !isExpiryMarker(version))
    known.digest = keyStateDigest(theirs)
    known.digestUntilMs = Math.min(...values.map(({ expiresAtMs }) => expiresAtMs ?? Infinity))
    // A live touch must not enter a hint, since it could revive its value later. Its expiry marker is harmless.
    if (values.some(({ touch }) => touch !== undefined)) return
    const held = decodeKeyState(hint.keyState)
    const merged = mergeKeyStates(held, theirs, hint.conflict)
    if (sizeOf(merged) < sizeOf(held) && !merged.versions.some(isReferenced))
      this.#deps.storage.hints.replace(hint, merged)
  }

  async #stateAtPrimary(hint: StoredHint, digest: string, view: ClusterView): Promise<KeyState | null> {
    const { storage, replica, reachable, read } = this.#deps
    const { partition, bucket, key } = hint
    const primaries = view.ring.primaries(partition)
    if (primaries.includes(view.self) && !replica.isBootstrapping(partition)) {
      const entry = storage.memtable.get(partition, bucket, key)
      return entry ? keyStateOf(decodeRecord(entry.bytes), storage.clockOf(partition)) : null
    }
    // The read would count as a use for eviction. The first fallbacks skip it, because they receive the DELETEs anyway.
    const { eviction, sloppy } = view.settingsOf(bucket).settings
    if (eviction && sloppy) {
      const primariesDown = primaries.filter((member) => !reachable(member)).length
      const firstFallbacks = view.ring.fallbacks(partition).filter(reachable).slice(0, primariesDown)
      if (firstFallbacks.includes(view.self)) return null
    }
    const primary = primaries.find((member) => member !== view.self && reachable(member))
    return primary === undefined ? null : await read(primary, hint, digest)
  }
}

function sizeOf({ versions }: KeyState): number {
  return versions.reduce((sum, version) => sum + contentBytesOf(version), 0)
}
