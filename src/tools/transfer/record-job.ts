// Brings one record into its key, so that writing it again changes nothing.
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

import type { Failure } from '../../clients/client/operations.ts'
import { type ExportRecord, mayNotFitHeaders, sizeOf, type Value } from '../../support/export-record.ts'
import type { Bucket } from './buckets.ts'
import { areEqual, changesOf, exportedTypeOf } from './data-types.ts'
import type { Acknowledgement, KeyJob, Reading, Step, Write } from './key-loop.ts'
import type { Found, Put } from './key-store.ts'
import { areOldestOf, hasSameExpiry, planWrite, type Policy } from './write-plan.ts'

export type Outcome =
  | { readonly type: 'written'; readonly created: boolean; readonly siblings: number }
  | { readonly type: 'unchanged'; readonly siblings: number }
  | { readonly type: 'kept' | 'expired' }
  | { readonly type: 'failed'; readonly reason: string; readonly refusal?: Failure }

/** How records are written, and who learns of it. */
export interface RecordOptions {
  readonly policy: Policy
  /** The `Quorate-TTL` of values that have no expiry date. */
  readonly ttl?: string | undefined
  /** Also replaces a key whose siblings would otherwise end up in another order than the record's. */
  readonly ordersSiblings?: boolean
  /**
   * If set, a job only reads, and reports the outcome that its writes would have. `whyRefused` stands in for the node's
   * checks.
   */
  readonly dryRun?: { readonly whyRefused: (value: Value) => string | null } | undefined
  /** Called for a put that has failed and may still take effect. The caller removes any sibling that this leaves. */
  readonly onDoubt?: (key: string) => void
  readonly onOutcome: (outcome: Outcome, key: string, label: string) => void
}

/** What the jobs of one writer share. */
export interface RecordTarget extends RecordOptions {
  readonly bucket: Bucket
  /** Returns the start of a job's idempotency keys, or null if its puts need none. */
  readonly newId: () => string | null
  readonly readsFirst: () => boolean
  readonly onLostValue: () => void
}

export class RecordJob implements KeyJob {
  readonly key: string
  readonly bytes: number
  /** A record may exceed the limits of an ordinary write, as it can after concurrent writes in its source. */
  readonly relaxesLimits: boolean
  created = false
  readonly #target: RecordTarget
  readonly #label: string
  readonly #values: readonly Value[]
  readonly #id: string | null
  /** What remains to be written, in order. A sibling is written only after the value that replaces the old ones. */
  #puts: readonly Put[] = []
  /**
   * Whether a put without an idempotency key had an unknown outcome. It may have reached too few replicas, so the value
   * is written again even if a read finds it.
   */
  #isInDoubt = false
  /** Whether the read of a counter, set or map has found no value. */
  #wasAbsent = false
  /** The number of values that the key had after the job's latest put; null before the first. */
  #siblings: number | null = null

  /** `values` are those of the record that the bucket should get. `label` comes back with the outcome. */
  constructor(target: RecordTarget, record: ExportRecord, values: readonly Value[], label: string) {
    this.key = record.key
    this.bytes = sizeOf(record)
    this.relaxesLimits = values.length > 1 || values.some(target.bucket.dataType ? exportedTypeOf : mayNotFitHeaders)
    this.#target = target
    this.#label = label
    this.#values = values
    this.#id = target.newId()
  }

  begin(): Step {
    const { readsFirst, dryRun, bucket } = this.#target
    if (readsFirst() || dryRun || bucket.dataType !== null) return 'read'
    return this.#continue(this.#putsOf(this.#values, { onlyIfAbsent: true }))
  }

  afterRead(reading: Reading, isContended: boolean): Step {
    if (reading !== 'lost') return this.#plan(reading, isContended)
    // No client can read this key until it is overwritten, so every policy allows that.
    this.#target.onLostValue()
    return this.#schedule(this.#putsOf(this.#values, { context: 'latest' }), false)
  }

  afterWrite({ status, siblings }: Acknowledgement): Step {
    // An increment or update answers 200 also when it creates the key.
    this.created ||= this.#target.bucket.dataType ? this.#wasAbsent : status === 201
    this.#siblings = siblings || 1
    return this.#continue(this.#puts.slice(1))
  }

  afterDoubt(write: Write): Step {
    this.#target.onDoubt?.(this.key)
    this.#isInDoubt = this.#id === null
    return this.#isInDoubt ? 'read' : write
  }

  /** The next value inherits the context and the condition. */
  afterExpiry({ context, onlyIfAbsent, ifMatch }: Put): Step {
    const [, next, ...rest] = this.#puts
    return this.#continue(next ? [{ ...next, context, onlyIfAbsent, ifMatch }, ...rest] : [])
  }

