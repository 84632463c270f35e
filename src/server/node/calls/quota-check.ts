// Enforces `quotaBytes` (`core/quota.ts`). A write to a full bucket gets the option `growthBytesMax`, and its engine, which
// has the old value, refuses it before anything is stored. A refusal at the replicas would leave writes on a minority, and
// would stop repair.
//
// Only writes and transactions make a node measure a bucket (`status/bucket-size.ts`), so an idle one costs nothing. Between two
// measurements, a node admits only its share of the room that was left, and further writes wait for the next. It counts
// every write as growth for that, but refuses only on a measured size, so overwrites do not add up to a refusal.

import { storedNameOf } from '../../../core/bucket-generation.ts'
import { contentBytesOf } from '../../../core/causality/expiry.ts'
import type { Content } from '../../../core/causality/version.ts'
import type { ClusterView } from '../../../core/membership/cluster-view.ts'
import { ceilingOf, isMarginUsedUp, SMALL_GROWTH_BYTES } from '../../../core/quota.ts'
import type { BucketRegistry } from '../../../dynamo/cluster/buckets/bucket-registry.ts'
import { type AnyCall, type Call, singlesOf, sizeOf, withOptions } from '../../../dynamo/coordinator/calls.ts'
import type { KeyOptions, RetryOptions } from '../../../dynamo/coordinator/operations.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { race, reportIfBug } from '../../../errors.ts'
import { type KeyOperation, mayWrite, type TransactOptions } from '../../../extensions/atomic/model/operations.ts'
import type { Step } from '../../../extensions/key-commands/model/steps.ts'
import { type Clock, sleep } from '../../../support/ports/clock.ts'
import { isRecordKey } from '../../../support/prefix-scope.ts'
import type { BucketSize } from '../../../support/schemas/status.ts'
import type { LostKeyCheck } from './lost-key-check.ts'

/** A write starts a new measurement once the last is this old, and waits for it once the last is twice as old. */
const REFRESH_MS = 500
/** The longest that a write waits for measurements. It then goes by the last one, if there is any. */
const WAIT_MS_MAX = 250
/** The time that admitted writes get to reach their replicas, before a measurement that they have made necessary. */
const LANDING_MS = 10
/** The room ends at this multiple of the quota, so that a bucket just below it is not measured for every overwrite. */
const ROOM_FACTOR = 1.1
/** Roughly what a record takes besides its key and value. */
const OVERHEAD_BYTES = 64
const RECORD_BYTES_MAX = 64 << 10

/** What this node knows of the size of a bucket that is being written. */
interface Meter {
  bytes: number
  heldBytes: number
  deletedBytes: number
  /** In monotonic time. */
  measuredAt: number
  /** The size of the writes that were admitted since that measurement began. */
  admittedBytes: number
  /** What those writes may add to the held size. */
  admittedHeldBytes: number
  /** How many calls have found the bucket full. */
  callsWhileFull: number
  /** The measurement in progress. */
  next: Promise<unknown> | null
}

interface QuotaCheckDeps {
  readonly clock: Clock
  readonly storage: Storage
  readonly clusterView: () => ClusterView
  readonly buckets: BucketRegistry
  readonly notServing: () => string | null
  /** Asks the members for their shares of the bucket. See `measure` in `status/bucket-size.ts`. */
  readonly measure: (stored: string) => Promise<(stored: string) => BucketSize>
}

export class QuotaCheck {
  readonly #deps: QuotaCheckDeps
  readonly #next: LostKeyCheck
  /** By stored name. */
  readonly #meters = new Map<string, Meter>()

  constructor(deps: QuotaCheckDeps, next: LostKeyCheck) {
    this.#deps = deps
    this.#next = next
    deps.buckets.onChange((bucket, before, after) => {
      if (!before?.settings.quotaBytes || (after.settings.quotaBytes && after.generation === before.generation)) return
      const stored = storedNameOf(bucket, before.generation)
      this.#meters.delete(stored)
      deps.storage.memtable.countsOf(stored).clear()
    })
  }

