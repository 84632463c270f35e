// The latest changes in each partition, for buckets with a change feed. A consumer that is nearly up to date is served
// from them without a scan.
//
// Invariant: a log names every key whose record has changed since the partition's clock was `base`.

import type { Dot } from '../../core/causality/dot.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import { ownedText } from '../../owned.ts'
import type { Storage } from '../storage/storage.ts'

interface Change {
  readonly bucket: string
  readonly key: string
  readonly dots: readonly Dot[]
}

interface Log {
  readonly base: DotSet
  readonly changes: Change[]
  bytes: number
}

/** The limit for the newer logs of all partitions together. The older logs can take the same amount. */
const BYTES_MAX = 8 << 20
const CHANGE_BYTES = 160

export class RecentChanges {
  readonly #storage: Storage
  readonly #partitions: () => number
  #buckets: ReadonlySet<string> = new Set()
  /** The logs of each partition: at most two, the newer last. */
  readonly #logs = new Map<PartitionId, Log[]>()

  constructor(storage: Storage, partitions: () => number) {
    this.#storage = storage
    this.#partitions = partitions
  }

  /** Sets the buckets with a feed, by stored name. */
  follow(buckets: ReadonlySet<string>): void {
    if (buckets.size === 0 || !buckets.isSubsetOf(this.#buckets)) this.#logs.clear()
    this.#buckets = buckets
  }

  /** Logs a change after its record was stored. `dots` are those that came with the change. */
  add(partition: PartitionId, bucket: string, key: string, dots: readonly Dot[]): void {
    if (this.#buckets.size === 0 || !this.#buckets.has(bucket)) return
    const log = this.#logsOf(partition).at(-1) as Log
    log.changes.push({ bucket: ownedText(bucket), key: ownedText(key), dots })
    log.bytes += CHANGE_BYTES + bucket.length + key.length
    if (log.bytes * this.#partitions() > BYTES_MAX) this.#logs.set(partition, [log, this.#newLog(partition)])
  }

  /** The keys with this prefix that may have changed since `seen`, or null if the logs do not reach back that far. */
  since(partition: PartitionId, bucket: string, prefix: string, seen: DotSet): Set<string> | null {
    const logs = this.#logsOf(partition)
    const first = logs.findLastIndex(({ base }) => base.isSubsetOf(seen))
    if (first < 0 || !this.#buckets.has(bucket)) return null
    const keys = new Set<string>()
    for (const { changes } of logs.slice(first)) {
      for (const change of changes) {
        if (change.bucket !== bucket || !change.key.startsWith(prefix)) continue
        // A change without dots cannot be compared with the consumer's clock.
        const mayBeNew = change.dots.length === 0 || change.dots.some((dot) => !seen.has(dot))
        if (mayBeNew) keys.add(change.key)
      }
    }
    return keys
  }

  #logsOf(partition: PartitionId): Log[] {
    if (!this.#logs.has(partition)) this.#logs.set(partition, [this.#newLog(partition)])
    return this.#logs.get(partition) as Log[]
  }

  #newLog(partition: PartitionId): Log {
    return { base: this.#storage.clockOf(partition).clone(), changes: [], bytes: 0 }
  }
}
