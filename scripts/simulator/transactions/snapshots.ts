// The snapshots of a seed with transactions. Clients take them during the faults, read them slowly and more than once while
// the keys change, and end or abandon them. One more is taken at rest. Each must show one instant of the history (G26).

import type { KeyOperation } from '../../../src/extensions/atomic/model/operations.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { checkUnusedSnapshotsEnd } from '../checkers/atomic/snapshot-bounds.ts'
import { shownIn, whyNotEqual } from '../checkers/atomic/snapshot-readings.ts'
import { type Sent, whyNoInstant } from '../checkers/atomic/snapshots.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import type { World } from '../../../src/simulator/world.ts'
import type { TransactionClient } from './client.ts'
import type { Crowd } from './crowd.ts'
import type { Group } from './group.ts'
import { waitsForUnusedSnapshots } from './plan.ts'
import { answerOf, type ReadOutcome, type ReadPlan, type Snapshot, SnapshotClient } from './snapshot-client.ts'

const WHOLE: ReadPlan = { prefix: '', limit: 1000, pauseMs: 0 }
/** The longest of these lets the sweeper remove a key, and tombstone GC purge it. */
const PAUSES_MS = [0, 0, 30, 300, 1200]
const ABANDON_RATE = 0.15
const PURGE_MS_MAX = 3000
const POLL_MS = 50
const TIMEOUT_MS = 1000
/** At rest, a member may still refuse to hold again so soon, and the sweeper may use up a tiny budget. */
const TRIES_AT_REST = 4
const RETRY_PAUSE_MS = 300

export class SnapshotWorkload {
  readonly #world: World
  /** The workload adds to this list. */
  readonly #groups: readonly Group[]
  readonly #snapshots: Snapshot[] = []
  /** These may outlast the faults. */
  readonly #readers: Promise<void>[] = []

  constructor(world: World, groups: readonly Group[]) {
    this.#world = world
    this.#groups = groups
  }

