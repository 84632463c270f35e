// G1 of what waits for its home: a hint leaves a stand-in only once the home knows all that it held, and one that was synced outlives the
// stand-in's crash. Compares what each host holds from tick to tick. Reads only.

import { formatDot } from '../../core/causality/dot.ts'
import { decodeKeyState } from '../../core/causality/key-state.ts'
import type { StoredHint } from '../../storage/entries.ts'
import { primaryKnows, primariesOf, storageOf } from '../holdings.ts'
import type { Host } from '../simulated-cluster.ts'
import { isMovingSince, type World } from '../world.ts'

interface Seen {
  readonly run: number
  readonly hints: ReadonlyMap<string, StoredHint>
}

/** Until whoever was away has heard of the last change. */
const STABILIZING_MS = 5000

export class HintsKept {
  readonly #world: World
  readonly #seen = new Map<string, Seen>()

  constructor(world: World) {
    this.#world = world
  }

  /** `isWhole`: nothing that was destroyed is still to be repaired. */
  tick(isWhole: boolean): void {
    // While members come and go hints go on to whoever is a home, perhaps over some who were; what is acknowledged is `copies.ts`'s to count.
    const arePrimariesFixed = !isMovingSince(this.#world, this.#world.cluster.time.now - STABILIZING_MS)
    if (!isWhole || !this.#world.disksTrusted || !arePrimariesFixed) return this.#seen.clear()
    for (const host of this.#world.cluster.hosts) {
      const storage = host.node?.components?.storage
      if (!storage) continue
      const before = this.#seen.get(host.name)
      if (storage.hints.count === 0 && !before?.hints.size) continue
      const hints = new Map([...storage.hints.all()].map((hint) => [nameOf(hint), hint]))
      this.#seen.set(host.name, { run: host.starts, hints })
      for (const [name, hint] of before?.hints ?? []) {
        const now = hints.get(name)
        if (now?.keyState === hint.keyState) continue
        const isLeft = before?.run === host.starts || this.#wasSynced(host, hint)
        if (isLeft) this.#expectKnown(host, hint, now)
      }
    }
  }

  /** In the run before this one; what was not may be gone. */
  #wasSynced(host: Host, { revision }: StoredHint): boolean {
    const departed = host.departed.at(-1)
    return !this.#world.plan.memory && departed !== undefined && revision <= departed.storage.syncedLsn
  }

  #expectKnown(host: Host, hint: StoredHint, now: StoredHint | undefined): void {
    const { cluster, history, violations } = this.#world
    const key = history.of(hint.bucket, hint.key)
    const primary = storageOf(cluster.host(hint.target))
    if (key.suspended || key.settings.durability === 'memory' || primary === undefined) return
    // No home any more, and was away while it became none: what waited for it has gone on to those that are (seed 580356).
    if (!primariesOf(cluster, key).includes(hint.target)) return
    const held = now && decodeKeyState(now.keyState).seen
    const lost = decodeKeyState(hint.keyState).versions.filter(
      ({ dot }) => !held?.has(dot) && !primaryKnows(primary, key, dot),
    )
    if (lost.length > 0)
      violations.add(
        'G1',
        `${host.name} no longer holds the hint for ${hint.target} of ${key.name}, which lacks ${lost.map(({ dot }) => formatDot(dot)).join()}`,
      )
    // G5: what was overwritten while it waited may have come to no home, and its key's past would name it for ever.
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
