// Checks G1 for hints: a node drops a hint only after the target primary has received everything in it, and a synced
// hint survives a crash. The checker compares each host's hints from one tick to the next.

import { formatDot } from '../../../core/causality/dot.ts'
import { decodeKeyState } from '../../../core/causality/key-state.ts'
import type { StoredHint } from '../../../dynamo/storage/format/entries.ts'
import { primaryKnows, primariesOf, storageOf } from '../../evidence/holdings.ts'
import type { Host } from '../../simulated-cluster.ts'
import { isMovingSince, type World } from '../../world.ts'
import { isRecycled } from '../buckets/bucket-deletion.ts'
import { lossOf } from '../excuses.ts'

interface Seen {
  readonly run: number
  readonly hints: ReadonlyMap<string, StoredHint>
}

/** The time allowed for a node that was unreachable to learn of the last membership change. */
const STABILIZING_MS = 5000

export class HintsKept {
  readonly #world: World
  readonly #seen = new Map<string, Seen>()

  constructor(world: World) {
    this.#world = world
  }

  /** `isWhole` is true if no destroyed copy is awaiting repair. */
  tick(isWhole: boolean): void {
    // During a membership change, hints are forwarded to the current primaries, possibly through former ones. Only
    // `copies.ts` checks acknowledged writes then.
    const arePrimariesFixed = !isMovingSince(this.#world, this.#world.cluster.time.now - STABILIZING_MS)
    if (!isWhole || !this.#world.disksTrusted || !arePrimariesFixed) return this.#seen.clear()
    for (const host of this.#world.cluster.hosts) {
      const storage = host.node?.components?.storage
      if (!storage) continue
      const before = this.#seen.get(host.name)
      if (storage.hints.count === 0 && !before?.hints.size) continue
      const watched = [...storage.hints.all()].filter(({ bucket }) => !isRecycled(bucket))
      const hints = new Map(watched.map((hint) => [nameOf(hint), hint]))
      this.#seen.set(host.name, { run: host.starts, hints })
      for (const [name, hint] of before?.hints ?? []) {
        const now = hints.get(name)
        if (now?.keyState === hint.keyState) continue
        const isLeft = before?.run === host.starts || this.#wasSynced(host, hint)
        if (isLeft) this.#expectKnown(host, hint, now)
      }
    }
  }

  /** Whether the hint was synced in the host's previous run. An unsynced hint may be lost. */
  #wasSynced(host: Host, { revision }: StoredHint): boolean {
    const departed = host.departed.at(-1)
    return !this.#world.plan.memory && departed !== undefined && revision <= departed.storage.syncedLsn
  }

  #expectKnown(host: Host, hint: StoredHint, now: StoredHint | undefined): void {
    const { cluster, history, violations } = this.#world
    const key = history.of(hint.bucket, hint.key)
    const primary = storageOf(cluster.host(hint.target))
    if (primary === undefined || !violations.judges('G1 hints', lossOf(this.#world, key))) return
    // The target stopped being a primary while it was unreachable, so its hints were forwarded to the current
    // primaries.
    if (!primariesOf(cluster, key).includes(hint.target)) return
    const held = now && decodeKeyState(now.keyState).seen
    // If a later write replaced this version in the hint and was then evicted, only the eviction mark proves that it
    // arrived. The mark applies only if the replica does not hold the key.
    const replica = cluster.host(hint.target).node?.components?.replica
    const evictedUpTo = replica?.evictor.of(hint.bucket) ? replica.latestTimestamp(key) : 0
    const lost = decodeKeyState(hint.keyState).versions.filter(
      ({ dot, timestamp }) => !held?.has(dot) && !primaryKnows(primary, key, dot) && timestamp > evictedUpTo,
    )
    if (lost.length > 0)
      violations.add(
        'G1',
        `${host.name} no longer holds the hint for ${hint.target} of ${key.name}, which lacks ${lost.map(({ dot }) => formatDot(dot)).join()}`,
      )
    // G5: a version that was overwritten inside the hint may never have reached a primary. Unless the primary's clock
    // includes its dot, the key's causal past would keep that dot forever.
    const unreported = hint.mergedAway.subtract(primary.clockOf(key.partition))
    if (now === undefined && !unreported.isEmpty)
      violations.add(
        'G5',
        `${hint.target} got ${host.name}'s hint of ${key.name}, and does not count ${unreported} as received`,
      )
  }
}

function nameOf({ target, bucket, key }: StoredHint): string {
  return JSON.stringify([target, bucket, key])
}
