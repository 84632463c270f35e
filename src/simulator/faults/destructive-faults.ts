// Faults that destroy copies: a wiped disk, corruption at rest, read errors, a record lost from memory and a restored
// old backup. Every loss is recorded in `losses.ts`, which limits how many can happen at a time. Corruption that a node
// fails to detect is a G13 violation.

import { sameTokenTombstones } from '../../core/at-most-once/attempts.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import type { KeyRecord } from '../../core/causality/record.ts'
import { refOf } from '../../core/causality/value-ref.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { numberOf, valuesName } from '../../dynamo/storage/format/file-header.ts'
import { PackedMemtable } from '../../dynamo/storage/memtable/packed-memtable.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import type { KeyHistory } from '../evidence/history.ts'
import { primariesOf, recordAt } from '../evidence/holdings.ts'
import type { FaultKind } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import type { Corruption } from '../machines/simulated-disk.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { FaultContext } from './fault-context.ts'

/** Longer than any operation. */
const QUIET_MS = 3000
/** How many milliseconds to wait for a moment at which everything is synced. */
const STILL_TRIES = 50

export class DestructiveFaultKinds {
  readonly #context: FaultContext
  /** Hosts that were restored from an old backup and have not served since. */
  readonly #outdated = new Set<string>()

  constructor(context: FaultContext) {
    this.#context = context
    const { cluster } = context.world
    const readAgain = ({ disk }: Host): void => void (disk.faults = { ...disk.faults, readError: 0 })
    cluster.onServing.push(readAgain)
    cluster.onEnd.push(readAgain)
    cluster.onEnd.push(({ name, exclusion }) => {
      if (exclusion === 'outdated') this.#outdated.delete(name)
    })
    // The host serves from an old backup, so no peer that could detect the rollback has done so.
    cluster.onServing.push(({ name }) => {
      if (this.#outdated.delete(name)) context.world.disksTrusted = false
    })
  }

  async wipe(durationMs: number): Promise<void> {
    const { world, random, losses } = this.#context
    const host = this.#expendable()
    if (!host) return
    this.#context.note('wipe', `${host.name} for ${durationMs.toFixed(0)}`)
    losses.note(host.name)
    world.cluster.crash(host, random.pick(['reset', 'silent']), true)
    host.disk.wipe()
    await this.#context.operator.backAfter(host, durationMs)
  }

  /**
   * Flips bits in the middle of files. Half of the time it flips a single bit in the WAL, because with several flips a
   * detected one would hide an undetected one. Sometimes a whole file is lost instead.
   */
  rot(durationMs: number): Promise<void> {
    const isLog = (name: string): boolean => numberOf('segment', name) !== null
    if (this.#context.random.chance(0.5))
      return this.#corrupt('bit-rot', durationMs, ({ disk }) => places(disk.rotBeforeLastSync(isLog)))
    const flips = this.#context.random.integer(0, 4)
    if (flips === 0) return this.#corrupt('bit-rot', durationMs, (host) => this.#loseFile(host))
    return this.#corrupt('bit-rot', durationMs, ({ disk }) =>
      places(...Array.from({ length: flips }, () => disk.rotBeforeLastSync())),
    )
  }

  #loseFile({ disk }: Host): string {
    const names = disk.names().filter((name) => /^(manifest|log-\d+|checkpoint-\d+)$/.test(name))
    if (names.length === 0) return ''
    const name = this.#context.random.pick(names)
    disk.lose(name)
    return `all of ${name}`
  }

  /** Moves a sector to the wrong offset in its file. */
  misdirect(durationMs: number): Promise<void> {
    return this.#corrupt('misdirected-write', durationMs, ({ disk }) => places(disk.misplaceBeforeLastSync()))
  }

