// Checks G4 without waiting for a read: no primary purges a tombstone or an expired version while another primary has
// not received it and may still serve the value that it superseded.
//
// In an `lww` bucket without eviction, a tombstone must also defeat older writes that still wait as hints. It stays for
// up to an hour, until every member is reachable and has delivered the hints that it stored before the DELETE. Hints
// for a full member do not hold it up. A strict write that is concurrent with the DELETE may arrive after the purge. It
// then wins, even if its timestamp is the earlier one.

import { type Dot, formatDot } from '../../../core/causality/dot.ts'
import { primaryKnows, readersOf, recordAt, storageOf } from '../../evidence/holdings.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { ObservedWrite } from '../../evidence/observed-operation.ts'
import type { World } from '../../world.ts'
import { describe } from '../inclusion.ts'
import { lossOf } from '../excuses.ts'

interface Watched {
  readonly key: KeyHistory
  readonly write: WriteRecord
  readonly dot: Dot
}

export class PurgeChecker {
  readonly #world: World
  /** Tombstones and writes with a TTL that some primary may not have received yet. */
  #watched: Watched[] = []

  constructor(world: World) {
    this.#world = world
  }

  note({ key, write, outcome }: ObservedWrite): void {
    // Skip idempotent writes: a duplicate attempt that meets its token tombstone is dropped at once, before other
    // primaries see it.
    if (!write || write.hasToken || !outcome.version) return
    // Eviction needs no proof from other primaries, because it leaves a mark.
    if (key.settings.eviction) return
    if (write.kind !== 'delete' && write.ttlMs === null) return
    if (this.#world.violations.judges('G4 purges', lossOf(this.#world)))
      this.#watched.push({ key, write, dot: outcome.version })
  }

  /** `isWhole` is true if no destroyed copy is awaiting repair. */
  tick(isWhole: boolean): void {
    if (!isWhole || !this.#world.disksTrusted) return
    this.#watched = this.#watched.filter((watched) => this.#isOpen(watched))
  }

  /** Checks one write. Returns false once it no longer needs to be watched. */
  #isOpen({ key, write, dot }: Watched): boolean {
    const { cluster, violations } = this.#world
    // A primary that is still being streamed the partition serves no reads from it.
    const primaries = readersOf(cluster, key).map((name) => ({ name, storage: storageOf(cluster.host(name)) }))
    const unaware = primaries.find(({ storage }) => !storage || !primaryKnows(storage, key, dot))
    if (!unaware) return primaries.length === 0
    if (key.suspended) return true
    for (const { name, storage } of primaries) {
      if (!storage || storage !== cluster.host(name).node?.components?.storage) continue
      const clock = storage.clockOf(key.partition)
      if (!clock.has(dot)) continue
      const record = recordAt(storage, key)
      if (record?.versions.some((version) => key.writeOf(version) === write)) continue
      // A primary that received only the touch of a write has that write's dot in the record, and not in its clock.
      if (followersOf(key, write, dot).some((follower) => primaryKnows(storage, key, follower))) continue
      violations.add(
        'G4',
        `${name} has purged ${describe(write)} of ${key.name}, which ${unaware.name} has not received`,
      )
      return false
    }
    return true
  }
}

/** The versions that supersede the attempt `dot` of `write`, or win over it in an `lww` bucket. */
function followersOf(key: KeyHistory, write: WriteRecord, dot: Dot): Dot[] {
  const own = key.conflict === 'lww' ? (write.attempts.get(formatDot(dot))?.timestamp ?? 0) : Infinity
  const attempts = key.writes.flatMap((other) => (other === write ? [] : [...other.attempts.values()]))
  return [...attempts, ...key.expiryTombstones.values()]
    .filter(({ seen, timestamp }) => write.names(seen, dot) || timestamp >= own)
    .map((attempt) => attempt.dot)
}
