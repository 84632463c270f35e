// Applies edits to the keys of one data type: it reads a key, joins its versions, edits the state, and writes it as one new
// version that supersedes them. Edits that arrive meanwhile wait, and share the next write.
//
// Invariants: this node has at most one write per key in progress, and an actor adds to its share of a counter only while
// this node's own record holds all of that actor's earlier writes.

import {
  contextOf,
  emptyResult,
  lost,
  notStrict,
  preconditionFails,
  readReceipt,
  writeReceipt,
  shownTag,
} from '../../dynamo/coordinator/answers.ts'
import { Explanation } from '../../dynamo/coordinator/explanation.ts'
import { heldSince, heldUpRefusal, mayRepeat, type Reread, reread } from '../../dynamo/coordinator/held-up.ts'
import type { KeyCoordinatorDeps } from '../../dynamo/coordinator/key-coordinator.ts'
import type { Failure, KeyOptions, PutOptions, RetryOptions } from '../../dynamo/coordinator/operations.ts'
import { baseReadPlan, defaultLifetimeMs, type KeyPlan, planAgain } from '../../dynamo/coordinator/plan.ts'
import { readCurrent } from '../../dynamo/coordinator/put-base.ts'
import type { QuorumReachability } from '../../dynamo/coordinator/quorum-reachability.ts'
import { type ReadUnderSettings, readUnderCurrentSettings } from '../../dynamo/coordinator/reading.ts'
import {
  type WriteAttempt,
  type StartedRequest,
  write,
  type QuorumWriteResult,
} from '../../dynamo/coordinator/writing.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates, writeKeyState } from '../../core/causality/key-state.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import { compareByTimestamp, isLive, type Version } from '../../core/causality/version.ts'
import type { Carrier } from '../../core/data-types/collection.ts'
import { contentOf, DELETED_AT_MS, removedAtMsOf, stateOf } from '../../core/data-types/data-type.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Replica } from '../../dynamo/replica/replica.ts'
import type { Edit, Kind } from './edits.ts'
import { withinReach } from './quorums.ts'

export interface KeyWriterDeps extends KeyCoordinatorDeps {
  readonly replica: Pick<Replica, 'localRead' | 'missing'>
  readonly isFull: () => boolean
  readonly background: (work: Promise<void>) => void
}

export type EditOptions = KeyOptions &
  RetryOptions &
  Pick<PutOptions, 'context' | 'precondition' | 'ttlMs' | 'expiresAtMs'>

export interface Edited<State> extends Pick<Failure, 'receipt' | 'explain'> {
  readonly type: 'edited'
  /** The state directly after this edit, and whether the key had a value before it. */
  readonly state: State
  readonly existed: boolean
  /** Null if there was nothing to write. */
  readonly version: Version | null
  readonly context: CausalContext | null
  /** Null if later edits share the write, so that the version holds another state. */
  readonly etag: string | null
}

interface Job<State> {
  readonly plan: KeyPlan
  readonly options: EditOptions
  readonly edit: Edit<State>
  /** Jobs with equal attributes may share a write. Null if the job needs its own. */
  readonly attributes: string | null
  /** Whether a replica may have stored the edit, so that a failure is in doubt. */
  isExposed: boolean
  isOver: boolean
  readonly end: (outcome: Edited<State> | Failure) => void
}

/** The state of a key after the edits that share one write. */
interface Draft<State> {
  state: State
  exists: boolean
  expiresAtMs: number | null
  /** The time of the latest removal in the key's history, or 0. */
  removedAtMs: number
  readonly applied: Map<Job<State>, { readonly state: State; readonly existed: boolean }>
}

/** A job's timer fires this long after its deadline, so that the write's own, more detailed failure is reported first. */
const GRACE_MS = 20

export class KeyWriter<State> {
  readonly kind: Kind<State>
  readonly #deps: KeyWriterDeps
  readonly #reach: QuorumReachability
  readonly #queues = new Map<string, Job<State>[]>()
  /** The ring version under which this node last added to a share in each partition. */
  readonly #ringVersions = new Map<PartitionId, number>()