  /** Passes the calls on, at once unless they need a measurement or the bucket is full. All are on one bucket. */
  run(calls: readonly Call[]): void {
    const deps = this.#deps
    const stored = calls[0]?.options.bucket ?? ''
    const { settings, isDeleted } = deps.buckets.resolve(stored)
    const { quotaBytes } = settings
    if (quotaBytes === null || settings.standby || isDeleted || deps.notServing() !== null) return this.#next.run(calls)
    const meter = this.#meters.getOrInsertComputed(stored, newMeter)
    const admitted: Call[] = []
    for (const call of calls) {
      const bytes = (call.options as KeyOptions).exceedsQuota === 'any' ? 0 : addedBytesOf(call)
      // The items of a large call are judged one by one.
      const isSmall = call.items === undefined || bytes < quotaBytes * (ROOM_FACTOR - 1)
      if (bytes === 0 && this.#admitsWithoutGrowth(call, meter, quotaBytes)) admitted.push(call)
      else if (bytes > 0 && isSmall && this.#judge(stored, meter, quotaBytes) === 'room') {
        meter.admittedBytes += bytes
        meter.admittedHeldBytes += bytes + recordsOf(call) * OVERHEAD_BYTES
        admitted.push(call)
      } else
        for (const one of singlesOf(call))
          this.#runAlone(one, meter, quotaBytes).catch((error: unknown) => one.reject(error))
    }
    if (admitted.length > 0) this.#next.run(admitted)
  }

  /** How many calls have found the bucket full since it got its quota. The simulator's checkers ask for it. */
  callsWhileFull(stored: string): number {
    return this.#meters.get(stored)?.callsWhileFull ?? 0
  }

  /** Whether a call that enlarges no key may start at once. It waits for a measurement only if the margin is used up. */
  #admitsWithoutGrowth(call: Call, meter: Meter, quotaBytes: number): boolean {
    if (!mayLeaveRecord(call as AnyCall)) return true
    this.#judge(call.options.bucket, meter, quotaBytes)
    if (isMarginUsedUp(meter, quotaBytes)) return false
    meter.admittedHeldBytes += (call.options as KeyOptions).key.length + OVERHEAD_BYTES
    return true
  }

  /** The same call, whose refusal tells what has filled the bucket up to its ceiling. */
  #explained(call: Call, { heldBytes, deletedBytes }: Meter): Call {
    const hasFeed = this.#deps.buckets.resolve(call.options.bucket).settings.changesSeconds > 0
    const atCeiling = { heldBytes, deletedBytes, hasFeed }
    return {
      ...call,
      resolve: (outcome, at) => call.resolve(outcome.type === 'bucket-full' ? { ...outcome, atCeiling } : outcome, at),
    }
  }

  /** Starts a measurement if one is due. One is in progress whenever the result is `unknown`. */
  #judge(stored: string, meter: Meter, quotaBytes: number): 'room' | 'full' | 'unknown' {
    const { clock, clusterView } = this.#deps
    const ageMs = clock.monotonic() - meter.measuredAt
    const members = clusterView().ring.members.length
    const usesUp = (limit: number, measured: number, admitted: number): boolean =>
      measured < limit && admitted >= (limit * ROOM_FACTOR - measured) / members
    const isUsedUp =
      !isAtCeiling(meter, quotaBytes) &&
      (usesUp(quotaBytes, meter.bytes, meter.admittedBytes) ||
        usesUp(ceilingOf(quotaBytes), meter.heldBytes, meter.admittedHeldBytes))
    if (ageMs > REFRESH_MS || isUsedUp) meter.next ??= this.#measure(stored, meter, ageMs > REFRESH_MS ? 0 : LANDING_MS)
    if (ageMs > 2 * REFRESH_MS || isUsedUp) return 'unknown'
    return isFull(meter, quotaBytes) ? 'full' : 'room'
  }

  /** Resolves when the measurement ends, or when writes have waited long enough for it. */
  #measure(stored: string, meter: Meter, delayMs: number): Promise<unknown> {
    const { clock } = this.#deps
    const run = async (): Promise<void> => {
      if (delayMs > 0) await sleep(clock, delayMs)
      const { admittedBytes, admittedHeldBytes } = meter
      const size = (await this.#deps.measure(stored))(stored)
      meter.bytes = size.bytes ?? meter.bytes
      meter.heldBytes = size.heldBytes ?? meter.heldBytes
      meter.deletedBytes = size.deletedBytes ?? meter.deletedBytes
      meter.admittedBytes -= admittedBytes
      meter.admittedHeldBytes -= admittedHeldBytes
    }
    const ended = run()
      .catch(reportIfBug)
      .finally(() => {
        meter.measuredAt = clock.monotonic()
        meter.next = null
      })
    return Promise.race([ended, sleep(clock, WAIT_MS_MAX)])
  }

  /** Runs a call of one item once the bucket's size is known, or the call has waited long enough for that. */
  async #runAlone(call: Call, meter: Meter, quotaBytes: number): Promise<void> {
    const { clock } = this.#deps
    const { bucket, timeoutMs } = call.options
    const waitMs = Math.min(WAIT_MS_MAX, timeoutMs / 2)
    const arrivedAt = clock.monotonic()
    const waitedMs = (): number => clock.monotonic() - arrivedAt
    while (this.#judge(bucket, meter, quotaBytes) === 'unknown') {
      const { next } = meter
      await race([next, sleep(clock, waitMs - waitedMs())])
      if (meter.next === next || waitedMs() >= waitMs) break
    }
    const bytes = addedBytesOf(call)
    const hasRoom = !isFull(meter, quotaBytes)
    const mayGrow = !isAtCeiling(meter, quotaBytes)
    if (hasRoom) meter.admittedBytes += bytes
    else meter.callsWhileFull++
    const growthBytes = hasRoom ? bytes : Math.min(bytes, SMALL_GROWTH_BYTES)
    if (mayGrow) meter.admittedHeldBytes += growthBytes + recordsOf(call) * OVERHEAD_BYTES
    const limits = hasRoom ? {} : limitsOf(call as AnyCall, meter, quotaBytes)
    const limited = withOptions(call, { ...limits, timeoutMs: Math.max(1, Math.floor(timeoutMs - waitedMs())) })
    this.#next.run([mayGrow ? limited : this.#explained(limited, meter)])
  }
}

