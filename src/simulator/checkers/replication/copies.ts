// Checks G1 continuously, from a write's acknowledgement to the end of the run:
// - A write acknowledged at W stays on at least W hosts, except while copies that a fault destroyed are being repaired.
// - A primary whose partition clock includes a write holds that write or one that superseded it.
//
// A check only at the end would miss these losses, because repair soon hides them.

import { type Dot, formatDot } from '../../../core/causality/dot.ts'
import { DotSet } from '../../../core/causality/dot-set.ts'
import { REPLICAS_MAX } from '../../../core/ring/partition.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { hintHolds, primaryKnows, primariesOf, recordAt, ringsOf, storageOf } from '../../evidence/holdings.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { ObservedWrite } from '../../evidence/observed-operation.ts'
import type { Host, SimulatedCluster } from '../../simulated-cluster.ts'
import type { World } from '../../world.ts'
import { expirySlackMs } from '../causality/expiry.ts'
import { describe, judge } from '../inclusion.ts'
import { evictionOf, lossOf } from '../excuses.ts'

interface Watched {
  readonly key: KeyHistory
  readonly write: WriteRecord
  readonly dot: Dot
  /**
   * W, capped at the lowest member count since the write: a leaving node may hand off to nodes that already have a
   * copy.
   */
  required: number
  /**
   * For each primary, the run in which it was seen to hold the write. Within one run, only an injected fault can remove
   * it.
   */
  readonly heldIn: Map<string, number>
  /**
   * The value of `#changes` when all primaries were seen to hold the write. The write is skipped until a host starts or
   * stops.
   */
  stableIn: number
  isLost: boolean
}

export class Copies {
  readonly #world: World
  readonly #watched: Watched[] = []
  /** The current run of every host, and how often that list has changed. */
  #runs = ''
  #changes = 0

  constructor(world: World) {
    this.#world = world
  }

  note(observed: ObservedWrite): void {
    const { key, write, outcome } = observed
    if (!write || !outcome.version) return
    if (!this.#world.violations.judges('G1 copies', lossOf(this.#world), evictionOf(this.#world, observed))) return
    const { required } = outcome.receipt
    this.#watched.push({ key, write, dot: outcome.version, required, heldIn: new Map(), stableIn: -1, isLost: false })
  }

  /** `isWhole` is true if no destroyed copy is awaiting repair. */
  tick(isWhole: boolean): void {
    const { cluster, disksTrusted } = this.#world
    if (!disksTrusted) return
    const runs = cluster.hosts.map(runOf).join()
    if (runs !== this.#runs) this.#changes++
    this.#runs = runs
    const members = membersOf(cluster)
    for (const watched of this.#watched) watched.required = Math.min(watched.required, members)
    for (const watched of this.#watched) {
      const { key } = watched
      if (watched.stableIn === this.#changes || key.suspended || watched.isLost) continue
      // More of its copies were lost than its W tolerates.
      if (watched.write.fate !== 'acknowledged') continue
      const primaries = primariesOf(cluster, key)
      // No node is running, so the preference list is unknown.
      if (primaries.length === 0) return
      const inClocks = primaries.filter((primary) => this.#isInClock(cluster.host(primary), watched))
      if (inClocks.length === primaries.length) watched.stableIn = this.#changes
      if (inClocks.length >= watched.required || !isWhole) continue
      const holding = cluster.hosts.filter(({ name }) => inClocks.includes(name) || this.#holds(name, watched))
      if (holding.length >= watched.required) continue
      watched.isLost = true
      this.#world.violations.add(
        'G1',
        `${describe(watched.write)} of ${key.name}, acknowledged at W=${watched.required}, is now held only by ${holding.map(({ name }) => name).join() || 'no node'}`,
      )
    }
  }

  #isInClock(host: Host, watched: Watched): boolean {
    const { key, dot, heldIn } = watched
    const components = host.node?.components
    const run = runOf(host)
    if (heldIn.get(host.name) === run) return true
    const storage = storageOf(host)
    if (!storage?.clockOf(key.partition).has(dot)) return false
    heldIn.set(host.name, run)
    if (components && !components.bootstrap.isBootstrapping(key.partition)) this.#expectHeld(host, watched, storage)
    return true
  }

  #holds(name: string, { key, dot }: Watched): boolean {
    const storage = storageOf(this.#world.cluster.host(name))
    return storage !== undefined && (primaryKnows(storage, key, dot) || hintHolds(storage, key, dot))
  }

  #expectHeld(host: Host, { key, write, dot }: Watched, storage: Storage): void {
    const record = recordAt(storage, key)
    const clock = storage.clockOf(key.partition)
    const now = this.#world.cluster.time.now
    const answer = {
      versions: record?.versions ?? [],
      seen: key.expandRetired(record ? clock.union(record.past) : clock),
      startedAt: now,
      endedAt: now,
    }
    const { missing } = judge(key, DotSet.of(dot), answer, expirySlackMs(this.#world))
    if (!missing.includes(write)) return
    this.#world.violations.add(
      'G1',
      `${host.name} has ${formatDot(dot)} of ${key.name} in its clock, but holds neither ${describe(write)} nor a write that superseded it`,
    )
  }
}

/** The lowest number of fully streamed members that any running node knows of. */
function membersOf(cluster: SimulatedCluster): number {
  return Math.min(...ringsOf(cluster).map((ring) => ring.effectiveN(REPLICAS_MAX)))
}

/** The number of the host's latest run, negated if that run has ended. */
function runOf(host: Host): number {
  return host.node?.components ? host.starts : -host.starts
}