  /**
   * Fails some reads of one start with EIO. The data is readable again at the next start, when it is older than
   * everything written since.
   */
  failReads(durationMs: number): Promise<void> {
    const readError = this.#context.random.pick([0.2, 0.5, 0.8])
    return this.#corrupt('failed-read', durationMs, ({ disk }) => {
      disk.faults = { ...disk.faults, readError }
      return `${100 * readError} %`
    })
  }

  /**
   * Corrupts data at rest, which must be either detected or harmless. `inject` describes what it did. It returns '' if
   * it found nothing to corrupt, and the fault then counts as a power cut.
   */
  async #corrupt(kind: FaultKind, durationMs: number, inject: (host: Host) => string): Promise<void> {
    const { time, losses } = this.#context
    const host = this.#expendable()
    const before = host?.node?.components?.storage
    if (!host || !before) return
    const clocks = await this.#clocksWhenSynced(before)
    if (host.node?.components?.storage !== before || !losses.mayLose(host.name)) return
    losses.note(host.name)
    this.#context.end(host, 'reset', true)
    const done = inject(host)
    this.#context.note(done === '' ? 'power-cut' : kind, `${host.name} ${done}`)
    const { starts } = host
    await this.#context.operator.backAfter(host, durationMs)
    const { node } = host
    // If another fault restarted the host first, that earlier start was the one to report the corruption.
    if (!node || host.starts !== starts + 1 || done === '') return
    while (host.node === node && !host.serving) await wait(time, 50)
    const after = host.node?.components?.storage
    if (host.node !== node || !after) return
    // Recovery reported no corruption, so nothing that was synced may be missing.
    if (after.recovery.corrupted.length === 0 && !after.recovery.isNew) this.#expectAll(host, clocks, after)
  }

  /**
   * Removes one record from one primary's memtable and Merkle tree, which only a tree comparison can detect. All
   * primaries must agree on the key, and clients must leave it alone: a later write would create a new record there
   * that looks as if it had superseded the lost one.
   */
  async loseRecord(): Promise<void> {
    const { world, time, random, losses } = this.#context
    const { cluster, history, plan } = world
    if (!plan.repairOptions.antiEntropy || !losses.isWhole) return
    const keys = [...history.keys.values()].filter((key) => !key.quiet && this.#canLoseRecord(key))
    if (keys.length === 0) return
    const key = random.pick(keys)
    // Wait for operations in progress, including background read repair, to finish.
    key.quiet = true
    await wait(time, QUIET_MS)
    const primaries = primariesOf(cluster, key)
    const host = primaries.length > 0 ? cluster.host(random.pick(primaries)) : null
    const components = host?.node?.components
    const isPossible = losses.isWhole && key.busy === 0 && this.#canLoseRecord(key)
    if (!isPossible || !host || !components || !(components.storage.memtable instanceof PackedMemtable)) {
      key.quiet = false
      return
    }
    this.#context.note('lost-record', `${key.name} at ${host.name}`)
    losses.note(host.name)
    losses.suspend([key])
    // The removal is not logged, so a restart can bring the record back after its value files have gone.
    for (const ref of recordAt(components.storage, key)?.versions.map(refOf) ?? [])
      if (ref) host.disk.damagedValueFiles.add(valuesName(ref.file))
    host.disk.valueFaults++
    components.storage.memtable.remove(key.partition, key.bucket, key.key)
    components.indexes.forget(key.partition)
  }

  /**
   * Restores an earlier image of a data directory. If no peer detects it, most guarantees are suspended (see
   * `disksTrusted`).
   */
  async oldDisk(durationMs: number): Promise<void> {
    const { world, time, losses, operator } = this.#context
    const host = this.#expendable()
    if (!host) return
    const image = host.disk.syncedImage()
    await wait(time, durationMs)
    if (!losses.mayLose(host.name) || operator.keepsDown(host)) return
    this.#context.note('old-disk', `${host.name} as ${durationMs.toFixed(0)} ago`)
    losses.note(host.name)
    world.cluster.crash(host, 'reset', true)
    host.disk.rollBack(image)
    this.#outdated.add(host.name)
    await operator.backAfter(host, durationMs)
  }

  /** Picks a host whose copies may be destroyed, whether or not it is running. */
  #expendable(): Host | null {
    return this.#context.victim(({ name }) => this.#context.losses.mayLose(name))
  }

  /**
   * Copies the partition clocks at a moment when everything is synced. They reveal a lost batch even if its writes were
   * later superseded. Returns an empty map if no such moment comes in time.
   */
  async #clocksWhenSynced(storage: Storage): Promise<ReadonlyMap<PartitionId, DotSet>> {
    for (let left = STILL_TRIES; storage.lastLsn > storage.syncedLsn; left--) {
      if (left === 0) return new Map()
      await wait(this.#context.time, 1)
    }
    return new Map(storage.partitions().map((partition) => [partition, storage.clockOf(partition).clone()]))
  }

  #expectAll(host: Host, clocks: ReadonlyMap<PartitionId, DotSet>, after: Storage): void {
    const { violations, trace } = this.#context.world
    for (const [partition, clock] of clocks) {
      const lost = clock.subtract(after.clockOf(partition))
      if (lost.isEmpty) continue
      violations.add(
        'G13',
        `${host.name} started on corrupt data without reporting it, and lacks ${lost.toString()} of partition ${partition}`,
      )
    }
    trace(`checked ${host.name} for unreported corruption`)
  }

  #canLoseRecord(key: KeyHistory): boolean {
    const { cluster } = this.#context.world
    // A node that is being streamed the partition would treat the lost record as superseded.
    if (cluster.isChanging) return false
    // No Merkle tree covers a bucket with eviction.
    if (key.settings.eviction) return false
    if (key.suspended || key.settings.durability === 'memory' || cluster.serving.length < cluster.hosts.length)
      return false
    if (cluster.hosts.some(({ node }) => (node?.components?.storage.hints.get(key).length ?? 0) > 0)) return false
    const records = primariesOf(cluster, key).map((primary) => {
      const storage = cluster.host(primary).node?.components?.storage
      return (storage && recordAt(storage, key)) ?? null
    })
    const [first] = records
    return (
      records.length > 1 &&
      !!first &&
      records.every((record) => record && hasValueWithoutTtl(record) && agree(record, first))
    )
  }
}

function places(...corruptions: readonly (Corruption | null)[]): string {
  return corruptions.flatMap((at) => (at ? `${at.name}@${at.position}` : [])).join(' ')
}

function hasValueWithoutTtl({ versions }: KeyRecord): boolean {
  return versions.length > 0 && versions.every((version) => version.content !== null && version.expiresAtMs === null)
}

function agree(a: KeyRecord, b: KeyRecord): boolean {
  const dots = ({ versions }: KeyRecord): DotSet => DotSet.of(...versions.map(({ dot }) => dot))
  return dots(a).equals(dots(b)) && sameTokenTombstones(a.tokenTombstones, b.tokenTombstones)
}
