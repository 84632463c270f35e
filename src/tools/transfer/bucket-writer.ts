// Writes records into one bucket, in concurrent batches, so that writing them again changes nothing.
//
// A record is first offered with `If-None-Match: *`, which costs one operation for a new key. If the key exists, it is
// read and `write-plan.ts` decides. While most keys exist, the read comes first. It always does for counters, sets
// and maps, which take no such condition.
//
// A put with an unknown outcome is repeated after another read, and its condition keeps a late attempt from replacing a
// newer value. But a read cannot find a write that a dying node left on one replica. Where repeating that write would
// add a sibling or increment a counter twice, each put carries an idempotency key instead, which the cluster stores for
// a day. The idempotency key is random, because one made from the content would keep a deleted value from being
// imported again.
//
// Invariant: the records of one key are written in the order in which they were added, one at a time.

import { randomBytes } from 'node:crypto'
import type { Failure } from '../../clients/client/operations.ts'
import type { Route } from '../../clients/client/retries/attempts.ts'
import { quote } from '../command/text.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { Bucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { areEqual, changesOf, exportedTypeOf, plainValueOf, whyNotOfType } from './data-types.ts'
import type { Attempt } from './attempt.ts'
import { type Found, isBatchable, KeyStore, type Put, readInGroups } from './key-store.ts'
import { type ExportRecord, mayNotFitHeaders, sizeOf, type Value } from '../../support/export-record.ts'
import { areOldestOf, planWrite, type Policy, wantedValues } from './write-plan.ts'
import { type Batch, type Coordinators, WriteQueue } from './write-queue.ts'

export interface WriterOptions {
  readonly policy: Policy
  /** The number of records in flight. */
  readonly concurrency: number
  /** Whether there are enough records to give each member batches of its own keys. */
  readonly isBulk?: boolean
  readonly w?: Level | undefined
  /** The `Quorate-TTL` of values that have no expiry date. */
  readonly ttl?: string | undefined
  /** The levels at which stored values are read. Each is tried after the one before it has failed. */
  readonly readLevels: readonly Level[]
  /** The records are known to come from a bucket of plain values, so none is taken for a counter, set or map. */
  readonly isPlain?: boolean
  /**
   * Called once for each way in which values are converted to the bucket's mode, and once if lost values are replaced.
   */
  readonly onConversion: (notice: string) => void
  /** Also replaces a key whose siblings would otherwise end up in another order than the record's. */
  readonly ordersSiblings?: boolean
  /**
   * If set, the writer only reads, and reports the outcomes that the writes would have. `whyRefused` stands in for the
   * node's checks.
   */
  readonly dryRun?: { readonly whyRefused: (value: Value) => string | null } | undefined
  /** Further headers of every request. */
  readonly headers?: Readonly<Record<string, string>>
  /** Called for a put that has failed and may still take effect. The caller removes any sibling that this leaves. */
  readonly onDoubt?: (key: string) => void
  readonly onOutcome: (outcome: Outcome, key: string, label: string) => void
}

export type Outcome =
  | { readonly type: 'written'; readonly created: boolean; readonly siblings: number }
  | { readonly type: 'unchanged'; readonly siblings: number }
  | { readonly type: 'kept' | 'expired' }
  | { readonly type: 'failed'; readonly reason: string; readonly refusal?: Failure }

/** One record on its way into the bucket. */
class Job {
  readonly key: string
  readonly label: string
  readonly values: readonly Value[]
  readonly bytes: number
  /** Its number within the writer, which is part of its puts' idempotency keys. */
  readonly id: number
  /**
   * Whether the record may exceed the limits of an ordinary write, as it can after concurrent writes in its source. Its
   * puts then ask the node to relax those limits.
   */
  readonly mayExceedLimits: boolean
  /** What remains to be written, in order. Null if the key must be read first. */
  puts: Put[] | null = null
  hasRead = false
  /**
   * Whether a put without an idempotency key had an unknown outcome. It may have reached too few replicas, so the value
   * is written again even if a read finds it.
   */
  isInDoubt = false
  /** Another client has changed the key since a read, and may do so faster than this writer can follow. */
  isContended = false
  /** Whether the read of a counter, set or map has found no value. */
  wasAbsent = false
  created = false
  /** The number of values that the key had after the job's latest put; null before the first. */
  siblings: number | null = null
  /** Why the last attempt failed, if another one may succeed. */
  failure: Failure | null = null
  isDone = false

