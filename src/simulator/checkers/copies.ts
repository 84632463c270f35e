// G1 between the acknowledgement and the end: what was acknowledged at W stays with at least W hosts, but for what the injector destroyed;
// and a home whose clock names a write holds it, or a write that took its place. Looked at again and again, since repair hides what is
// lost for a moment. Reads only.

import { type Dot, formatDot } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { REPLICAS_MAX } from '../../core/ring/partition.ts'
import type { Storage } from '../../storage/storage.ts'
import { hintHolds, primaryKnows, primariesOf, recordAt, storageOf } from '../holdings.ts'
import type { KeyHistory, WriteRecord } from '../history.ts'
import type { ObservedWrite } from '../observed.ts'
import type { Host, SimulatedCluster } from '../simulated-cluster.ts'
import type { World } from '../world.ts'
import { expirySlackMs } from './expiry.ts'
import { describe, judge } from './inclusion.ts'

interface Watched {
  readonly key: KeyHistory
  readonly write: WriteRecord
  readonly dot: Dot
  /** Never more than there were members since: who leaves hands over to those who have it already. */
  required: number
  /** In which of its runs a home was found to hold it. Within one run a home loses nothing but what is destroyed. */
  readonly heldIn: Map<string, number>
  /** All homes hold it, in the runs that were under way then. */
  stableIn: number
  isLost: boolean
}

export class Copies {
  readonly #world: World
  readonly #watched: Watched[] = []
  /** Which hosts run, and for the how manieth time; and how often that changed. */
  #runs = ''
  #changes = 0

  constructor(world: World) {
    this.#world = world
  }

  note({ key, write, outcome }: ObservedWrite): void {
    if (!write || !outcome.version || (key.settings.durability === 'memory' && !this.#world.plan.memory)) return
    const { required } = outcome.receipt
    this.#watched.push({ key, write, dot: outcome.version, required, heldIn: new Map(), stableIn: -1, isLost: false })
  }

  /** `isWhole`: nothing that was destroyed is still to be repaired. */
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
      const primaries = primariesOf(cluster, key)
      // No node runs that could tell.
      if (primaries.length === 0) return
      const inClocks = primaries.filter((primary) => this.#isInClock(cluster.host(primary), watched))
      if (inClocks.length === primaries.length) watched.stableIn = this.#changes
      if (inClocks.length >= watched.required || !isWhole) continue
      const holding = cluster.hosts.filter(({ name }) => inClocks.includes(name) || this.#holds(name, watched))
      if (holding.length >= watched.required) continue
      watched.isLost = true
      this.#world.violations.add(
        'G1',
        `${describe(watched.write)} of ${key.name}, acknowledged at W=${watched.required}, is left with ${holding.map(({ name }) => name).join() || 'nobody'}`,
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
      seen: key.spellOut(record ? clock.union(record.past) : clock),
      startedAt: now,
      endedAt: now,
    }
    const { missing } = judge(key, DotSet.of(dot), answer, expirySlackMs(this.#world))
    if (!missing.includes(write)) return
    this.#world.violations.add(
      'G1',
      `${host.name} counts ${formatDot(dot)} of ${key.name} among what it received, and holds neither ${describe(write)} nor what took its place`,
    )
  }
}

/** Who has everything that he is to hold, as whoever knows of the fewest says. */
function membersOf({ hosts }: SimulatedCluster): number {
  const rings = hosts.flatMap(({ node }) => node?.components?.membership.ring ?? [])
  return Math.min(...rings.map((ring) => ring.effectiveN(REPLICAS_MAX)))
}

/** Negative: it is over. */
function runOf(host: Host): number {
  return host.node?.components ? host.starts : -host.starts
}
