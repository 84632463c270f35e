// An operator who gives any command in any state, and relies on the cluster to refuse those that could lose data. No
// member that holds data is ever removed by force, so every strict write must survive (G24), unless a lost disk takes it.

import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import type { Change } from '../../../src/core/membership/changes.ts'
import type { MembersOutcome } from '../../../src/server/node/api.ts'
import { cut } from '../../../src/simulator/faults/network-faults.ts'
import { between } from '../../../src/simulator/faults/network-shapes.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { tally } from '../../../src/simulator/world.ts'
import { DETECTION_MS, type OperatorDesk, transitionsAt } from './desk.ts'

const HOSTS_MAX = 6
const TIDYING_ROUNDS_MAX = 60
const ISOLATION_MS = 4000
const POLL_MS = 0.5
const AMBUSH_MS_MAX = 1000

/** In these buckets, a strict write can be on a single member. */
const FRAGILE: readonly Partial<BucketSettings>[] = [{ n: 1 }, { w: 'one', r: 'all' }]
const STURDY: readonly Partial<BucketSettings>[] = [{ conflict: 'lww' }, { ttlJitter: 0.5 }]

type Command = () => Promise<unknown> | void

export class CarelessOperator {
  readonly #desk: OperatorDesk
  /** The hosts that the operator has stopped. */
  readonly #stopped = new Set<Host>()
  /** The hosts that were named as replacements and have not been started. */
  readonly #promised: Host[] = []
  /** The members whose removal was ever requested. A node that is down may have stored the request. */
  readonly #givenUp = new Set<string>()
  /** Each command is listed as often as its weight. */
  readonly #commands: readonly Command[]