  constructor(record: ExportRecord, label: string, values: readonly Value[], id: number, mayExceedLimits: boolean) {
    this.key = record.key
    this.label = label
    this.values = values
    this.bytes = sizeOf(record)
    this.id = id
    this.mayExceedLimits = mayExceedLimits
  }
}

/** The allowed error of an expiry that was sent as a TTL, and the allowed skew between a node's clock and this one. */
export const TTL_TOLERANCE_MS: number = 5_000

export class BucketWriter {
  readonly #connection: ClusterConnection
  readonly #hasIdempotencyKeys: boolean
  readonly #bucket: Bucket
  readonly #options: WriterOptions
  readonly #policy: Policy
  readonly #id = randomBytes(12).toString('base64url')
  readonly #notices = new Set<string>()
  readonly #queue: WriteQueue<Job>
  #ids = 0
  #readsFirst = false
  #isStopped = false
  #isScheduled = false
  #changed = Promise.withResolvers<void>()
  #error: Error | null = null

  constructor(connection: ClusterConnection, bucket: Bucket, options: WriterOptions) {
    this.#connection = connection
    this.#hasIdempotencyKeys = bucket.dataType !== null || (bucket.hasSiblings && options.onDoubt === undefined)
    this.#bucket = bucket
    this.#options = options
    this.#policy = options.policy === 'add' && !bucket.hasSiblings ? 'replace' : options.policy
    this.#queue = new WriteQueue(options.concurrency, this.#coordinators())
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
    const mayExceedLimits = values.length > 1 || values.some(dataType === null ? mayNotFitHeaders : exportedTypeOf)
    this.#queue.add(new Job(record, label, values, this.#ids++, mayExceedLimits))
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

  async #carryOut({ member, jobs }: Batch<Job>): Promise<void> {
    const { readLevels, w, dryRun } = this.#options
    if (!this.#readsFirst && !dryRun && this.#bucket.dataType === null)
      for (const job of jobs) job.puts = this.#putsOf(job, job.values, { onlyIfAbsent: true })
    const { name } = this.#bucket
    let level = 0
    let open = jobs
    const work = async (attempt: Attempt): Promise<Failure[]> => {
      const r = readLevels[level % readLevels.length]
      const headers = { ...this.#options.headers, 'quorate-r': String(r), ...(w && { 'quorate-w': String(w) }) }
      for (const job of open) job.failure = null
      for (let ready = open; ready.length > 0; ready = ready.filter((job) => !job.isDone && job.failure === null)) {
        await this.#read(new KeyStore(attempt, name, { headers }), ready)
        for (const [relaxesLimits, group] of Map.groupBy(ready, (job) => job.mayExceedLimits))
          await this.#write(new KeyStore(attempt, name, { headers, relaxesLimits }), group)
      }
      open = open.filter(({ isDone }) => !isDone)
      const failures = open.flatMap(({ failure }) => failure ?? [])
      if (failures.some(({ code }) => code === 'quorum-not-met')) level++
      return failures
    }
    const route = member === null || jobs[0] === undefined ? null : this.#routeOf(jobs[0].key)
    const last = await this.#connection.retry(work, undefined, route)
    if (last !== null) for (const job of open) this.#end(job, { type: 'failed', reason: (job.failure ?? last).message })
    this.#readsFirst = jobs.filter(({ created }) => created).length < jobs.length / 2
  }

  async #read(store: KeyStore, jobs: readonly Job[]): Promise<void> {
    const unread = new Map(jobs.filter(({ puts }) => puts === null).map((job) => [job.key, job]))
    for await (const group of readInGroups([...unread.keys()], store)) {
      for (const [key, result] of group) {
        const job = unread.get(key)
        if (job === undefined) continue
        if (result.ok) this.#plan(job, result)
        else if (result.problem?.['absent'] === true) this.#plan(job, { ok: true, values: [], context: null })
        else if (result.code === 'value-lost') this.#replaceLost(job)
        else this.#fail(job, result)
      }
    }
  }

  /**
   * Overwrites a key whose value is lost. No client can read that key until it is overwritten, so every policy allows
   * this.
   */
  #replaceLost(job: Job): void {
    this.#schedule(job, this.#putsOf(job, job.values, { context: 'latest' }), false)
    const notice = 'has keys with a lost value, which are replaced together with any siblings'
    this.#notifyOnce(`${quote(this.#bucket.name)} ${notice}`)
  }

