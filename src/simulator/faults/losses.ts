// Limits data loss to what G1 tolerates: at most W − 1 disks between two completed repairs. A fault must ask
// `mayLose()` before it destroys anything.

import { formatDot } from '../../core/causality/dot.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import type { Storage } from '../../dynamo/storage/storage.ts'
import { primaryKnows, primariesOf, recordAt, storageOf } from '../evidence/holdings.ts'
import type { KeyHistory } from '../evidence/history.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

export class Losses {
  readonly #world: World
  /** Hosts whose copies were destroyed since the last completed repair. */
  readonly #lost = new Set<string>()
  /** The hosts among them that lost more than their unsynced data. */
  readonly #destroyed = new Set<string>()
  #isUntouched = true
  #isGuardAsked = false
  /** Keys for which strict reads are not checked until they are repaired. */
  readonly #suspended = new Set<KeyHistory>()
  /** For each key with `memory` durability, the hosts that crashed with unsynced data for it since its last repair. */
  readonly #ended = new Map<KeyHistory, Set<string>>()

  constructor(world: World) {
    this.#world = world
  }

  /** The hosts without a disk that are draining. Their copies are lost although they still serve. */
  readonly stopping: Set<string> = new Set()

  mayLose(host: string): boolean {
    this.tick()
    const { lossesMax } = this.#world.plan
    return !this.#isGuardAsked && !this.#lost.has(host) && this.#lost.size < lossesMax
  }

  /** Asks the cluster whether a member may be removed. Its answer cannot account for a loss that follows the question. */
  async withoutNewLoss(ask: () => Promise<boolean>): Promise<boolean> {
    if (this.#isGuardAsked) return false
    this.#isGuardAsked = true
    return await ask().finally(() => (this.#isGuardAsked = false))
  }

  /** An unforced removal may come on top of the tolerated losses. Only strict writes are then sure to survive. */
  noteRemoval(host: string): void {
    const isBeyondLimit = !this.mayLose(host) && !this.#destroyed.has(host)
    for (const key of isBeyondLimit ? this.#world.history.keys.values() : [])
      for (const write of key.writes) if (!write.isIn(key.strict)) key.release(write)
    this.note(host)
  }

  /** True if no destroyed copy is awaiting repair. */
  get isWhole(): boolean {
    this.tick()
    return this.#lost.size === 0
  }

  /** True if nothing was ever destroyed, so everything that a client has seen is still on some node. */
  get isUntouched(): boolean {
    return this.#isUntouched && !this.#world.plan.memory
  }

  note(host: string): void {
    this.#isUntouched = false
    this.#lost.add(host)
    this.#destroyed.add(host)
  }

  /**
   * Suspends the checks of these keys, because they lost a copy without any node noticing, or lost more copies than G1
   * tolerates.
   */
  suspend(keys: Iterable<KeyHistory>): void {
    for (const key of keys) {
      key.suspended = true
      key.suspendedAt = this.#world.cluster.time.now
      this.#suspended.add(key)
    }
  }

  /**
   * With `memory` durability, a process loses its unsynced writes when it ends, so a write survives only the loss of
   * fewer than W processes. Strict reads of the key are still checked until as many copies as the bucket's W are lost.
   */
  processEnded(host: Host): void {
    const { plan, history, cluster } = this.#world
    const departed = host.departed.at(-1)
    if (plan.memory || departed?.at !== cluster.time.now) return
    for (const key of history.keys.values()) {
      if (key.settings.durability !== 'memory' || !isAtRisk(departed.storage, key)) continue
      this.#isUntouched = false
      this.#lost.add(host.name)
      const ended = (this.#ended.get(key) ?? new Set()).add(host.name)
      this.#ended.set(key, ended)
      key.lostCopyAt = Infinity
      const copiesLost = ended.union(this.#destroyed).size
      const n = primariesOf(cluster, key).length
      if (copiesLost >= effectiveQuorum(key.settings.w, n || key.settings.n)) this.suspend([key])
      for (const write of key.writes) {
        if (write.open > 0) write.copiesLost = copiesLost
        if (write.required <= copiesLost) key.release(write)
      }
      this.#forgetOnlyCopies(key, host)
    }
  }

  /** An unacknowledged write may have had its only copy on this host, and G1 does not promise that it survives. */
  #forgetOnlyCopies(key: KeyHistory, host: Host): void {
    const others = this.#world.cluster.hosts.filter((one) => one !== host).flatMap((one) => storageOf(one) ?? [])
    const dots = key.writes.filter(({ fate }) => fate !== 'acknowledged').flatMap((write) => write.dots)
    for (const dot of dots) if (!others.some((storage) => primaryKnows(storage, key, dot))) key.forget(dot)
  }

  /** Detects completed repairs. */
  tick(): void {
    const { cluster, history, trace } = this.#world
    if (this.#lost.size === 0 && this.#suspended.size === 0) return
    const isUp = cluster.hosts.every((host) => host.serving && host.node?.components?.bootstrap.isActive === false)
    if (!isUp || this.stopping.size > 0) return
    for (const key of this.#suspended) {
      if (!this.#isEverywhere(key)) continue
      key.suspended = false
      key.quiet = false
      key.suspendedAt = cluster.time.now
      this.#suspended.delete(key)
      trace(`repaired ${key.name}`)
    }
    if (this.#lost.size === 0 || this.#suspended.size > 0) return
    if (![...history.keys.values()].every((key) => this.#isEverywhere(key))) return
    trace(`repair complete: ${[...this.#lost].join()}`)
    this.#lost.clear()
    this.#destroyed.clear()
    for (const key of this.#ended.keys()) key.lostCopyAt = cluster.time.now
    this.#ended.clear()
  }

  /** Whether every primary has received every acknowledged write and, for a key that lost a copy, holds the same versions. */
  #isEverywhere(key: KeyHistory): boolean {
    const { cluster } = this.#world
    const storages = primariesOf(cluster, key).map((primary) => cluster.host(primary).node?.components?.storage)
    // In a bucket with eviction, replicas may hold different keys for ever.
    const hasLost = key.suspended || (this.#ended.has(key) && !key.settings.eviction)
    return storages.every((storage) => {
      if (!storage) return false
      if (hasLost && storages.some((other) => other && heldAt(other, key) !== heldAt(storage, key))) return false
      return key.writes.every((write) => write.acknowledgedDots.every((dot) => primaryKnows(storage, key, dot)))
    })
  }
}

function isAtRisk(storage: Storage, key: KeyHistory): boolean {
  const { memtable, hints, syncedLsn } = storage
  const record = memtable.get(key.partition, key.bucket, key.key)
  // A record may have been stored and evicted since the last sync.
  const lsn = record?.lsn ?? (key.settings.eviction ? storage.lastLsn : 0)
  return lsn > syncedLsn || hints.get(key).some(({ revision }) => revision > syncedLsn)
}

function heldAt(storage: Storage, key: KeyHistory): string {
  const versions = recordAt(storage, key)?.versions ?? []
  return versions.map(({ dot }) => formatDot(dot)).join()
}