  constructor(desk: OperatorDesk) {
    this.#desk = desk
    const lossWeight = desk.world.plan.lossesMax > 0 ? 3 : 0
    const weighted: readonly (readonly [Command, number])[] = [
      [() => this.#stopAny(), 3],
      [() => this.#startStopped(), 3],
      [() => this.#giveUp(), 3],
      [() => this.#replace(), 1],
      [() => this.#cancel(), 1],
      [() => this.#leave(), 1],
      [() => this.#reweigh(), 2],
      [() => this.#restartWithOtherWeight(), 1],
      [() => this.#join(), 2],
      [() => this.#undoJoin(), 2],
      [() => this.#createBucket(), 2],
      [() => this.#createOnBothSides(), 1],
      [() => this.#lowerWAndRemove(), 1],
      [() => this.#raiseWAndRemove(), 1],
      [() => desk.writeToAllBuckets(), 3],
      [() => this.#loseDisk(desk.anyServing()), lossWeight],
      [() => this.#loseDiskDuringChange(), lossWeight],
    ]
    this.#commands = weighted.flatMap(([command, weight]) => Array.from({ length: weight }, () => command))
  }

  async giveCommand(): Promise<void> {
    const { random } = this.#desk
    await random.pick(this.#commands)()
    await this.#desk.wait(random.exponential(200))
  }

  /** Starts every stopped host, and clears away those that cannot be members, until the cluster has settled. */
  async tidyUp(): Promise<void> {
    const desk = this.#desk
    const { cluster } = desk.world
    await this.#startStopped()
    for (let round = 0; round < TIDYING_ROUNDS_MAX && !desk.isSettled; round++) {
      for (const host of cluster.hosts) {
        if (host.exclusion === 'unknown-member') cluster.destroy(host)
        else desk.stage.faults.operator.bringBack(host)
      }
      // These died before they had any data.
      for (const name of desk.deadMembers) await this.#change({ type: 'remove', name, isForced: true })
      // A pending removal may keep new nodes from joining.
      for (const { name } of transitionsAt(desk.anyServing())?.pendingReplacements ?? [])
        await this.#cancelReplacementOf(name)
      await desk.wait(DETECTION_MS)
    }
  }

  async #stopAny(): Promise<void> {
    const host = this.#desk.anyServing()
    if (host && this.#stopped.size < 2) await this.#stop(host)
  }

  async #stop(host: Host): Promise<void> {
    this.#crash(host)
    await this.#desk.wait(DETECTION_MS)
  }

  #crash(host: Host): void {
    const { world, stage } = this.#desk
    stage.faults.operator.keepDown(host)
    world.cluster.crash(host, 'reset', true)
    this.#stopped.add(host)
  }

  async #startStopped(): Promise<void> {
    const hosts = [...this.#stopped]
    for (const host of hosts) await this.#start(host)
  }

  async #start(host: Host): Promise<void> {
    this.#stopped.delete(host)
    await this.#desk.stage.faults.operator.backAfter(host, 0)
    await this.#desk.until(() => host.serving || host.fatal !== null, 3 * DETECTION_MS)
  }

  /**
   * Asks for the removal or replacement of a member that is down. Often the member then returns, and takes writes that
   * no other has.
   */
  async #giveUp(): Promise<void> {
    const desk = this.#desk
    const { random } = desk
    const host = random.shuffle([...this.#stopped])[0] ?? desk.anyServing()
    if (!host) return
    if (!this.#stopped.has(host) && random.chance(0.8)) await this.#stop(host)
    const replacement = random.chance(0.5) && { replacement: this.#promiseHost().name }
    const removal: Change = { type: 'remove', name: host.name, isForced: false, ...replacement }
    const through = desk.anyServing()
    if (!through) return
    await (random.chance(0.5) ? this.#changeUnheard(removal, through) : this.#change(removal, through))
    if (random.chance(0.2)) return
    await this.#start(host)
    await this.#createBucket()
    if (random.chance(0.7)) await this.#stop(host)
    if (this.#stopped.has(through)) await this.#start(through)
  }

  /** Empties the host's disk, if G1 tolerates that. The host often stays down during the next commands. */
  async #loseDisk(host: Host | undefined): Promise<void> {
    const { random, world, stage, ledger } = this.#desk
    const transitions = transitionsAt(host)
    if (!host || !transitions || this.#givenUp.has(host.name)) return
    const stays = (name: string): boolean =>
      transitions.mayPropose(name) && !transitions.leaving.includes(name) && !this.#givenUp.has(name)
    // An empty node needs another member to tell it about the cluster.
    const hasPeer = world.cluster.hosts.some((peer) => peer !== host && stays(peer.name))
    if (!hasPeer || !stage.faults.losses.mayLose(host.name)) return
    world.trace(`${host.name} loses its disk in step ${transitions.step}`)
    tally(world.operations, `lost-disk ${transitions.step}`)
    stage.faults.losses.note(host.name)
    ledger.noteLostDisk(host, this.#givenUp)
    this.#crash(host)
    host.disk.wipe()
    await this.#desk.wait(DETECTION_MS)
    if (random.chance(0.6)) await this.#start(host)
  }

  /** Moves the partitions of a new bucket, and takes the disk of the first member that says that it has all its data. */
  async #loseDiskDuringChange(): Promise<void> {
    const { random, world } = this.#desk
    await this.#startStopped()
    await this.#createBucket()
    await (random.chance(0.5) ? this.#leave() : this.#reweigh())
    const acknowledged = (): Host | undefined =>
      world.cluster.serving.find(({ name }) =>
        world.cluster.serving.some((peer) => peer.name !== name && transitionsAt(peer)?.hasAllData(name)),
      )
    await this.#ambush(() => acknowledged() !== undefined)
    await this.#loseDisk(acknowledged())
  }

  async #replace(): Promise<void> {
    const host = this.#desk.anyServing()
    if (host) await this.#change({ type: 'leave', name: host.name, replacement: this.#promiseHost().name })
  }

  /** Cancels any pending replacement, often just as its new node starts. */
  async #cancel(): Promise<void> {
    const desk = this.#desk
    const [pending] = desk.random.shuffle(transitionsAt(desk.anyServing())?.pendingReplacements ?? [])
    if (!pending) return
    const joined = desk.random.chance(0.5) ? this.#join() : undefined
    await desk.wait(desk.random.exponential(300))
    await Promise.all([joined, this.#cancelReplacementOf(pending.name)])
  }

  async #cancelReplacementOf(name: string): Promise<void> {
    await this.#desk.ask(this.#desk.anyServing(), `cancel ${name}`, (_front, node) => node.cancelReplacement(name))
  }

  #promiseHost(): Host {
    const { cluster } = this.#desk.world
    const host = cluster.add()
    cluster.destroy(host)
    this.#promised.push(host)
    return host
  }

  async #leave(): Promise<void> {
    const host = this.#desk.anyServing()
    if (host) await this.#change({ type: 'leave', name: host.name })
  }

  async #reweigh(): Promise<void> {
    const { random, world } = this.#desk
    const { name } = random.pick(world.cluster.hosts)
    await this.#change({ type: 'set', name, weight: random.integer(1, 4), zone: '' })
  }

  async #restartWithOtherWeight(): Promise<void> {
    const host = this.#desk.anyServing()
    if (!host) return
    this.#crash(host)
    host.attributes = { ...host.attributes, weight: 1 + (host.attributes.weight % 3) }
    await this.#start(host)
  }

  /** Starts a promised replacement or a node that nobody expects. Either may die while it joins. */
  async #join(): Promise<void> {
    const { random, world } = this.#desk
    const { cluster } = world
    if (cluster.hosts.length >= HOSTS_MAX) return
    const promised = random.chance(0.7) ? this.#promised.pop() : undefined
    if (promised) cluster.addAgain(promised)
    const host = promised ?? cluster.add()
    if (random.chance(0.3)) await this.#desk.joinAndDie(host)
    else cluster.start(host)
  }

  /** Removes a new node that has its data, just before or after the commit. It may be dead, cut off or healthy. */
  async #undoJoin(): Promise<void> {
    const { random, world } = this.#desk
    const { cluster } = world
    if (cluster.hosts.length >= HOSTS_MAX) return
    await this.#startStopped()
    const replaced = random.chance(0.5) ? this.#desk.anyServing() : undefined
    const host = cluster.add()
    if (replaced) await this.#change({ type: 'leave', name: replaced.name, replacement: host.name })
    cluster.start(host)
    await this.#ambush(() => transitionsAt(host)?.hasAllData(host.name) === true)
    await this.#desk.wait(random.exponential(10))
    const fate = random.pick(['dead', 'cut off', 'healthy'] as const)
    if (fate === 'dead') await this.#stop(host)
    await Promise.all([
      fate === 'cut off' ? this.#isolate(host) : undefined,
      this.#change({ type: 'remove', name: host.name, isForced: false }),
      this.#desk.writeToAllBuckets(),
    ])
  }

  async #createBucket(): Promise<void> {
    const desk = this.#desk
    const bucket = desk.newBucketName()
    await desk.create(desk.anyServing(), bucket, desk.random.pick([...FRAGILE, ...FRAGILE, ...STURDY]))
    await desk.write(bucket)
  }

  /** Creates one bucket on both sides of a network partition, which may also begin during the first creation. */
  async #createOnBothSides(): Promise<void> {
    const desk = this.#desk
    const { random, world } = desk
    const [alone, other] = random.shuffle(world.cluster.serving)
    if (!alone || !other) return
    const bucket = desk.newBucketName()
    const createAlone = async (): Promise<void> => {
      const settings = random.pick([{ w: 'one', r: 'all' }, { ttlJitter: 0.1 }] as const)
      if (random.chance(0.7)) await desk.create(alone, bucket, settings)
      else await desk.ask(alone, `configure ${bucket}`, (_front, node) => node.putBucket(bucket, settings))
      await desk.write(bucket, alone)
    }
    const isCutFirst = random.chance(0.5)
    const isUnderWay = (): boolean => {
      const buckets = alone.node?.components?.buckets
      return !buckets || buckets.configured.has(bucket) || buckets.promises.open.get(bucket)?.isDecided === true
    }
    const midway = (): Promise<void> =>
      random.chance(0.3) ? desk.wait(random.exponential(5)) : this.#ambush(isUnderWay)
    const healed = isCutFirst ? this.#isolate(alone) : midway().then(() => this.#isolate(alone))
    const first = desk.wait(isCutFirst ? DETECTION_MS : 0).then(createAlone)
    await desk.wait(1.5 * DETECTION_MS)
    await desk.create(other, bucket, random.pick(STURDY))
    await Promise.all([first, healed])
  }

  /** Lowers `w` on a member that is cut off, writes there, and asks the others to remove that member. */
  async #lowerWAndRemove(): Promise<void> {
    const desk = this.#desk
    const [alone, other] = desk.random.shuffle(desk.world.cluster.serving)
    if (!alone || !other) return
    const bucket = desk.newBucketName()
    await desk.create(alone, bucket, { conflict: 'lww' })
    const healed = this.#isolate(alone)
    await desk.wait(DETECTION_MS)
    await desk.ask(alone, `configure ${bucket}`, (_front, node) => node.putBucket(bucket, { w: 'one', r: 'all' }))
    await desk.write(bucket, alone)
    await this.#change({ type: 'remove', name: alone.name, isForced: false }, other)
    await healed
  }

  /** Writes with `w=one` on a member that is cut off, and raises `w` on the others before it asks them to remove it. */
  async #raiseWAndRemove(): Promise<void> {
    const desk = this.#desk
    const [alone, other] = desk.random.shuffle(desk.world.cluster.serving)
    if (!alone || !other) return
    const bucket = desk.newBucketName()
    await desk.create(alone, bucket, { w: 'one', r: 'all' })
    const healed = this.#isolate(alone)
    await desk.wait(DETECTION_MS)
    await desk.write(bucket, alone)
    await desk.ask(other, `configure ${bucket}`, (_front, node) => node.putBucket(bucket, { w: 'quorum' }))
    await this.#change({ type: 'remove', name: alone.name, isForced: false }, other)
    await healed
  }

  #isolate(alone: Host, durationMs: number = ISOLATION_MS): Promise<void> {
    const { world, stage } = this.#desk
    const rest = world.cluster.hosts.filter((host) => host !== alone).map(({ name }) => name)
    return cut(stage.faults.context, 'isolate', () => between([alone.name], rest), durationMs)
  }

  #change(change: Change, through: Host | undefined = this.#desk.anyServing()): Promise<MembersOutcome | null> {
    if (change.type === 'remove') this.#givenUp.add(change.name)
    const what = `${change.type} ${JSON.stringify(change)}`
    return this.#desk.ask(through, what, (_front, node) => node.changeMembers([change], true))
  }

  /** The node that takes the request stops before it has told the others, and tells them only when it returns. */
  async #changeUnheard(removal: Change, through: Host): Promise<void> {
    const proposed = Promise.withResolvers<boolean>()
    through.node?.components?.membership.onChange(() => {
      if (transitionsAt(through)?.removed.has(removal.name)) proposed.resolve(true)
    })
    const answered = this.#change(removal, through).then(() => proposed.resolve(false))
    if (await proposed.promise) await Promise.all([this.#isolate(through, DETECTION_MS), this.#stop(through)])
    await answered
  }

  /** Resolves so soon after the condition holds that a message sent at that moment is usually still on its way. */
  async #ambush(condition: () => boolean): Promise<void> {
    for (let leftMs = AMBUSH_MS_MAX; leftMs > 0 && !condition(); leftMs -= POLL_MS) await this.#desk.wait(POLL_MS)
  }
}