  constructor(kind: Kind<State>, deps: KeyWriterDeps, reach: QuorumReachability) {
    this.kind = kind
    this.#deps = deps
    this.#reach = reach
  }

  submit(plan: KeyPlan, options: EditOptions, edit: Edit<State>): Promise<Edited<State> | Failure> {
    const { clock, background } = this.#deps
    const { promise, resolve } = Promise.withResolvers<Edited<State> | Failure>()
    const { r, w, sloppy, explain, context, precondition } = options
    const isAlone = explain === true || typeof context === 'object' || precondition !== undefined
    const timer = clock.after(plan.deadlineAt - clock.monotonic() + GRACE_MS, () =>
      job.end(failureOf(job, 'in-flight')),
    )
    const job: Job<State> = {
      plan,
      options,
      edit,
      attributes: isAlone ? null : `${r} ${w} ${sloppy} ${edit.needsRead} ${edit.ownsShare}`,
      isExposed: false,
      isOver: false,
      end: (outcome) => {
        job.isOver = true
        timer.cancel()
        resolve(outcome)
      },
    }
    const id = `${options.bucket.length}:${options.bucket}${options.key}`
    const queue = this.#queues.get(id)
    if (queue) queue.push(job)
    else background(this.#drain(id, [job]))
    return promise
  }

  async #drain(id: string, queue: Job<State>[]): Promise<void> {
    this.#queues.set(id, queue)
    try {
      for (let first = queue[0]; first !== undefined; first = queue[0]) {
        const { attributes } = first
        const end = queue.findIndex(
          (job, at) => at === this.kind.editsPerWrite || attributes === null || job.attributes !== attributes,
        )
        const jobs = queue.splice(0, end < 0 ? queue.length : Math.max(1, end)).filter(({ isOver }) => !isOver)
        if (jobs.length > 0) await this.#run(jobs)
      }
    } finally {
      this.#queues.delete(id)
    }
  }