  #plan(job: Job, { values: stored, context, etag }: Found): void {
    job.hasRead = true
    const { dataType } = this.#bucket
    // No increment changes the expiry of a counter that exists.
    const hasSameExpiry = (wanted: Value, held: Value): boolean =>
      dataType === 'counter' || this.#hasSameExpiry(wanted, held)
    const hasSameContent = dataType ? areEqual.bind(null, dataType) : undefined
    let plan = planWrite(job.values, stored, this.#policy, hasSameExpiry, hasSameContent)
    const isMisordered =
      this.#options.ordersSiblings && job.values.length > 1 && !areOldestOf(job.values, stored, hasSameExpiry)
    if ((job.isInDoubt || isMisordered) && plan.type !== 'kept')
      plan = { type: 'write', values: job.values, replaces: stored.length > 0 }
    if (plan.type !== 'write')
      return this.#end(job, plan.type === 'kept' ? { type: 'kept' } : { type: 'unchanged', siblings: stored.length })
    if (dataType !== null) {
      // `latest` lets the write bring back a key that may have been lost.
      const base = stored.length === 0 ? { context: 'latest' } : plan.replaces && { context: context ?? 'latest' }
      job.wasAbsent = stored.length === 0
      return this.#schedule(job, this.#putsOf(job, plan.values, { ...base }, stored[0]), job.wasAbsent)
    }
    const isGuarded = !this.#hasIdempotencyKeys && (!job.isContended || this.#policy === 'keep')
    const onlyIfAbsent = stored.length === 0 && (isGuarded || this.#policy === 'keep')
    const replacing = plan.replaces && { context: context ?? 'latest', ifMatch: isGuarded ? etag : undefined }
    this.#schedule(job, this.#putsOf(job, plan.values, { onlyIfAbsent, ...replacing }), stored.length === 0)
  }

  /** Sets the puts that the job must send. A dry run ends the job instead, so its jobs never have a put to send. */
  #schedule(job: Job, puts: Put[], isAbsent: boolean): void {
    const { dryRun } = this.#options
    if (dryRun === undefined) {
      job.puts = puts
      return
    }
    const [reason] = puts.flatMap(({ value }) => dryRun.whyRefused(value) ?? [])
    if (reason === undefined) this.#end(job, { type: 'written', created: isAbsent, siblings: job.values.length })
    else this.#end(job, { type: 'failed', reason })
  }

