// Keeps tombstones while an older write may still be stored as a hint, for at most `holdMsMax`.
//
// In an `lww` bucket, a tombstone also wins over older writes that it has never seen. Such a write may wait as a hint
// on a fallback that is cut off, and would bring the key back if it arrived after the purge. The primary replicas'
// clocks say nothing about it. So tombstone GC asks every member for its oldest hint, and purges nothing that was
// written later. For a member that does not answer, its last answer stands.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'

export interface HintReport {
  /** For each target, the age of the member's oldest hint. */
  readonly hints: readonly { readonly node: string; readonly oldestMs: number }[]
  /** Why the member is full, or null. */
  readonly full: string | null
}

export interface HintHorizonDeps {
  readonly nowMs: () => number
  /** All members, including this node. */
  readonly members: () => readonly string[]
  readonly buckets: () => Iterable<BucketSettings>
  /** Resolves with null if the member does not answer. */
  readonly ask: (member: string) => Promise<HintReport | null>
  readonly holdMsMax: number
}

export class HintHorizon {
  readonly #deps: HintHorizonDeps
  /** For each member, a lower bound on the wall time at which its oldest undelivered hint was stored. */
  #deliveredBeforeMs: ReadonlyMap<string, number> = new Map()

  constructor(deps: HintHorizonDeps) {
    this.#deps = deps
  }

  /** Asks the members for their oldest hints, unless no bucket depends on the answers. */
  async refresh(): Promise<void> {
    const { nowMs, members, buckets, ask } = this.#deps
    if (![...buckets()].some((settings) => this.#appliesTo(settings))) return
    const askedAtMs = nowMs()
    const names = members()
    const reports = new Map(await Promise.all(names.map(async (name) => [name, await ask(name)] as const)))
    const horizonOf = (name: string): number => {
      // Ignore hints for a full member. It accepts none until it has room, and may need the purge to get that room.
      const hints = reports.get(name)?.hints.filter(({ node }) => !reports.get(node)?.full)
      if (hints === undefined) return Math.min(askedAtMs, this.#deliveredBeforeMs.get(name) ?? 0)
      return askedAtMs - Math.max(0, ...hints.map(({ oldestMs }) => oldestMs))
    }
    this.#deliveredBeforeMs = new Map(names.map((name) => [name, horizonOf(name)]))
  }

  /**
   * Returns the hint horizon: tombstones and expired versions written at or after this wall time must not be purged.
   */
  heldFromMs(settings: BucketSettings): number {
    if (!this.#appliesTo(settings)) return Infinity
    const { nowMs, members, holdMsMax } = this.#deps
    const earliest = Math.min(...members().map((name) => this.#deliveredBeforeMs.get(name) ?? 0))
    return Math.max(earliest, nowMs() - holdMsMax)
  }

  /**
   * Whether the bucket's purges must wait for hints. The setting `sloppy` is ignored, because a request can override
   * it.
   */
  #appliesTo({ conflict, eviction, n }: BucketSettings): boolean {
    const hasFallbacks = n < this.#deps.members().length
    return conflict === 'lww' && hasFallbacks && !eviction
  }
}
