// What this node keeps although its place is elsewhere now: partitions that it is no home of any more, and hints for members that are none.
// Decides what goes and in which order. Invariant: a partition whose removal has begun is taken for nobody's until it has ended, whatever
// becomes of the ring meanwhile: its clock claims writes that are gone.

import type { Directory } from '../core/membership/directory.ts'
import type { PartitionId } from '../core/ring/partition.ts'
import type { Filling } from '../replica/filling.ts'
import type { Hint } from '../storage/hint-store.ts'
import type { Storage } from '../storage/storage.ts'
import type { RepairParts } from './exchange-service.ts'
import { REST_SHARE, Rests, Turns, WORK } from './turns.ts'

export interface MovingOutParts extends RepairParts {
  readonly filling: Filling
}

const HINT_BYTES = 1 << 20

export class MovingOut {
  readonly #parts: MovingOutParts
  /** Partitions that are to go and are not gone. */
  left = 0

  constructor(parts: MovingOutParts) {
    this.#parts = parts
  }

  /** Brings what is here into accordance with the ring; nearly always it is. */
  async pass(signal: AbortSignal): Promise<void> {
    const { directory, storage, filling } = this.#parts
    const now = directory()
    if (!now) return
    const turns = new Turns(this.#parts.clock)
    for (const target of storage.hints.targets())
      if (!now.parties.includes(target)) await this.#forwardAll(target, now, turns, signal)
    // By what holds when their turn comes: until then what comes back is as good as it was.
    const isStray = (partition: PartitionId): boolean => {
      const { ring, self } = directory() ?? now
      return filling.leaving.has(partition) || !ring.isHome(partition, self)
    }
    const strays = new Set([...filling.leaving, ...storage.partitions().filter(isStray)])
    this.left = strays.size
    // Small pieces, many of them, and memory that others wait for.
    const rests = new Rests(this.#parts, { shareMax: REST_SHARE })
    for (const partition of strays) {
      if (isStray(partition)) await this.#drop(partition, turns, rests, signal)
      if (signal.aborted) return
      this.left--
    }
  }

  /** Hints for who is no member any more, or is being removed. */
  async #forwardAll(target: string, directory: Directory, turns: Turns, signal: AbortSignal): Promise<void> {
    const { storage } = this.#parts
    for (;;) {
      const page = storage.hints.next(target, HINT_BYTES)
      if (page.length === 0) return
      for (const hint of page) {
        if (!forward(storage, directory, hint)) return
        if (turns.isOver(WORK.merged)) await turns.next(signal)
        if (signal.aborted) return
      }
    }
  }

  async #drop(partition: PartitionId, turns: Turns, rests: Rests, signal: AbortSignal): Promise<void> {
    const { storage, indexes, filling } = this.#parts
    if (!filling.leaving.has(partition)) await filling.leave(partition)
    for (const { bucket, key } of storage.memtable.scan(partition, null)) {
      storage.putRecord(partition, bucket, key, null, [])
      if (turns.isOver(WORK.removed)) {
        await turns.next(signal)
        await rests.next(signal)
      }
      if (signal.aborted) return
    }
    storage.forgetClock(partition)
    indexes.forget(partition)
    filling.left(partition)
  }
}

/** True: the hint is where it belongs. `write` brings it to its home, and says whether that took it. */
export async function bringHome(
  { storage, directory }: { readonly storage: Storage; readonly directory: () => Directory },
  hint: Hint,
  write: (home: string) => Promise<boolean>,
): Promise<boolean> {
  const { partition, target } = hint
  if (!directory().ring.isHome(partition, target)) return forward(storage, directory(), hint)
  if (!(await write(target))) return false
  // Whoever takes its place may have asked it for everything before this came.
  return directory().ring.isStaying(partition, target) || forward(storage, directory(), hint)
}

/**
 * A hint whose target is no home of its key any more, or will soon be none and has taken it, is for those who are: they may lack what it
 * says. False: it is still here.
 */
function forward({ hints }: Storage, { ring, parties }: Directory, hint: Hint): boolean {
  const { partition, target } = hint
  const isTaken = ring.isHome(partition, target)
  const homes = ring
    .homes(partition)
    .filter((home) => home !== target && parties.includes(home) && (!isTaken || ring.isStaying(partition, home)))
  return hints.handOn(hint, homes)
}
