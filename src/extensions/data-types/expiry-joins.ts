// Joins the siblings of a counter, set or map whose expiries differ (`model/key-expiry.ts`). Replicas expire each version by
// itself, so a sibling would otherwise take its additions away while the key lives on, or outlast the key.
//
// Siblings can meet through any write, hint or repair, and the key may never be used again. So each replica watches its own
// records. It waits a little, because a client's next change or another replica's join often does the work.

import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { policyOf } from '../../core/causality/merge-policy.ts'
import type { Version } from '../../core/causality/version.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { idOf, type KeyName, type PartitionId } from '../../core/ring/partition.ts'
import { SweepQueue, type SweepQueueDeps } from '../../dynamo/coordinator/sweep-queue.ts'
import type { Timer } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import { withKeyExpiry } from './model/key-expiry.ts'

export interface ExpiryJoinDeps extends SweepQueueDeps {
  readonly random: Random
  /** Aborts when the node stops. */
  readonly signal: AbortSignal
  readonly settingsOf: (bucket: string) => BucketSettings
  /** This replica's encoded record of the key. */
  readonly recordOf: (name: KeyName) => Parameters<typeof decodeRecord>[0] | undefined
  /** Writes the key's state as one version. */
  readonly join: (name: KeyName) => Promise<unknown>
}

/** A replica waits for between one and two times this. The wait is random, so that one replica is usually the first. */
const WAIT_MS = 200
const RETRY_MS = 2000

export class ExpiryJoins {
  readonly #deps: ExpiryJoinDeps
  readonly #queue: SweepQueue
  readonly #timers = new Map<string, Timer>()

  constructor(deps: ExpiryJoinDeps) {
    this.#deps = deps
    this.#queue = new SweepQueue(deps, { workersMax: 2, keysMax: 32 }, async (names) => {
      await Promise.all(names.map((name) => this.#join(name)))
    })
    deps.signal.addEventListener('abort', () => this.#timers.forEach((timer) => timer.cancel()))
  }

  /** Call it whenever this replica has stored a record. */
  changed(partition: PartitionId, bucket: string, key: string): void {
    if (policyOf(this.#deps.settingsOf(bucket)).servedBy !== 'data-types') return
    const name = { partition, bucket, key }
    const leftMs = this.#timeLeftMs(name)
    if (leftMs !== null) this.#schedule(name, Math.min(WAIT_MS, leftMs / 4))
  }

  #schedule(name: KeyName, waitMs: number): void {
    const { clock, random, signal } = this.#deps
    const id = idOf(name)
    if (signal.aborted || this.#timers.has(id)) return
    const timer = clock.after(waitMs * (1 + random.next()), () => {
      this.#timers.delete(id)
      this.#queue.add(name)
    })
    this.#timers.set(id, timer)
  }

  async #join(name: KeyName): Promise<void> {
    if (this.#timeLeftMs(name) === null) return
    await this.#deps.join(name)
    if (this.#timeLeftMs(name) !== null) this.#schedule(name, RETRY_MS)
  }

  /** The time until the first of the key's siblings expires. Null if they need no join. */
  #timeLeftMs(name: KeyName): number | null {
    const record = this.#deps.recordOf(name)
    if (record === undefined) return null
    const { versions } = decodeRecord(record)
    const nowMs = this.#deps.clock.now()
    const wanted = withKeyExpiry(versions, nowMs)
    if (wanted === versions) return null
    const expiries = versions.flatMap((held, at) => (held === wanted[at] ? [] : [held, wanted[at] as Version]))
    return Math.max(0, Math.min(...expiries.map(({ expiresAtMs }) => expiresAtMs ?? Infinity)) - nowMs)
  }
}
