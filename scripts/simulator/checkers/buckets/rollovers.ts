// Checks G24 on buckets that are created, cleared and deleted while members are absent. Every write has a key of its own.
//
// - No generation has two modes, in the members' tables or in the writes that were acknowledged.
// - When a clear or deletion is acknowledged, the members that have not heard of it hold no key's majority.
// - Of the conditional creations that found a bucket missing in the same generation, at most one succeeds.
// - A creation ends no generation that has a strict write. Every other write of that generation is in a file.
// - At the end no promise is open, and every bucket is writable and has the strict writes of its last generation.

import type { PutOutcome } from '../../../../src/dynamo/coordinator/operations.ts'
import { storedNameOf } from '../../../../src/core/bucket-generation.ts'
import type { BucketEntry } from '../../../../src/core/membership/bucket-entries.ts'
import {
  type BucketSettings,
  DEFAULT_BUCKET,
  fixedSettingChanged,
} from '../../../../src/core/membership/bucket-settings.ts'
import type { PartitionId } from '../../../../src/core/ring/partition.ts'
import type { QuorateNode } from '../../../../src/server/node/node.ts'
import { ask } from '../../../../src/simulator/clients/ask.ts'
import { storageOf } from '../../../../src/simulator/evidence/holdings.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { isMovingSince, type World } from '../../../../src/simulator/world.ts'
import { lossOf } from '../../../../src/simulator/checkers/excuses.ts'

/** An entry that a member has stored durably. */
interface Sighting {
  readonly entry: BucketEntry
  /** False once that member's storage is lost. An entry that no other member had is then forgotten. */
  readonly isIntact: () => boolean
}

interface Write {
  readonly bucket: string
  readonly key: string
  readonly generation: number
  readonly isStrict: boolean
  /** Null if its coordinator had moved on to the next generation when it answered. */
  readonly settings: BucketSettings | null
}

const SETTLE_MS = 20_000
const TIMEOUT_MS = 3000
const FINAL_WRITE = { key: 'final', content: { contentType: 'text/plain', meta: [], bytes: Buffer.from('x') } }

export class RolloverLedger {
  readonly #world: World
  readonly #isUntouched: () => boolean
  /** By stored name, oldest first. */
  readonly #sightings = new Map<string, Sighting[]>()
  readonly #buckets = new Set<string>()
  readonly #writes: Write[] = []
  /** The writes that a lost disk may have taken. */
  readonly #excused = new Set<Write>()
  /** By stored name, the node whose conditional creation found the bucket missing and succeeded. */
  readonly #creators = new Map<string, string>()

  /** `isUntouched` says whether no copy has ever been destroyed. */
  constructor(world: World, isUntouched: () => boolean) {
    this.#world = world
    this.#isUntouched = isUntouched
    for (const host of world.cluster.serving) this.#watch(host)
    world.cluster.onServing.push((host) => this.#watch(host))
  }

  #watch(host: Host): void {
    const { cluster, plan } = this.#world
    const { node, disk } = host
    const { dataLosses } = disk
    const buckets = node?.components?.buckets
    if (!buckets) return
    const isIntact = (): boolean =>
      cluster.hosts.includes(host) && (plan.memory ? host.node === node : disk.dataLosses === dataLosses)
    const onceDurable = (bucket: string, entry: BucketEntry): void =>
      void ask(this.#world, host, Infinity, () => buckets.synced().then(() => this.#see(bucket, { entry, isIntact })))
    for (const bucket of [...buckets.rolledOver, ...buckets.configured.keys()])
      onceDurable(bucket, buckets.entryOf(bucket))
    buckets.onChange((bucket, _before, after) => onceDurable(bucket, after))
  }

  #see(bucket: string, sighting: Sighting): void {
    const { generation, revision, settings } = sighting.entry
    const earlier = this.#sightingsOf(bucket, generation)
    // An entry without settings is how a generation begins after a deletion, so it may arrive late but not second.
    const rivals = revision > 0 ? earlier : earlier.slice(0, generation > 0 ? 1 : 0)
    const rival = rivals.find(
      ({ entry, isIntact }) => entry.revision > 0 && fixedSettingChanged(entry.settings, settings) && isIntact(),
    )
    if (this.#judges('modes') && rival)
      this.#report(`generation ${generation} of ${bucket} has ${modeOf(rival.entry.settings)} and ${modeOf(settings)}`)
    this.#sightings.set(storedNameOf(bucket, generation), [...earlier, sighting])
    this.#buckets.add(bucket)
  }

  #sightingsOf(bucket: string, generation: number): readonly Sighting[] {
    return this.#sightings.get(storedNameOf(bucket, generation)) ?? []
  }

