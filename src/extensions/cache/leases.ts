// Stampede protection. A lease read is an ordinary read that may also ask for the right to recompute the value: on a miss,
// on a stale value, or when it is randomly chosen for early refresh. The lease owner is the node that grants the key's
// leases, and the holder is the client that gets one. Buckets are named by their stored names.
//
// Invariants: all primaries are read after the lease is granted, so a read that raced with the previous holder's write
// does not compute the value again. A lease read never waits for another holder; it returns a function that does. This
// node asks for one lease per key at a time.

import { contextOf, emptyResult } from '../../dynamo/coordinator/answers.ts'
import { writeTimestampOf, needsPlaceholder } from '../../dynamo/coordinator/write/lease-write.ts'
import type {
  Failure,
  GetOptions,
  GetOutcome,
  KeyOptions,
  LeaseReadOptions,
  LeaseReadOutcome,
  LeaseState,
  RenewOptions,
  RenewOutcome,
} from '../../dynamo/coordinator/operations.ts'
import { type KeyPlan, planFor, receiptOf } from '../../dynamo/coordinator/plan.ts'
import {
  type PrimariesRead,
  readAllPrimaries,
  type ReadPrimariesDeps,
} from '../../dynamo/coordinator/read/read-primaries.ts'
import { parseStoredName } from '../../core/bucket-generation.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import { sameDot } from '../../core/causality/dot.ts'
import { isNegative } from '../../core/causality/lease-write.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import type { Lease } from '../../core/causality/lease-token.ts'
import { greatestTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { idOf } from '../../core/ring/partition.ts'
import type { Random } from '../../support/ports/random.ts'
import { askLeaseOwner, type LeaseOwnerDeps } from './lease-owner.ts'
import { LeaseWaiters, type LeaseWaitersDeps } from './lease-waiters.ts'
import type { Answer } from './shared-answer.ts'

export interface LeasesDeps extends LeaseOwnerDeps, ReadPrimariesDeps, LeaseWaitersDeps {
  readonly random: Random
  /** The current time for expiry checks, in Unix milliseconds. */
  readonly nowMs: () => number
  readonly clockBoundMs: number
  readonly clusterView: () => ClusterView
  readonly read: (options: GetOptions) => Promise<GetOutcome>
  readonly reserve: (plan: KeyPlan, lease: Lease) => Promise<Lease | undefined>
}

/** Totals since the start, for the requests that this node coordinated. */
export interface LeaseCounts {
  granted: number
  /** The grants that were for early refresh, while the value was still fresh. */
  early: number
  /** The lease writes that failed with `lease-lost`. */
  lost: number
  staleReads: number
  negativeReads: number
  waits: number
  /** Reads that did not wait, because of a limit. */
  waitsRefused: number
}

export interface LeaseStats extends Readonly<LeaseCounts> {
  readonly waiters: number
}

/** The timeout of a request to the lease owner that no caller waits for. */
const BACKGROUND_MS = 1000
/** Minimum lease time while the primaries are being read, so that a short lease does not expire before its holder gets it. */
const PROVISIONAL_LEASE_MS_MIN = 1000
const CHECK = { action: 'check', id: 0, leaseMs: 0, writeTimestamp: null } as const

type Leased = Exclude<LeaseReadOutcome, Failure>

export class Leases {
  readonly #deps: LeasesDeps
  readonly #waiters: LeaseWaiters
  /** The keys whose lease this node is asking for. */
  readonly #asking = new Set<string>()
  readonly #counts: LeaseCounts = {
    granted: 0,
    early: 0,
    lost: 0,
    staleReads: 0,
    negativeReads: 0,
    waits: 0,
    waitsRefused: 0,
  }

  constructor(deps: LeasesDeps) {
    this.#deps = deps
    this.#waiters = new LeaseWaiters(deps)
  }

  get stats(): LeaseStats {
    return { ...this.#counts, waiters: this.#waiters.count }
  }

  async read({ leaseMs, ...options }: LeaseReadOptions): Promise<LeaseReadOutcome> {
    const startedAt = this.#deps.clock.monotonic()
    const answer = await this.#deps.read(options)
    if (answer.type !== 'found' && answer.type !== 'not-found') return answer
    const plan = this.#plan(options, startedAt)
    if ('type' in plan) return plan
    const seen = this.#classify(plan, answer)
    const outcome = this.#wantsLease(seen) ? await this.#withLease(plan, seen, leaseMs) : seen
    if (outcome.lease.isStale) this.#counts.staleReads++
    if (outcome.lease.isNegative) this.#counts.negativeReads++
    return outcome
  }

  async renew({ lease, leaseMs, ...options }: RenewOptions): Promise<RenewOutcome> {
    const plan = this.#plan(options, this.#deps.clock.monotonic())
    if ('type' in plan) return plan
    const nothing = emptyResult(plan, 1)
    if (parseStoredName(options.bucket).generation !== lease.generation) return { type: 'lease-lost', ...nothing }
    const leaseAction = { action: 'hold', id: lease.id, leaseMs, writeTimestamp: lease.writeTimestamp } as const
    const answer = await askLeaseOwner(this.#deps, plan, leaseAction, options.timeoutMs)
    if (answer === 'unknown') {
      const replicas = plan.primaries.map((node) => ({ node, answer: 'failed' }))
      const counts = { operation: 'read', required: 1, acknowledged: 0 } as const
      return { type: 'quorum-not-met', ...counts, replicas, outcome: 'not-applied', ...nothing }
    }
    const receipt = { ...nothing.receipt, replied: 1 }
    return { type: answer === 'taken' && leaseMs > 0 ? 'lease-lost' : 'renewed', receipt }
  }

  /**
   * Releases the lease once its write has succeeded, or failed with `lease-lost`. After any other failure the holder
   * may try again.
   */
  async ending<Outcome extends { readonly type: string }>(
    options: KeyOptions,
    { id }: Lease,
    leaseWrite: Promise<Outcome>,
  ): Promise<Outcome> {
    const outcome = await leaseWrite
    if (outcome.type === 'lease-lost') this.#counts.lost++
    else if (outcome.type !== 'stored' && outcome.type !== 'deleted') return outcome
    const plan = this.#plan(options, 0)
    if (!('type' in plan)) this.#confirm(plan, id, 0, null)
    return outcome
  }

  #plan(options: KeyOptions, startedAt: number): KeyPlan | Failure {
    const plan = planFor(this.#deps.clusterView(), options, startedAt)
    if ('badQuorum' in plan) return { type: 'bad-quorum', detail: plan.badQuorum, receipt: plan.receipt }
    return plan.settings.eviction ? plan : { type: 'lease-unsupported', ...emptyResult(plan, plan.r) }
  }

  /** Turns a miss into a stale hit if the expired value is within its stale window, and marks a negative entry. */
  #classify({ settings }: KeyPlan, answer: Answer): Leased {
    if (answer.type === 'found') return { ...answer, lease: {} }
    const { expiredVersion, ...miss } = answer
    const nowMs = this.#deps.nowMs()
    if (expiredVersion && isNegative(expiredVersion, nowMs)) return { ...miss, lease: { isNegative: true } }
    const windowMs = settings.staleWhileRevalidateSeconds * 1000
    if (!expiredVersion || !miss.context || windowMs === 0 || !isLive(expiredVersion, nowMs - windowMs))
      return { ...miss, lease: {} }
    const receipt = { ...miss.receipt, guarantee: 'eventual' } as const
    const value = { versions: [expiredVersion], etag: entityTag([expiredVersion]), context: miss.context }
    return { ...miss, type: 'found', ...value, receipt, lease: { isStale: true } }
  }

  #wantsLease(seen: Leased): boolean {
    if (seen.type === 'not-found') return seen.lease.isNegative !== true
    return seen.lease.isStale === true || seen.versions.some((version) => this.#drawsEarlyRefresh(version))
  }

  /**
   * Decides at random whether to refresh early, by XFetch (Vattani, Chierichetti and Lowenstein, VLDB 2015) with β = 1.
   * It is confined to the second half of the lifetime, or a popular value with a short TTL would be recomputed without
   * a pause.
   */
  #drawsEarlyRefresh({ leaseWrite, expiresAtMs }: Version): boolean {
    if (leaseWrite === undefined || expiresAtMs === null) return false
    const leftMs = expiresAtMs - this.#deps.nowMs()
    if (leftMs > leaseWrite.lifetimeMs / 2) return false
    const headStartMs = -leaseWrite.computeMs * Math.log(1 - this.#deps.random.next())
    return leftMs <= headStartMs
  }

  async #withLease(plan: KeyPlan, seen: Leased, leaseMs: number | null): Promise<Leased> {
    const { clock, hedgeMs } = this.#deps
    const name = idOf(plan.name)
    const hasValue = seen.type === 'found'
    // A caller that has a value does not wait long for slow replicas.
    const leftMs = Math.min(plan.deadlineAt - clock.monotonic(), hasValue ? 4 * hedgeMs : Infinity)
    const pending = (): Leased => (hasValue ? seen : { ...seen, lease: { wait: this.#waiting(plan) } })
    if (this.#asking.has(name)) return pending()
    if (leaseMs === null) {
      // The caller wants no lease, but on a miss it may wait for another holder.
      if (hasValue) return seen
      const answer = await askLeaseOwner(this.#deps, plan, CHECK, leftMs)
      return answer === 'taken' ? pending() : seen
    }
    this.#asking.add(name)
    try {
      const id = 1 + Math.floor(this.#deps.random.next() * 2 ** 48)
      const bounded = { ...plan, deadlineAt: clock.monotonic() + leftMs }
      const leaseAction = {
        action: 'hold',
        id,
        leaseMs: Math.max(leaseMs, PROVISIONAL_LEASE_MS_MIN),
        writeTimestamp: null,
      } as const
      const answer = await askLeaseOwner(this.#deps, plan, leaseAction, leftMs / 2)
      if (answer === 'taken') return pending()
      const known = answer === 'free' ? await readAllPrimaries(this.#deps, bounded, this.#deps.replicas.slow) : null
      let outcome = known?.replied ? this.#grant(plan, seen, known, id) : pending()
      let { granted } = outcome.lease
      if (granted && known && outcome.type === 'not-found' && needsPlaceholder(known, granted, leaseMs)) {
        granted = await this.#deps.reserve(bounded, granted)
        outcome = granted ? { ...outcome, lease: { granted } } : pending()
      }
      if (granted) this.#counts.granted++
      this.#confirm(plan, id, granted ? leaseMs : 0, granted?.writeTimestamp ?? null)
      return outcome
    } finally {
      this.#asking.delete(name)
    }
  }

  /** Grants the lease, unless the primaries have a fresh result that the first read missed. */
  #grant(plan: KeyPlan, seen: Leased, known: PrimariesRead, id: number): Leased {
    const nowMs = this.#deps.nowMs()
    const leaseTimestamp = greatestTimestamp(known.keyState.versions)
    const [latest] = known.keyState.versions
    const [shown] = seen.type === 'found' ? seen.versions : []
    const isShown = latest && shown && sameDot(shown.dot, latest.dot)
    const isNewer = latest && !isShown && latest.timestamp >= (seen.context?.timestamp ?? 0)
    const current = isNewer ? this.#classify(plan, answerOf(plan, known, seen.context, nowMs)) : seen
    const isCached = current.type === 'found' ? !current.lease.isStale : current.lease.isNegative
    if (isNewer && isCached) return current
    if (isCached) this.#counts.early++
    const { generation } = parseStoredName(plan.name.bucket)
    const writeTimestamp = writeTimestampOf(known, nowMs, this.#deps.clockBoundMs)
    return {
      ...current,
      lease: { ...current.lease, granted: { id, generation, leaseTimestamp, writeTimestamp, grantedAtMs: nowMs } },
    }
  }

  /** Tells the lease owner, without waiting for it, to hold the lease for `leaseMs` from now. Zero releases it. */
  #confirm(plan: KeyPlan, id: number, leaseMs: number, writeTimestamp: number | null): void {
    void askLeaseOwner(this.#deps, plan, { action: 'confirm', id, leaseMs, writeTimestamp }, BACKGROUND_MS)
  }

  #waiting(plan: KeyPlan): NonNullable<LeaseState['wait']> {
    const { bucket, key } = plan.name
    const isTaken = async (): Promise<boolean> => {
      // The primaries may change during the wait.
      const now = this.#plan({ bucket, key, timeoutMs: BACKGROUND_MS }, 0)
      return !('type' in now) && (await askLeaseOwner(this.#deps, now, CHECK, BACKGROUND_MS)) !== 'free'
    }
    return async (signal, tenant) => {
      const waited = this.#waiters.wait(idOf(plan.name), isTaken, plan.deadlineAt, signal, tenant)
      if (waited) this.#counts.waits++
      else this.#counts.waitsRefused++
      await waited
      return waited ? Math.max(0, Math.floor(plan.deadlineAt - this.#deps.clock.monotonic())) : 0
    }
  }
}

/** What an ordinary read of these primaries would return. It is `eventual`, because nothing was written back. */
function answerOf(
  plan: KeyPlan,
  { keyState, evictedUpTo, replied }: PrimariesRead,
  before: CausalContext | null,
  nowMs: number,
): Answer {
  const receipt = receiptOf(plan, plan.r, { replied, hinted: 0, durable: 0, guarantee: 'eventual' })
  const [version] = keyState.versions
  if (version === undefined || version.timestamp <= evictedUpTo) return { type: 'not-found', context: before, receipt }
  const context = contextOf(keyState, before ?? undefined)
  if (!isLive(version, nowMs)) return { type: 'not-found', context, expiredVersion: version, receipt }
  return { type: 'found', versions: [version], etag: entityTag([version]), context, receipt }
}