function newMeter(): Meter {
  const sizes = { bytes: 0, heldBytes: 0, deletedBytes: 0, admittedBytes: 0, admittedHeldBytes: 0 }
  return { ...sizes, measuredAt: -Infinity, callsWhileFull: 0, next: null }
}

function isAtCeiling({ heldBytes }: Meter, quotaBytes: number): boolean {
  return heldBytes >= ceilingOf(quotaBytes)
}

function isFull(meter: Meter, quotaBytes: number): boolean {
  return meter.bytes >= quotaBytes || isAtCeiling(meter, quotaBytes)
}

/** The options with which a call runs in a full bucket. */
function limitsOf(call: AnyCall, meter: Meter, quotaBytes: number): Partial<TransactOptions> {
  const mayGrow = !isAtCeiling(meter, quotaBytes)
  const hasMargin = !isMarginUsedUp(meter, quotaBytes)
  if ((mayGrow && isSmallExcess(call)) || (hasMargin && addedBytesOf(call) === 0)) return {}
  const growthBytesMax = mayGrow ? SMALL_GROWTH_BYTES : 0
  if (call.method !== 'transact') return { growthBytesMax }
  const { keys, ops } = call.options
  const record = ops.find(({ op, key }) => op === 'put' && isRecordKey(key))
  const exempt = record && { key: record.key, extraBytes: mayGrow ? RECORD_BYTES_MAX : 0 }
  if (mayGrow) return { growthBytesMax, exempt }
  // A transaction that adds a key is refused anyway. If its operations show that, it leaves the margin to the others.
  const written = ops.filter((op) => storesValue(op) && op.key !== exempt?.key).map(({ key }) => key)
  return { growthBytesMax, exempt, storedOnly: new Set(hasMargin ? written : keys) }
}

/** Whether a call that stores no value may leave a record for an absent key. Even a read-only transaction may lock it. */
function mayLeaveRecord({ method, options }: AnyCall): boolean {
  if ((options as KeyOptions).exceedsQuota === 'any') return false
  return (
    method === 'delete' ||
    method === 'touch' ||
    method === 'transact' ||
    (options as RetryOptions).idempotencyKey !== undefined
  )
}

/** Whether the write may exceed the quota with its value, which is small. Only its engine knows that of a set or map. */
function isSmallExcess({ method, options }: AnyCall): boolean {
  if (method === 'increment') return options.exceedsQuota === 'small'
  return method === 'put' && options.exceedsQuota === 'small' && contentBytesOf(options) <= SMALL_GROWTH_BYTES
}

/** Roughly what the call adds if it replaces nothing. It is 0 only if the call cannot enlarge a key. */
function addedBytesOf(call: Call): number {
  const { method, options, items } = call as AnyCall
  switch (method) {
    case 'put':
      return sumOf(items ?? [options], ({ key, content }) => entryBytesOf(key, content))
    case 'increment':
      return entryBytesOf(options.key)
    case 'update': {
      const texts = options.add ?? options.set?.flat()
      return texts ? entryBytesOf(options.key) + sumOf(texts, (text) => text.length) : 0
    }
    case 'execute':
      return sumOf(options.steps.filter(storesValue), ({ content }) => entryBytesOf(options.key, content))
    case 'transact':
      if (options.program) return mayWrite(options) ? programBytesOf(options) : 0
      return sumOf(options.ops.filter(storesValue), ({ key, content }) => entryBytesOf(key, content))
    default:
      return 0
  }
}

/** What a program writes is known only once it has run. Its arguments usually hold its values and its keys. */
function programBytesOf({ keys, argumentBytes = 0 }: TransactOptions): number {
  return Math.max(argumentBytes, sumOf(keys, entryBytesOf))
}

/** How many records the call is taken to add. */
function recordsOf(call: Call): number {
  const { method, options } = call as AnyCall
  return method === 'transact' && options.program ? options.keys.length : sizeOf(call)
}

function storesValue({ op, content }: Step | KeyOperation): boolean {
  return op === 'increment' || Boolean(content)
}

function entryBytesOf(key: string, content: Content | null = null): number {
  return key.length + contentBytesOf({ content })
}

function sumOf<T>(list: readonly T[], amountOf: (one: T) => number): number {
  return list.reduce((sum, one) => sum + amountOf(one), 0)
}
