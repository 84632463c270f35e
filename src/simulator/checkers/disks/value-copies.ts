// Checks the part of G21 that concerns all replicas of a value: all copies of a version have the same bytes, and a value is
// lost only if faults destroyed its last intact copies.
//
// The state at the time of a `value-lost` proves nothing, because a node that wrongly discards an intact copy leaves the
// same state. So for each value the checker remembers the primaries that last had a durable, intact copy, and checks
// whether a fault has hit them since.

import { crc32 } from 'node:zlib'
import { formatDot } from '../../../core/causality/dot.ts'
import { isExpiryMarker } from '../../../core/causality/expiry-marker.ts'
import { NO_FILE, refOf } from '../../../core/causality/value-ref.ts'
import type { KeyHistory } from '../../evidence/history.ts'
import { latestRing } from '../../evidence/holdings.ts'
import type { Host } from '../../simulated-cluster.ts'
import { bytesAt, versionsIn } from '../../evidence/stored-values.ts'
import { isMovingSince, type World } from '../../world.ts'

interface Value {
  readonly key: string
  readonly checksum: number
  /** The last primaries that had a durable, intact copy, each with its disk's number of faults at that time. */
  keepers: ReadonlyMap<Host, number>
  keptAt: number
  /** Why the value may be lost, if faults have at some time left no primary with a durable, intact copy. */
  mayBeLost: string | false
  /** When the value last had a damaged copy. `unreadableAt` is when it also had no intact copy on a serving primary. */
  damagedAt: number
  unreadableAt: number
}

/** One value's copies at one moment. */
interface Copies {
  readonly keepers: Map<Host, number>
  /** The hosts whose file lacks the value. */
  readonly rotten: Host[]
  isDamaged: boolean
  isReadable: boolean
}

/** Covers the time between two checks. */
const SLACK_MS = 100

export class ValueCopies {
  /** Whether the last check found a damaged copy. */
  hasDamage = false
  readonly #world: World
  /** By key and dot. */
  readonly #values = new Map<string, Value>()

  constructor(world: World) {
    this.#world = world
  }

  /** Call periodically, and after each fault that damages a value. */
  check(): void {
    const { now } = this.#world.cluster.time
    this.hasDamage = false
    for (const [value, { keepers, rotten, isDamaged, isReadable }] of this.#copies()) {
      this.hasDamage ||= isDamaged
      if (isDamaged) value.damagedAt = now
      if (isDamaged && !isReadable) value.unreadableAt = now
      if (keepers.size > 0) Object.assign(value, { keepers, keptAt: now })
      else if (isDamaged)
        value.mayBeLost ||=
          ((value.keepers.size === 0 ||
            [...value.keepers].some(([host, faults]) => faultsOf(host) !== faults || rotten.includes(host))) &&
            'faults hit the copy of every primary') ||
          // A node that gives up a partition cannot know that the new primaries' copies have been damaged.
          (isMovingSince(this.#world, value.keptAt) && 'the last copy was on a former primary')
    }
  }

  #copies(): Map<Value, Copies> {
    const { cluster, violations } = this.#world
    const ring = latestRing(cluster)
    const all = new Map<Value, Copies>()
    for (const host of cluster.hosts) {
      const { disk, name } = host
      const departed = host.departed.at(-1)
      const storage = host.node?.components?.storage ?? (departed?.dataLosses === disk.dataLosses && departed.storage)
      if (!storage) continue
      // Until the move of a value is synced, a crash can bring back its reference to a damaged file.
      const isSettled = storage.syncedLsn === storage.lastLsn || faultsOf(host) === 0
      for (const { partition, bucket, key, version, lsn } of versionsIn(storage)) {
        if (version.content === null || isExpiryMarker(version)) continue
        const ref = refOf(version)
        const id = `${bucket}/${key} ${formatDot(version.dot)}`
        const checksum = ref?.checksum ?? crc32(version.content.bytes)
        const value = this.#valueOf(id, `${bucket}/${key}`, checksum)
        if (value.checksum !== checksum) violations.add('G21', `${name} holds another write's value as ${id}`)
        const copies: Copies = all.get(value) ?? { keepers: new Map(), rotten: [], isDamaged: false, isReadable: false }
        all.set(value, copies)
        if (ref !== null && bytesAt(disk, ref) === null) {
          copies.isDamaged = true
          if (ref.file !== NO_FILE) copies.rotten.push(host)
        } else if (ring?.isPrimary(partition, name)) {
          copies.isReadable ||= host.serving
          if (isSettled && lsn <= storage.syncedLsn) copies.keepers.set(host, faultsOf(host))
        }
      }
    }
    return all
  }

  #valueOf(id: string, key: string, checksum: number): Value {
    let value = this.#values.get(id)
    if (value === undefined) {
      const never = { keptAt: -Infinity, damagedAt: -Infinity, unreadableAt: -Infinity }
      this.#values.set(id, (value = { key, checksum, keepers: new Map(), mayBeLost: false, ...never }))
    }
    return value
  }

  /** Whether the key had a damaged copy at some time since then. */
  wasDamaged({ name }: KeyHistory, since: number): boolean {
    this.check()
    return this.#values.values().some(({ key, damagedAt }) => key === name && damagedAt >= since - SLACK_MS)
  }

  /** Checks a `value-lost` answer to a request that began at `startedAt`. */
  checkLost({ name }: KeyHistory, host: string, startedAt: number): void {
    this.check()
    const isLost = ({ key, mayBeLost, unreadableAt }: Value): boolean =>
      key === name && mayBeLost !== false && unreadableAt >= startedAt - SLACK_MS
    if (!this.#values.values().some(isLost))
      this.#world.violations.add(
        'G21',
        `${host} answers value-lost for ${name}, though faults have left an intact copy`,
      )
  }

  /** Checks that, once the cluster is idle, a copy is still damaged only if faults have destroyed every copy of that value. */
  checkAtRest(): void {
    this.check()
    const { cluster, violations } = this.#world
    for (const [id, { damagedAt, mayBeLost }] of this.#values) {
      const isDamaged = damagedAt === cluster.time.now
      if (violations.judges('G21 values at rest', isDamaged && mayBeLost) && isDamaged)
        violations.add('G21', `${id} has a damaged copy at rest, though faults have left an intact one`)
    }
  }
}

function faultsOf({ disk }: Host): number {
  return disk.dataLosses + disk.valueFaults
}
