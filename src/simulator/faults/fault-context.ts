// Helpers that all faults share, to pick a victim, record a fault and crash a host. A host that one fault keeps down is
// never the victim of another. Copies that a crash destroys are recorded as lost.

import type { SeededRandom } from '../machines/seeded-random.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import type { Stability } from '../evidence/stability.ts'
import type { VirtualTime } from '../machines/virtual-clock.ts'
import { tally, type World } from '../world.ts'
import { Losses } from './losses.ts'
import { Operator } from './operator.ts'

export class FaultContext {
  readonly world: World
  readonly time: VirtualTime
  readonly stability: Stability
  /**
   * The random stream of the fault that is starting, which must capture it before its first await. Each fault has its
   * own stream, so that removing one does not change the others.
   */
  random: SeededRandom
  readonly losses: Losses
  readonly operator: Operator
  count = 0
  /** For each directed route, the number of faults that are cutting it. */
  readonly cuts = new Map<string, number>()
  /** The number of faults that are making the whole network lose data. */
  lossyFaults = 0

  constructor(world: World) {
    this.world = world
    this.time = world.cluster.time
    this.stability = world.stability
    this.random = world.cluster.random.fork('faults')
    this.losses = new Losses(world)
    world.cluster.onEnd.push((host) => this.losses.processEnded(host))
    this.operator = new Operator(world)
  }

  /** Selects the random stream for the fault with this number. */
  begin(number: number): void {
    this.random = this.world.cluster.random.fork(`fault ${number}`)
  }

  note(kind: FaultKind, what: string): void {
    this.count++
    tally(this.world.faults, kind)
    this.world.trace(`fault ${kind} ${what}`)
  }

  victim(wanted: (host: Host) => boolean = (host) => host.serving): Host | null {
    const candidates = this.world.cluster.hosts.filter((host) => wanted(host) && !this.operator.keepsDown(host))
    return candidates.length > 0 ? this.random.pick(candidates) : null
  }

  /** A fault of a disk affects its host until the operations that it has delayed are done, or have been retried. */
  endDiskFault({ name, disk }: Host, retryMs = 0): void {
    this.time.at(Math.max(disk.busyUntil, this.time.now + retryMs), () => this.stability.end(name))
  }

  /** Crashes a host. A host without a disk loses all its data. */
  end(host: Host, how: 'reset' | 'silent', powerCut: boolean): void {
    const { cluster, plan } = this.world
    cluster.crash(host, how, powerCut)
    if (plan.memory) this.losses.note(host.name)
  }
}