  fail(failure: Failure, isRefusal: boolean): void {
    this.#end({ type: 'failed', reason: failure.message, ...(isRefusal && { refusal: failure }) })
  }

  #plan({ values: stored, context, etag }: Found, isContended: boolean): Step {
    const { bucket, policy, ordersSiblings } = this.#target
    const { dataType } = bucket
    const values = this.#values
    // No increment changes the expiry of a counter that exists.
    const keepsExpiry = (wanted: Value, held: Value): boolean =>
      dataType === 'counter' || this.#keepsExpiry(wanted, held)
    let plan = planWrite(values, stored, policy, keepsExpiry, dataType ? areEqual.bind(null, dataType) : undefined)
    const isMisordered = ordersSiblings && values.length > 1 && !areOldestOf(values, stored, keepsExpiry)
    if ((this.#isInDoubt || isMisordered) && plan.type !== 'kept')
      plan = { type: 'write', values, replaces: stored.length > 0 }
    if (plan.type !== 'write')
      return this.#end(plan.type === 'kept' ? { type: 'kept' } : { type: 'unchanged', siblings: stored.length })
    if (dataType !== null) {
      // `latest` lets the write bring back a key that may have been lost.
      const base = stored.length === 0 ? { context: 'latest' } : plan.replaces && { context: context ?? 'latest' }
      this.#wasAbsent = stored.length === 0
      return this.#schedule(this.#putsOf(plan.values, { ...base }, stored[0]), this.#wasAbsent)
    }
    // Another client may change a contended key faster than this job can follow.
    const isGuarded = this.#id === null && (!isContended || policy === 'keep')
    const onlyIfAbsent = stored.length === 0 && (isGuarded || policy === 'keep')
    const replacing = plan.replaces && { context: context ?? 'latest', ifMatch: isGuarded ? etag : undefined }
    return this.#schedule(this.#putsOf(plan.values, { onlyIfAbsent, ...replacing }), stored.length === 0)
  }

  /** A dry run ends here, so it never has a put to send. */
  #schedule(puts: readonly Put[], isAbsent: boolean): Step {
    const { dryRun } = this.#target
    if (dryRun === undefined) return this.#continue(puts)
    const [reason] = puts.flatMap(({ value }) => dryRun.whyRefused(value) ?? [])
    if (reason !== undefined) return this.#end({ type: 'failed', reason })
    return this.#end({ type: 'written', created: isAbsent, siblings: this.#values.length })
  }

  #continue(puts: readonly Put[]): Step {
    const siblings = this.#siblings
    this.#puts = puts
    return (
      puts[0] ??
      this.#end(siblings === null ? { type: 'expired' } : { type: 'written', created: this.created, siblings })
    )
  }

  /** Builds the puts that write `values`. `first` has the context and conditions, which only the first put carries. */
  #putsOf(values: readonly Value[], first: Partial<Put>, stored?: Value): Put[] {
    const { ttl, bucket } = this.#target
    const { dataType } = bucket
    const puts: Put[] = []
    for (const value of values) {
      for (const change of dataType ? changesOf(dataType, value, stored) : [undefined]) {
        const { context, onlyIfAbsent = false, ifMatch } = puts.length === 0 ? first : {}
        const step = dataType ? puts.length : this.#values.indexOf(value)
        puts.push({
          key: this.key,
          // `--ttl` also applies to a value that is marked as having no expiry.
          value: value.expiresAtMs === null && ttl !== undefined ? { ...value, expiresAtMs: undefined } : value,
          ttl,
          idempotencyKey: this.#id === null ? undefined : `${this.#id}-${step}`,
          context,
          onlyIfAbsent,
          ifMatch,
          change,
        })
      }
    }
    return puts
  }

  /** Whether the stored value may keep its expiry. */
  #keepsExpiry(wanted: Value, held: Value): boolean {
    const { ttl, policy, bucket } = this.#target
    const neverExpires = (held.expiresAtMs ?? null) === null
    if (typeof wanted.expiresAtMs === 'number') return hasSameExpiry(wanted, held)
    // A TTL counts from now, so the value is written again to renew it, unless the policy replaces nothing.
    if (ttl !== undefined) return policy === 'keep' || (ttl === 'none' && neverExpires)
    if (wanted.expiresAtMs === null) return neverExpires
    return policy !== 'replace' || (neverExpires && !bucket.hasDefaultTtl)
  }

  #end(outcome: Outcome): 'done' {
    this.#target.onOutcome(outcome, this.key, this.#label)
    return 'done'
  }
}
