// Writes records into one bucket, in concurrent batches. `record-job.ts` decides what each key needs.
//
// Invariant: the records of one key are written in the order in which they were added, one at a time.

import { randomBytes } from 'node:crypto'
import type { Route } from '../../clients/client/retries/attempts.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { ExportRecord, Value } from '../../support/export-record.ts'
import { quote } from '../command/text.ts'
import type { Bucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { plainValueOf, whyNotOfType } from './data-types.ts'
import { runKeyJobs } from './key-loop.ts'
import { RecordJob, type RecordOptions, type RecordTarget } from './record-job.ts'
import { wantedValues } from './write-plan.ts'
import { type Batch, type Coordinators, WriteQueue } from './write-queue.ts'

export interface WriterOptions extends RecordOptions {
  /** The number of records in flight. */
  readonly concurrency: number
  /** Whether there are enough records to give each member batches of its own keys. */
  readonly isBulk?: boolean
  readonly w?: Level | undefined
  /** The levels at which stored values are read. Each is tried after the one before it has failed. */
  readonly readLevels: readonly Level[]
  /** The records are known to come from a bucket of plain values, so none is taken for a counter, set or map. */
  readonly isPlain?: boolean
  /**
   * Called once for each way in which values are converted to the bucket's mode, and once if lost values are replaced.
   */
  readonly onConversion: (notice: string) => void
  /** Returns further headers for the requests of a batch. */
  readonly headers?: () => Readonly<Record<string, string>>
}

export class BucketWriter {
  readonly #connection: ClusterConnection
  readonly #bucket: Bucket
  readonly #options: WriterOptions
  readonly #target: RecordTarget
  readonly #notices = new Set<string>()
  readonly #queue: WriteQueue<RecordJob>
  #readsFirst = false
  #isStopped = false
  #isScheduled = false
  #changed = Promise.withResolvers<void>()
  #error: Error | null = null

  constructor(connection: ClusterConnection, bucket: Bucket, options: WriterOptions) {
    this.#connection = connection
    this.#bucket = bucket
    this.#options = options
    this.#queue = new WriteQueue(options.concurrency, this.#coordinators())
    const hasIdempotencyKeys = bucket.dataType !== null || (bucket.hasSiblings && options.onDoubt === undefined)
    const id = randomBytes(12).toString('base64url')
    const lostNotice = `${quote(bucket.name)} has keys with a lost value, which are replaced together with any siblings`
    let jobs = 0
    this.#target = {
      ...options,
      bucket,
      policy: options.policy === 'add' && !bucket.hasSiblings ? 'replace' : options.policy,
      newId: () => (hasIdempotencyKeys ? `${id}-${jobs++}` : null),
      readsFirst: () => this.#readsFirst,
      onLostValue: () => this.#notifyOnce(lostNotice),
    }
  }

  /** Resolves when there is room for the next record. `label` comes back with the outcome. */
  async add(record: ExportRecord, label: string): Promise<void> {
    const { key } = record
    const values = wantedValues(record.values, this.#bucket.hasSiblings).map((value) => this.#converted(value))
    if (values.length === 0) return this.#options.onOutcome({ type: 'expired' }, key, label)
    const { dataType } = this.#bucket
    const reason = dataType && values[0] && whyNotOfType(dataType, values[0])
    if (reason) return this.#options.onOutcome({ type: 'failed', reason }, key, label)
    if (dataType && values[0]?.meta.length) this.#notify('so the metadata of values is dropped')
    this.#queue.add(new RecordJob(this.#target, record, values, label))
    // The dispatch is deferred, so that records that are added in the same iteration of the event loop share a batch.
    if (!this.#isScheduled) setImmediate(() => this.#dispatch())
    this.#isScheduled = true
    if (this.#error !== null || !this.#queue.wantsMore) await this.#until(() => this.#queue.wantsMore)
  }

  /** Drops the queued records, and retries nothing more. */
  stop(): void {
    this.#isStopped = true
  }

  /** Resolves when every record has its outcome, or was dropped by `stop`. */
  finish(): Promise<void> {
    return this.#until(() => this.#queue.isIdle)
  }

  async #until(holds: () => boolean): Promise<void> {
    while (this.#error === null && !holds()) await this.#changed.promise
    if (this.#error !== null) throw this.#error
  }

  #converted(value: Value): Value {
    const { dataType, isAtomic } = this.#bucket
    const plain = dataType || this.#options.isPlain ? value : plainValueOf(value, isAtomic)
    if (plain !== value) this.#notify('so counters, sets and maps are stored as plain numbers, arrays and objects')
    return plain
  }

  #notify(effect: string): void {
    const { name, settings } = this.#bucket
    this.#notifyOnce(`${quote(name)} has conflict=${String(settings['conflict'])}, ${effect}`)
  }

  #notifyOnce(notice: string): void {
    if (!this.#notices.has(notice)) this.#options.onConversion(notice)
    this.#notices.add(notice)
  }

  #dispatch(): void {
    this.#isScheduled = false
    if (this.#isStopped) this.#queue.clear()
    for (;;) {
      const batch = this.#queue.take()
      if (batch === null) break
      void this.#carryOut(batch)
        .catch((error: unknown) => {
          this.#error ??= error instanceof Error ? error : new Error(String(error))
          this.stop()
        })
        .then(() => {
          this.#queue.release(batch)
          return this.#dispatch()
        })
    }
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }

  /**
   * Chooses the member that coordinates each write of a bulk load: the key's first primary replica. If every member is
   * a replica, any of them will do, except in an atomic, counter, set or map bucket.
   */
  #coordinators(): Coordinators {
    const { placement } = this.#connection
    const { isAtomic, dataType, replicas } = this.#bucket
    const isRouted = (): boolean =>
      this.#options.isBulk === true && placement.memberCount > (isAtomic || dataType !== null ? 1 : replicas)
    return {
      count: () => (isRouted() ? placement.memberCount : 1),
      nameOf: (key) => (isRouted() ? (placement.primariesOf(this.#routeOf(key))[0] ?? null) : null),
    }
  }

  #routeOf(key: string): Route {
    const { n } = this.#bucket.settings
    return { bucket: this.#bucket.name, key, n: typeof n === 'number' ? n : undefined }
  }

  async #carryOut({ member, jobs }: Batch<RecordJob>): Promise<void> {
    const { readLevels, w, headers } = this.#options
    await runKeyJobs(this.#connection, jobs, {
      bucket: this.#bucket.name,
      levels: readLevels,
      headers: { ...headers?.(), ...(w && { 'quorate-w': String(w) }) },
      route: member === null || jobs[0] === undefined ? null : this.#routeOf(jobs[0].key),
      isStopped: () => this.#isStopped,
    })
    this.#readsFirst = jobs.filter(({ created }) => created).length < jobs.length / 2
  }
}