  /** Takes snapshots, and does not wait for one to be read before it takes the next. */
  async run(name: string, meanPauseMs: number, isOver: () => boolean): Promise<void> {
    const client = new SnapshotClient(this.#world, name)
    const pause = (): Promise<void> => wait(this.#world.cluster.time, 2 * meanPauseMs * client.random.next())
    for (await pause(); !isOver(); await pause()) {
      const snapshot = await this.#take(client)
      if (snapshot !== null) this.#readers.push(this.#use(snapshot))
    }
  }

  /** Takes a snapshot through the first of the hosts, reads it through each of them, and ends it. */
  async takeAndRead(name: string, prefix: string, hosts: readonly Host[]): Promise<void> {
    const clientAt = (host: Host | undefined): SnapshotClient => new SnapshotClient(this.#world, name, host)
    const snapshot = await this.#take(clientAt(hosts[0]))
    if (snapshot === null) return
    for (const host of hosts) await clientAt(host).read(snapshot, { ...WHOLE, prefix })
    await clientAt(hosts[0]).end(snapshot)
  }

  /** Reads a snapshot of the group's keys only after they are deleted and a member has purged them. */
  readAfterPurge(group: Group, writer: TransactionClient): void {
    const { cluster } = this.#world
    const client = new SnapshotClient(this.#world, 'before-purge')
    const script = async (): Promise<void> => {
      await writer.onEveryKey(group, 'put', TIMEOUT_MS, 'operations')
      const snapshot = await this.#take(client)
      if (snapshot === null) return
      await writer.onEveryKey(group, 'delete', TIMEOUT_MS, 'operations')
      const until = cluster.time.now + PURGE_MS_MAX
      while (group.keys.every(({ name }) => this.#isStored(name)) && cluster.time.now < until)
        await wait(cluster.time, POLL_MS)
      await client.read(snapshot, { ...WHOLE, prefix: group.prefix })
      await client.end(snapshot)
    }
    this.#readers.push(script())
  }

  #isStored(key: string): boolean {
    return this.#world.cluster.serving.some(({ node }) => {
      const storage = node?.components?.storage
      return storage?.partitions().some((partition) => storage.memtable.peek(partition, ATOMIC_BUCKET, key))
    })
  }

  async #take(client: SnapshotClient): Promise<Snapshot | null> {
    const snapshot = await client.take()
    if (snapshot !== null) this.#snapshots.push(snapshot)
    return snapshot
  }

  /** Most snapshots are first read at once, because faults end many of them soon. */
  async #use(snapshot: Snapshot): Promise<void> {
    const client = new SnapshotClient(this.#world, snapshot.name)
    const { random } = client
    let outcome: ReadOutcome = random.chance(0.75) ? await client.read(snapshot, WHOLE) : 'complete'
    for (let left = random.pick([1, 1, 2]); left > 0 && outcome === 'complete'; left--) {
      await wait(this.#world.cluster.time, random.pick(PAUSES_MS))
      const { prefix } = random.pick(this.#groups)
      const plans: readonly ReadPlan[] = [
        WHOLE,
        { prefix: '', limit: random.integer(4, 20), pauseMs: 40 },
        { prefix: 'g', limit: random.integer(4, 20), pauseMs: 0 },
        { prefix, limit: 1, pauseMs: 100 },
      ]
      outcome = await client.read(snapshot, random.pick(plans))
    }
    if (!random.chance(ABANDON_RATE)) await client.end(snapshot)
  }

  async awaitReaders(): Promise<void> {
    await Promise.all(this.#readers)
  }

  /** Call when there are no faults and no other clients. A snapshot must then be granted, and equal the live keys. */
  async checkAtRest(): Promise<void> {
    const { cluster, violations } = this.#world
    const client = new SnapshotClient(this.#world, 'at-rest')
    violations.judges('G26 snapshot at rest')
    for (let left = TRIES_AT_REST; left > 0; left--) {
      const snapshot = await this.#take(client)
      const outcome = snapshot && (await client.read(snapshot, { ...WHOLE, limit: 25 }))
      if (snapshot !== null && outcome === 'complete') {
        await this.#compareWithLiveKeys(snapshot)
        await client.end(snapshot)
        if ((await client.read(snapshot, WHOLE)) === 'complete')
          violations.add('G14', `snapshot ${snapshot.name} can be read after it was ended`)
        return
      }
      if (outcome === 'expired' || outcome === 'failed')
        return violations.add('G26', `a snapshot cannot be read after all faults have ended: ${outcome}`)
      await wait(cluster.time, RETRY_PAUSE_MS)
    }
    violations.add('G26', 'no snapshot is granted after all faults have ended')
  }

  async #compareWithLiveKeys({ readings }: Snapshot): Promise<void> {
    const { cluster, violations } = this.#world
    const keys = this.#groups.flatMap((group) => group.keys.map(({ name }) => name)).sort()
    const ops = keys.map((key): KeyOperation => ({ op: 'get', key }))
    const options = { bucket: ATOMIC_BUCKET, key: keys[0] ?? '', keys, ops, valueBytesMax: 1 << 20, timeoutMs: 5000 }
    const live = await ask(this.#world, cluster.serving[0], Infinity, (_front, node) =>
      node.coordinator.transact(options),
    )
    if (live?.type !== 'committed' || live.results === null)
      return violations.add('G25', 'the keys cannot be read after all faults have ended')
    const shown = shownIn(readings, keys)
    for (const [at, key] of keys.entries()) {
      const result = live.results[at]
      const now = result?.type === 'found' ? answerOf(result) : undefined
      const then = shown.get(key)
      const mayExpire = now?.hasTtl === true || then?.hasTtl === true
      if (!mayExpire && now?.value !== then?.value)
        violations.add('G26', `${key} is ${now?.value} at rest, but ${then?.value} in a snapshot`)
    }
  }

  /** A minute of simulated time is costly, so only some seeds abandon one more snapshot and wait for all to end. */
  async checkUnused(): Promise<void> {
    if (!waitsForUnusedSnapshots(this.#world.plan)) return
    await this.#world.cluster.time.runToCompletion(new SnapshotClient(this.#world, 'unused').take())
    await checkUnusedSnapshotsEnd(this.#world)
  }

  /** `clearsOf` gives the clears of the bucket as requests on a group's keys. */
  judge(clearsOf: (group: Group) => readonly Sent[], crowd: Crowd | null): void {
    const { violations, isWatched } = this.#world
    const histories = this.#groups.map((group) => ({
      keys: group.keys.map(({ name }) => name),
      requests: [...group.requests, ...clearsOf(group)],
    }))
    for (const snapshot of this.#snapshots) {
      const { name, start, end, readings } = snapshot
      const groups = histories.map(({ keys, requests }) => ({ requests, shown: shownIn(readings, keys) }))
      const isUnread = groups.every(({ shown }) => shown.size === 0)
      if (!violations.judges('G26 snapshots', isUnread && 'it ended before a key was read') || !isWatched) continue
      const why = whyNotEqual(readings) ?? crowd?.whyNotIn(snapshot) ?? whyNoInstant(groups, snapshot)
      if (why !== null) violations.add('G26', `snapshot ${name}, taken from ${start} to ${end}, is no instant: ${why}`)
    }
  }
}