  /** Sends one put of each job, so that a sibling is written only after the value that replaces the old ones. */
  async #write(store: KeyStore, jobs: readonly Job[]): Promise<void> {
    const ready = jobs.filter(({ puts, isDone }) => puts !== null && !isDone)
    const results = await store.write(ready.map(({ puts }) => puts?.[0]).filter((put) => put !== undefined))
    for (const [at, job] of ready.entries()) {
      const result = results[at]
      const put = job.puts?.[0]
      if (result?.ok === false && result.outcome === 'unknown') {
        this.#options.onDoubt?.(job.key)
        job.isInDoubt = !this.#hasIdempotencyKeys
        if (job.isInDoubt) job.puts = null
      }
      if (result?.ok) {
        // An increment or update answers 200 also when it creates the key.
        job.created ||= this.#bucket.dataType ? job.wasAbsent : result.status === 201
        job.siblings = result.siblings || 1
        this.#continue(job, job.puts?.slice(1) ?? [])
      } else if (put !== undefined && result?.status === 400 && isDue(put.value)) {
        // A node refuses an expiry that has passed. The next value inherits this put's context and condition.
        const { context, onlyIfAbsent, ifMatch } = put
        const [, next, ...rest] = job.puts ?? []
        this.#continue(job, next ? [{ ...next, context, onlyIfAbsent, ifMatch }, ...rest] : [])
      } else if (result?.code === 'precondition-failed') {
        job.puts = null
        job.isContended = job.hasRead
        // A key that keeps changing between the read and the write must not hold up the batch for ever.
        if (job.hasRead) this.#fail(job, { ...result, fault: 'cluster' })
      } else if (result !== undefined) this.#fail(job, result)
    }
  }

  #continue(job: Job, puts: Put[]): void {
    const { created, siblings } = job
    job.puts = puts
    if (puts.length === 0)
      this.#end(job, siblings === null ? { type: 'expired' } : { type: 'written', created, siblings })
  }

  /** Builds the puts that write `values`. `first` has the context and conditions, which only the first put carries. */
  #putsOf(job: Job, values: readonly Value[], first: Partial<Put>, stored?: Value): Put[] {
    const { dataType } = this.#bucket
    const { ttl } = this.#options
    const puts: Put[] = []
    for (const value of values) {
      for (const change of dataType ? changesOf(dataType, value, stored) : [undefined]) {
        const { context, onlyIfAbsent = false, ifMatch } = puts.length === 0 ? first : {}
        const step = dataType ? puts.length : job.values.indexOf(value)
        puts.push({
          key: job.key,
          // `--ttl` also applies to a value that is marked as having no expiry.
          value: value.expiresAtMs === null && ttl !== undefined ? { ...value, expiresAtMs: undefined } : value,
          ttl,
          idempotencyKey: this.#hasIdempotencyKeys ? `${this.#id}-${job.id}-${step}` : undefined,
          context,
          onlyIfAbsent,
          ifMatch,
          change,
        })
      }
    }
    return puts
  }

  #hasSameExpiry(wanted: Value, { expiresAtMs: held = null }: Value): boolean {
    const { ttl } = this.#options
    if (typeof wanted.expiresAtMs === 'number') {
      // Only a batch stores an expiry to the millisecond. A single request sends a TTL.
      const toleranceMs = isBatchable(wanted) ? 0 : TTL_TOLERANCE_MS
      return held !== null && Math.abs(held - wanted.expiresAtMs) <= toleranceMs
    }
    // A TTL counts from now, so the value is written again to renew it, unless the policy replaces nothing.
    if (ttl !== undefined) return this.#policy === 'keep' || (ttl === 'none' && held === null)
    if (wanted.expiresAtMs === null) return held === null
    return this.#policy !== 'replace' || (held === null && !this.#bucket.hasDefaultTtl)
  }

  #fail(job: Job, failed: Failure): void {
    if (failed.fault !== 'request' && !this.#isStopped) job.failure = failed
    else this.#end(job, { type: 'failed', reason: failed.message, refusal: failed })
  }

  #end(job: Job, outcome: Outcome): void {
    job.isDone = true
    this.#options.onOutcome(outcome, job.key, job.label)
  }
}

function isDue({ expiresAtMs }: Value): boolean {
  return (expiresAtMs ?? Infinity) <= Date.now() + TTL_TOLERANCE_MS
}