  async #run(jobs: readonly Job<State>[]): Promise<void> {
    const { clock, clockBoundMs, dotAllocator, hybrid, replica } = this.#deps
    const lead = jobs.reduce((a, b) => (b.plan.deadlineAt > a.plan.deadlineAt ? b : a))
    const { ownsShare } = lead.edit
    const explanation = lead.options.explain ? new Explanation(clock) : null
    const { found } = await this.#read(lead, explanation)
    if (found.type !== 'read' && needsRead(lead)) return jobs.forEach((job) => job.end(found))
    const heldUp = jobs.flatMap(({ edit, options }) =>
      edit.windowOf && heldSince(this.#deps.pauses, options) !== null ? [options] : [],
    )
    const fresh = heldUp.length > 0 ? await reread(this.#deps, this.#reach, lead.plan, heldUp) : null
    const plan = this.#planOf(lead)
    let known = found.type === 'read' ? found.keyState : EMPTY_KEY_STATE
    if (fresh) known = mergeKeyStates(known, fresh.found.keyState, 'siblings')
    if (ownsShare) {
      if (!plan.primaries.includes(plan.self)) return jobs.forEach((job) => job.end(failureOf(job, 'refused:not-home')))
      const full = { type: 'storage-full', outcome: 'not-applied', ...emptyResult(plan, plan.w) } as const
      if (this.#deps.isFull()) return jobs.forEach((job) => job.end(full))
      this.#followRing(plan)
      const { keyState: own } = await replica.localRead(plan.name, false)
      if (own) known = mergeKeyStates(known, own, 'siblings')
    }

    // There must be no `await` between this `peek` and the allocation of the dot, or another write could take it.
    const { partition } = plan.name
    const carrier = { dot: dotAllocator.peek(partition), timestamp: hybrid.tick(clock.now(), 0, clockBoundMs) }
    const receipt = found.type === 'read' ? readReceipt(plan, found) : found.receipt
    const diagnostics = { receipt, ...(explanation && { explain: explanation.entries }) }
    const { state, exists, expiresAtMs, removedAtMs, applied } = this.#edit(jobs, known, fresh, carrier, diagnostics)
    if (applied.size === 0) return
    const bytes = this.kind.encode(state)
    // A state that was built after an expiry lacks the expired elements, so it counts as having removals. They need not be
    // kept beyond its own expiry.
    const followsExpiry = !known.versions.every((held) => isLive(held, msFromHybrid(carrier.timestamp)))
    const hasRemovals = this.kind.hasRemovals(state, removedAtMs > 0 || followsExpiry)
    const version: Version = {
      dot: dotAllocator.next(partition),
      timestamp: carrier.timestamp,
      expiresAtMs: exists ? expiresAtMs : DELETED_AT_MS,
      token: null,
      content: contentOf(bytes, hasRemovals ? Math.max(1, removedAtMs) : 0),
    }
    const keyState = writeKeyState(version, known.seen, [])
    const wasExposed = new Set([...applied.keys()].filter(({ isExposed }) => isExposed))
    for (const job of applied.keys()) job.isExposed = true
    const { result, effectivePlan } = await this.#write(
      lead,
      { plan, explanation },
      { version, keyState, intent: 'client' },
    )
    const wasSent = result.tally.replicas.some((entry) => entry.state !== 'unreachable')
    if (ownsShare && wasSent && !replica.missing(plan.name, DotSet.of(version.dot)).isEmpty)
      dotAllocator.renew(partition)

    const written = writeReceipt(effectivePlan, result)
    const reported = {
      ...diagnostics,
      receipt: found.type === 'read' && found.mayMissWrites ? notStrict(written) : written,
    }
    const failure = result.verdict.state === 'lost' ? lost(effectivePlan, result, reported) : null
    const last = [...applied.keys()].at(-1)
    for (const [job, after] of applied) {
      // If an earlier attempt of the edit is stored, a failure of this write does not mean that nothing was applied.
      const isInDoubt = failure !== null && 'outcome' in failure && wasExposed.has(job)
      const etag = job === last && exists ? entityTag([version]) : null
      // A context must not cover what later edits have added, which this job's client was not shown.
      const context = job === last ? contextOf(keyState) : null
      const edited = { type: 'edited', ...after, version, context, etag, ...reported } as const
      job.end(isInDoubt ? { ...failure, outcome: 'unknown' } : (failure ?? edited))
    }
  }

  #planOf({ plan }: Job<State>): KeyPlan {
    const view = this.#deps.clusterView()
    return withinReach(planAgain(plan, view), this.#reach, view)
  }

  async #read(job: Job<State>, explanation: Explanation | null): Promise<ReadUnderSettings> {
    const { context } = job.options
    const mustInclude = typeof context === 'object' && !context.seen.isEmpty ? context.seen : null
    const plan = this.#planOf(job)
    if (!needsRead(job)) return readCurrent(this.#deps, this.#reach, plan, mustInclude, explanation)
    const question = (asked: KeyPlan): KeyPlan => baseReadPlan(asked, this.#deps.clock.monotonic())
    const read = await readUnderCurrentSettings(this.#deps, this.#reach, plan, question, mustInclude, explanation)
    const lowered = read.found.type === 'read' ? plan : this.#planOf(job)
    if (lowered.r >= plan.r) return read
    return readUnderCurrentSettings(this.#deps, this.#reach, lowered, question, mustInclude, explanation)
  }

  /** Applies the jobs' edits in order, and answers the jobs that are refused or have nothing to write. */
  #edit(
    jobs: readonly Job<State>[],
    known: KeyState,
    fresh: Reread | null,
    carrier: Carrier,
    diagnostics: Pick<Failure, 'receipt' | 'explain'>,
  ): Draft<State> {
    const { kind } = this
    const nowMs = msFromHybrid(carrier.timestamp)
    const live = known.versions.filter((version) => isLive(version, nowMs))
    const ownsShare = jobs.some(({ edit }) => edit.ownsShare)
    const draft: Draft<State> = {
      state: kind.prepare(stateOf(kind, known.versions, nowMs), known.seen, carrier, ownsShare),
      exists: live.length > 0,
      expiresAtMs: live.toSorted(compareByTimestamp).at(-1)?.expiresAtMs ?? null,
      removedAtMs: Math.max(0, ...known.versions.map(removedAtMsOf)),
      applied: new Map(),
    }
    for (const job of jobs) {
      if (job.isOver) continue
      const { state, exists: existed } = draft
      const { windowOf } = job.edit
      const earlier = job.edit.recall(state, carrier)
      if (earlier === 'same') {
        // The state is written again, because the earlier attempt may have missed its quorum.
        job.isExposed = true
        draft.applied.set(job, { state, existed })
      } else if (earlier === 'other') job.end({ type: 'idempotency-mismatch', ...diagnostics })
      else if (windowOf && mayRepeat(this.#deps, job.plan, job.options, fresh, () => windowOf(state)))
        job.end(heldUpRefusal(job.plan))
      else if (preconditionFails(job.options.precondition, live, known.versions))
        job.end({ type: 'precondition-failed', etag: existed ? shownTag(live, known.versions) : null, ...diagnostics })
      else this.#apply(job, draft, carrier, diagnostics)
    }
    return draft
  }

  #apply(job: Job<State>, draft: Draft<State>, carrier: Carrier, diagnostics: Pick<Failure, 'receipt'>): void {
    const { state, exists: existed } = draft
    const next = job.edit.apply(state, carrier, existed)
    if ('type' in next) return job.end({ ...next, ...diagnostics })
    // An edit that finds no value and leaves none has nothing to write, unless an earlier edit has just deleted the value.
    if (!existed && !next.exists && draft.applied.size === 0)
      return job.end({ type: 'edited', state, existed, version: null, context: null, etag: null, ...diagnostics })
    const { ttlMs, expiresAtMs } = job.options
    if (!existed || (job.edit.renewsExpiry && (expiresAtMs !== undefined || ttlMs !== undefined))) {
      const lifetimeMs = ttlMs === undefined ? defaultLifetimeMs(job.plan.settings, this.#deps.random) : ttlMs
      const endMs = expiresAtMs ?? (lifetimeMs === null ? null : msFromHybrid(carrier.timestamp) + lifetimeMs)
      draft.expiresAtMs = endMs === null ? null : Math.ceil(endMs)
    }
    if (job.edit.removesFrom(state)) draft.removedAtMs = Math.max(draft.removedAtMs, msFromHybrid(carrier.timestamp))
    draft.state = next.state
    draft.exists = next.exists
    draft.applied.set(job, { state: next.state, existed })
  }

  /** Sends the write again with a lower W if links were found broken while it was under way. */
  async #write(job: Job<State>, started: StartedRequest, attempt: WriteAttempt): Promise<QuorumWriteResult> {
    const first = await write(this.#deps, this.#reach, started, attempt)
    const { verdict } = first.result
    if (verdict.state !== 'lost' || verdict.outcome !== 'unknown') return first
    const plan = this.#planOf(job)
    if (plan.w >= started.plan.w || this.#deps.clock.monotonic() >= plan.deadlineAt) return first
    const second = await write(this.#deps, this.#reach, { ...started, plan }, attempt)
    return second.result.verdict.state === 'lost' ? first : second
  }

  /**
   * Switches to a new actor after a membership change. This node may have dropped the partition meanwhile, and with it
   * the newest state of its shares.
   */
  #followRing({ name: { partition }, ring: { version } }: KeyPlan): void {
    if ((this.#ringVersions.get(partition) ?? version) !== version) this.#deps.dotAllocator.renew(partition)
    this.#ringVersions.set(partition, version)
  }
}

function needsRead<State>({ edit, options }: Job<State>): boolean {
  return edit.needsRead || options.precondition !== undefined
}

function failureOf<State>({ plan, isExposed }: Job<State>, answer: string): Failure {
  return unanswered(plan, [{ node: plan.self, answer }], isExposed)
}

export function unanswered(plan: KeyPlan, replicas: { node: string; answer: string }[], mayApply: boolean): Failure {
  const counts = { required: plan.w, acknowledged: 0 }
  const outcome = mayApply ? 'unknown' : 'not-applied'
  return { type: 'quorum-not-met', operation: 'write', ...counts, replicas, outcome, ...emptyResult(plan, plan.w) }
}