  #settingsOf(bucket: string, generation: number): BucketSettings {
    return (
      this.#sightingsOf(bucket, generation).findLast(({ entry }) => entry.revision > 0)?.entry.settings ??
      DEFAULT_BUCKET
    )
  }

  noteWrite(node: QuorateNode, bucket: string, key: string, outcome: Extract<PutOutcome, { type: 'stored' }>): void {
    const { generation = 0 } = outcome.context
    const isStrict = ['strict', 'linearizable'].includes(outcome.receipt.guarantee)
    const settings = node.generationOf(bucket) === generation ? node.getBucket(bucket).settings : null
    this.#writes.push({ bucket, key, generation, isStrict, settings })
  }

  /**
   * Call just before a running host loses its disk. A write that it holds must survive if another replica that serves reads
   * has it durably. A member that is `removed` does not count (E12).
   */
  noteLostDisk(loser: Host, removed: ReadonlySet<string>): void {
    const ring = loser.node?.components?.membership.ring
    if (!ring) return
    const others = this.#world.cluster.hosts.filter((host) => host !== loser && !removed.has(host.name))
    for (const write of this.#writes) {
      const partition = partitionWith(loser, write)
      if (partition === undefined) continue
      const { readers } = ring.quorumsOf(partition)
      const hasOtherCopy = others.some(
        (host) => readers.includes(host.name) && partitionWith(host, write) === partition,
      )
      if (!hasOtherCopy) this.#excused.add(write)
    }
  }

  /** A conditional creation, which found the bucket missing in `generation`, has just been acknowledged. */
  noteCreation(node: QuorateNode, bucket: string, generation: number): void {
    const stored = storedNameOf(bucket, generation)
    const earlier = this.#creators.get(stored)
    if (this.#judges('creations') && earlier !== undefined)
      this.#report(`both ${earlier} and ${node.name} created ${bucket} on the condition that it was missing`)
    this.#creators.set(stored, node.name)
  }

  /** A clear or deletion that began in `generation` has just been acknowledged. */
  checkEnded(node: QuorateNode, bucket: string, generation: number): void {
    const { cluster } = this.#world
    if (node.generationOf(bucket) !== generation + 1 || !this.#judges('acknowledgements', this.#loss)) return
    const { members, preferenceLists } = node.status.ring(this.#settingsOf(bucket, generation).n)
    const isBehind = members.map(
      ({ name }) => (cluster.host(name).node?.components?.buckets.generationOf(bucket) ?? Infinity) <= generation,
    )
    if (preferenceLists.some((list) => 2 * list.filter((member) => isBehind[member]).length > list.length))
      this.#report(
        `${node.name} acknowledged the end of generation ${generation} of ${bucket}, which a quorum still serves`,
      )
  }

  /** Call once the cluster has converged. */
  async finish(): Promise<void> {
    const { cluster } = this.#world
    const unsettled = (): Host | undefined =>
      cluster.hosts.find(({ node }) => {
        const buckets = node?.components?.buckets
        return !buckets || buckets.promises.open.size + buckets.leftBehind.size > 0 || !node.readiness().ready
      })
    if (!(await cluster.time.runUntilCondition(() => !unsettled(), SETTLE_MS)))
      return this.#report(`${unsettled()?.name} still has an open promise, or writes to set aside`)
    const host = cluster.hosts[0] as Host
    const files = [...cluster.everyHost].flatMap(({ disk }) => [...disk.syncedImage()])
    const setAside = Buffer.concat(files.flatMap(([name, bytes]) => (name.endsWith('.jsonl') ? [bytes] : [])))
    await cluster.time.runToCompletion(Promise.all(this.#writes.map((write) => this.#check(host, write, setAside))))
    for (const bucket of this.#buckets) {
      const options = { bucket, ...FINAL_WRITE, timeoutMs: TIMEOUT_MS }
      const put = ask(this.#world, host, Infinity, ({ operations }) => operations.put(options))
      const outcome = await cluster.time.runToCompletion(put)
      if (this.#judges('final writes') && outcome?.type !== 'stored')
        this.#report(`a write to ${bucket} is ${outcome?.type} after all faults have ended`)
    }
  }

  async #check(host: Host, write: Write, setAside: Buffer): Promise<void> {
    const { bucket, key, generation, isStrict, settings } = write
    const excuse = this.#excused.has(write) ? 'its only copy was on a lost disk' : !isStrict && this.#loss
    if (!this.#judges('writes', excuse)) return
    const what = `the ${isStrict ? 'strict ' : ''}write of ${key} in generation ${generation} of ${bucket}`
    const fixed = this.#settingsOf(bucket, generation)
    if (settings && fixedSettingChanged(settings, fixed))
      return this.#report(`${what} had ${modeOf(settings)}, and the generation has ${modeOf(fixed)}`)
    const last = host.node?.generationOf(bucket)
    if (generation === last && isStrict) {
      const options = { bucket, key, timeoutMs: TIMEOUT_MS }
      const read = await ask(this.#world, host, Infinity, (_front, node) => node.coordinator.get(options))
      if (read?.type !== 'found') this.#report(`${what} is ${read?.type}`)
    }
    const next = this.#sightingsOf(bucket, generation + 1)
    const isEndedByCreation =
      next.length > 0 && next.every(({ entry }) => entry.revision > 0 && fixedSettingChanged(entry.settings, fixed))
    if (!isEndedByCreation) return
    if (isStrict) this.#report(`a creation dropped ${what}`)
    else if (generation + 1 === last && this.#judges('writes set aside') && !setAside.includes(`{"key":"${key}"`))
      this.#report(`a creation did not set aside ${what}`)
  }

  get #loss(): string | false {
    if (!this.#isUntouched()) return 'a storage was lost'
    return isMovingSince(this.#world, 0) && 'the members changed'
  }

  #judges(what: string, excuse: string | false = false): boolean {
    return this.#world.violations.judges(`G24 ${what}`, lossOf(this.#world), excuse)
  }

  #report(what: string): void {
    this.#world.violations.add('G24', what)
  }
}

/** The partition in which the host has the write durably, if any. */
function partitionWith(host: Host, { bucket, generation, key }: Write): PartitionId | undefined {
  const storage = storageOf(host)
  if (!storage) return undefined
  const stored = storedNameOf(bucket, generation)
  return storage
    .partitions()
    .find((partition) => (storage.memtable.get(partition, stored, key)?.lsn ?? Infinity) <= storage.syncedLsn)
}

function modeOf({ conflict, n }: BucketSettings): string {
  return `conflict=${conflict} n=${n}`
}
