// Ambushes are faults timed for the moments that are worst for a consensus protocol, which random timing rarely hits. Each
// uses its own key, so that no other client's write hides the result. The ordinary faults continue meanwhile.

import type { FaultInjector } from '../../../src/simulator/faults/injector.ts'
import { between, type Cut } from '../../../src/simulator/faults/network-shapes.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../../../src/simulator/machines/simulated-disk.ts'
import { ALL_CLOCKS, routeOf } from '../../../src/simulator/evidence/stability.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import type { AtomicClient } from './client.ts'
import type { AtomicKey } from './commands.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'

const SLOW_DISK_MS = 10
const CLOCK_STEP_MS = 60_000
const POLL_MS = 2
const START_MS_MAX = 1500

export class Ambushes {
  readonly #world: World
  readonly #faults: FaultInjector
  readonly #client: AtomicClient

  constructor(world: World, faults: FaultInjector, client: AtomicClient) {
    this.#world = world
    this.#faults = faults
    this.#client = client
  }

  run(key: AtomicKey): Promise<void> {
    const { random } = this.#client
    if (this.#world.plan.faults.includes('all-clocks-step') && random.chance(0.3)) return this.#expireAndStepBack(key)
    const kind = random.pick(['lost-votes', 'lost-votes', 'blackout', 'lost-majority-member'] as const)
    if (kind === 'blackout' && !this.#world.plan.memory) return this.#blackout(key)
    return kind === 'lost-votes' ? this.#loseVotes(key) : this.#wipeOneOfTwo(key)
  }

  /** Programs with short and long timeouts share a commit. Sometimes the link that would carry their replies breaks. */
  async interruptPrograms(key: AtomicKey): Promise<void> {
    const { network, time, serving } = this.#world.cluster
    const { random } = this.#client
    const [proposer] = this.#primariesOf(key)
    if (!proposer?.serving) return
    const through = random.pick(serving)
    this.#note('interrupted-programs')
    // The key then counts as contended, so every node forwards its programs.
    await this.#client.limit(key, proposer, 100)
    const timeoutsMs = [400, random.integer(10, 40), random.integer(10, 40), random.integer(10, 40), 400, 400]
    const sent = Promise.all(timeoutsMs.map((timeoutMs) => this.#client.limit(key, through, timeoutMs)))
    if (through !== proposer && random.chance(0.3)) {
      const heal = this.#cut([[proposer.name, through.name]])
      await wait(time, 30)
      network.resetBetween(proposer.name, through.name)
      network.resetBetween(through.name, proposer.name)
      heal()
    }
    await sent
    await this.#readThrough(key, [through])
  }

  /** Drops many frames during a write, which may leave its proposal on a minority. Reads follow through every node. */
  async #loseVotes(key: AtomicKey): Promise<void> {
    const { network, time } = this.#world.cluster
    this.#note('lost-votes')
    for (let left = 3; left > 0; left--) {
      network.faults = { ...network.faults, dropFrame: 0.4 }
      this.#world.stability.begin('everything')
      const written = this.#client.operate(key, () => this.#world.cluster.serving, { op: 'increment', timeoutMs: 100 })
      await wait(time, 10)
      network.faults = { ...network.faults, dropFrame: 0 }
      this.#world.stability.end('everything')
      await this.#readThrough(key, this.#primariesOf(key))
      await written
    }
  }

  /** Cuts the power of all machines as soon as a write to slow disks is acknowledged. */
  async #blackout(key: AtomicKey): Promise<void> {
    const { cluster } = this.#world
    const slowed = cluster.hosts.filter(({ disk }) => disk.faults.meanMs === NO_DISK_FAULTS.meanMs)
    for (const { disk } of slowed) disk.faults = { ...disk.faults, meanMs: SLOW_DISK_MS }
    for (const { name } of slowed) this.#world.stability.begin(name)
    const isWritten = await this.#client.operate(key, () => cluster.serving, { op: 'increment', timeoutMs: 400 })
    for (const { disk } of slowed) disk.faults = { ...disk.faults, meanMs: NO_DISK_FAULTS.meanMs }
    for (const { name, disk } of slowed)
      cluster.time.at(Math.max(disk.busyUntil, cluster.time.now), () => this.#world.stability.end(name))
    if (!isWritten) return
    const hosts = cluster.serving.filter((host) => !this.#faults.operator.keepsDown(host))
    this.#note('blackout')
    for (const host of hosts) cluster.crash(host, 'reset', true)
    await Promise.all(hosts.map((host) => this.#faults.operator.backAfter(host, 10)))
  }

  /** A write reaches a bare majority. One member of it loses its storage, and then the others are cut off. */
  async #wipeOneOfTwo(key: AtomicKey): Promise<void> {
    const { cluster, plan } = this.#world
    const { losses, operator } = this.#faults
    const [keeper, wiped, behind, ...others] = this.#primariesOf(key)
    if (!keeper || !wiped || !behind || others.length > 0) return
    const reunite = this.#cutOff(behind)
    const isWritten = await this.#client.operate(key, () => [keeper], { op: 'increment', timeoutMs: 100 })
    const mayWipe =
      isWritten && plan.lossesMax > 0 && wiped.serving && !operator.keepsDown(wiped) && losses.mayLose(wiped.name)
    if (!mayWipe) return reunite()
    this.#note('lost-majority-member')
    losses.note(wiped.name)
    cluster.crash(wiped, 'reset', true)
    wiped.disk.wipe()
    // Frames that are held on the cut link would still deliver the write.
    cluster.network.resetBetween(keeper.name, behind.name)
    reunite()
    const rejoin = this.#cutOff(keeper, [behind])
    await operator.backAfter(wiped, 10)
    for (let waitedMs = 0; !wiped.serving && waitedMs < START_MS_MAX; waitedMs += POLL_MS)
      await wait(cluster.time, POLL_MS)
    const release = this.#cutOff(keeper, [wiped])
    await this.#readThrough(key, [behind, wiped, behind])
    release()
    rejoin()
  }

  /** Reads a value while all clocks are past its expiry, and again after they are corrected. */
  async #expireAndStepBack(key: AtomicKey): Promise<void> {
    const { cluster } = this.#world
    await this.#client.operate(key, () => cluster.serving, { op: 'put', timeoutMs: 100, ttlMs: CLOCK_STEP_MS / 2 })
    this.#note('expiry-undone')
    for (const stepMs of [CLOCK_STEP_MS, -CLOCK_STEP_MS]) {
      cluster.stepAllClocks(stepMs)
      this.#world.stability.disturb(ALL_CLOCKS)
      await this.#readThrough(key, this.#primariesOf(key))
    }
  }

  async #readThrough(key: AtomicKey, hosts: readonly Host[]): Promise<void> {
    for (const host of this.#client.random.shuffle(hosts))
      await this.#client.operate(key, () => (host.serving ? [host] : []), { op: 'get', timeoutMs: 100 })
  }

  /** Returns a function that heals the cuts. */
  #cutOff(host: Host, from: readonly Host[] = this.#world.cluster.hosts): () => void {
    const names = from.map(({ name }) => name)
    return this.#cut(between(names, [host.name]))
  }

  #cut(routes: readonly Cut[]): () => void {
    const { cluster, stability } = this.#world
    for (const route of routes) cluster.network.cut(...route)
    for (const route of routes) stability.begin(routeOf(...route))
    return () => {
      for (const route of routes) cluster.network.heal(...route)
      for (const route of routes) stability.end(routeOf(...route))
    }
  }

  #primariesOf({ name }: AtomicKey): readonly Host[] {
    const { cluster } = this.#world
    return (
      cluster.serving[0]?.node?.status
        .place(ATOMIC_BUCKET, name)
        .preferenceList.map((primary) => cluster.host(primary)) ?? []
    )
  }

  #note(kind: string): void {
    tally(this.#world.faults, kind)
    this.#world.trace(`fault ${kind}`)
  }
}
