// Applies edits to the keys of one data type: it reads a key, joins its versions, edits the state, and writes it as one new
// version that supersedes them. Edits that arrive meanwhile wait, and share the next write.
//
// Invariants: this node has at most one write per key in progress, and an actor adds to its share of a counter only while
// this node's own record holds all of that actor's earlier writes.

import {
  contextOf,
  emptyResult,
  writeFailure,
  notStrict,
  preconditionFails,
  readReceipt,
  writeReceipt,
  shownTag,
} from '../../dynamo/coordinator/answers.ts'
import { Explanation } from '../../dynamo/coordinator/explanation.ts'
import {
  heldSince,
  heldUpRefusal,
  mayRepeat,
  type Reread,
  reread,
} from '../../dynamo/coordinator/at-most-once/paused-writes.ts'
import type { KeyCoordinatorDeps } from '../../dynamo/coordinator/key-coordinator.ts'
import type { Failure, KeyOptions, PutOptions, RetryOptions } from '../../dynamo/coordinator/operations.ts'
import { baseReadPlan, defaultLifetimeMs, type KeyPlan, planAgain } from '../../dynamo/coordinator/plan.ts'
import { readCurrent } from '../../dynamo/coordinator/read/read-before-write.ts'
import { type ReadUnderSettings, readUnderCurrentSettings } from '../../dynamo/coordinator/read/quorum-read.ts'
import {
  type WriteAttempt,
  type StartedRequest,
  write,
  type QuorumWriteResult,
} from '../../dynamo/coordinator/write/quorum-write.ts'
import { NONE_RETIRED } from '../../core/causality/actor.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import type { Actor } from '../../core/causality/dot.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { msFromHybrid } from '../../core/causality/hybrid-clock.ts'
import { asJoinOf } from '../../core/causality/joins.ts'
import { EMPTY_KEY_STATE, type KeyState, mergeKeyStates, writeKeyState } from '../../core/causality/key-state.ts'
import { entityTag } from '../../core/causality/key-state-digest.ts'
import { isLive, type Version } from '../../core/causality/version.ts'
import type { Carrier } from './model/collection.ts'
import { contentOf, removedAtMsOf, renewedAtMsOf, stateOf } from './model/data-type.ts'
import { DELETED_AT_MS, isMarker } from '../../core/causality/expiry.ts'
import { sparingExpired } from './model/expiry.ts'
import { deciderOf, withKeyExpiry } from './model/key-expiry.ts'
import { idOf, type KeyName, type PartitionId } from '../../core/ring/partition.ts'
import type { Replica } from '../../dynamo/replica/replica.ts'
import type { Edit, Kind } from './edits.ts'
import { withinReach } from './quorums.ts'
import { RecentStates } from './recent-states.ts'

export interface KeyWriterDeps extends KeyCoordinatorDeps {
  readonly replica: Pick<Replica, 'localRead' | 'missing'>
  readonly isFull: () => boolean
  readonly background: (work: Promise<void>) => void
}

export type EditOptions = KeyOptions &
  RetryOptions &
  Pick<PutOptions, 'context' | 'precondition' | 'ttlMs' | 'expiresAtMs'>

export interface Edited<State> extends Diagnostics {
  readonly type: 'edited'
  /** The state directly after this edit, and whether the key had a value before it. */
  readonly state: State
  readonly existed: boolean
  /** The version that was written, or null if there was nothing to write. */
  readonly version: Version | null
  readonly context: CausalContext | null
  /** The version's entity tag. Null if later edits share the write, so that the version holds another state. */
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
  /** The time of the renewal that has set the expiry, or 0. */
  renewedAtMs: number
  readonly applied: Map<Job<State>, { readonly state: State; readonly existed: boolean }>
}

type Diagnostics = Pick<Failure, 'receipt' | 'explain'>

/** A job's timer fires this long after its deadline, so that the write's own, more detailed failure is reported first. */
const GRACE_MS = 20

export class KeyWriter<State> {
  readonly kind: Kind<State>
  readonly recent: RecentStates<State>
  readonly #deps: KeyWriterDeps
  readonly #queues = new Map<string, Job<State>[]>()
  /** The number of ring layouts when this node last added to a share in each partition. */
  readonly #layoutCounts = new Map<PartitionId, number>()
  /** The write that is under way for each key, from its read to its verdict. */
  readonly #writes = new Map<string, Promise<void>>()
  /** For each partition, the latest actor with a write that this node's own replica did not store. */
  readonly #missedActors = new Map<PartitionId, Actor>()

  constructor(kind: Kind<State>, deps: KeyWriterDeps) {
    this.kind = kind
    this.recent = new RecentStates(kind)
    this.#deps = deps
  }

  submit(plan: KeyPlan, options: EditOptions, edit: Edit<State>): Promise<Edited<State> | Failure> {
    const { clock, background } = this.#deps
    const { promise, resolve } = Promise.withResolvers<Edited<State> | Failure>()
    const timer = clock.after(plan.deadlineAt - clock.monotonic() + GRACE_MS, () =>
      job.end(failureOf(job, 'in-flight')),
    )
    const job: Job<State> = {
      plan,
      options,
      edit,
      attributes: attributesOf(options, edit),
      isExposed: false,
      isOver: false,
      end: (outcome) => {
        job.isOver = true
        timer.cancel()
        resolve(outcome)
      },
    }
    const id = idOf(options)
    const queue = this.#queues.get(id)
    if (queue) queue.push(job)
    else background(this.#drain(id, [job]))
    return promise
  }

  /** Resolves once the key's write that is under way has ended, if there is one. */
  async currentWrite(name: KeyName): Promise<void> {
    await this.#writes.get(idOf(name))
  }

  /** The actor of an increment that may still be on its way to others, without being in this node's own record. */
  missedActor(partition: PartitionId): Actor | null {
    const actor = this.#missedActors.get(partition)
    const retired = this.#deps.clusterView()?.epochBounds.retired ?? NONE_RETIRED
    return actor !== undefined && actor > retired ? actor : null
  }

  async #drain(id: string, queue: Job<State>[]): Promise<void> {
    this.#queues.set(id, queue)
    try {
      while (queue.length > 0) {
        const jobs = queue.splice(0, this.#countSharing(queue)).filter(({ isOver }) => !isOver)
        if (jobs.length === 0) continue
        const written = this.#run(jobs)
        this.#writes.set(id, written)
        await written
      }
    } finally {
      this.#queues.delete(id)
      this.#writes.delete(id)
    }
  }

  /** How many jobs at the head of the queue may share one write. */
  #countSharing(queue: readonly Job<State>[]): number {
    const { attributes } = queue[0] as Job<State>
    if (attributes === null) return 1
    let count = 1
    while (count < this.kind.editsPerWrite && queue[count]?.attributes === attributes) count++
    return count
  }

  /** Reads the key, applies the jobs' edits, writes the result and answers every job. */
  async #run(jobs: readonly Job<State>[]): Promise<void> {
    const { clock, clockBoundMs, dotAllocator, hybrid, replica } = this.#deps
    // The read and the write use the plan of the job with the most time left.
    const lead = jobs.reduce((a, b) => (b.plan.deadlineAt > a.plan.deadlineAt ? b : a))
    const { ownsShare } = lead.edit
    const explanation = lead.options.explain ? new Explanation(clock) : null

    const { found } = await this.#read(lead, explanation)
    if (found.type !== 'read' && needsRead(lead)) return endAll(jobs, found)
    const heldUp = this.#heldUpAmong(jobs)
    const fresh = heldUp.length > 0 ? await reread(this.#deps, lead.plan, heldUp) : null
    const plan = this.#planOf(lead)
    let known = found.type === 'read' ? found.keyState : EMPTY_KEY_STATE
    if (fresh) known = mergeKeyStates(known, fresh.found.keyState, 'siblings')
    if (ownsShare) {
      if (this.#refuseShare(jobs, plan)) return
      this.#followRing(plan)
      const { keyState: own, bootstrapping } = await replica.localRead(plan.name, false)
      if (own) known = mergeKeyStates(known, own, 'siblings')
      const hasReadPrimary = found.type === 'read' && found.replied > found.hinted
      if (bootstrapping && !hasReadPrimary) refuseWithoutFloors(jobs)
    }

    // There must be no `await` between this `peek` and the allocation of the dot, or another write could take it.
    const { partition } = plan.name
    const carrier = { dot: dotAllocator.peek(partition), timestamp: hybrid.tick(clock.now(), 0, clockBoundMs) }
    known = { ...known, versions: withKeyExpiry(known.versions, msFromHybrid(carrier.timestamp)) }
    const unexpired = sparingExpired(known, msFromHybrid(carrier.timestamp))
    const doubtsExpiry = unexpired !== null && !this.#deps.isClockConfirmed()
    const spared = doubtsExpiry ? known.versions.filter((version) => !unexpired.versions.includes(version)) : []
    if (doubtsExpiry) known = unexpired
    const receipt = found.type === 'read' ? readReceipt(plan, found) : found.receipt
    const diagnostics = explanation === null ? { receipt } : { receipt, explain: explanation.entries }
    const draft = this.#edit(idOf(lead.options), jobs, known, spared, fresh, carrier, diagnostics)
    if (draft.applied.size === 0) return
    const version = this.#versionOf(draft, known, carrier, partition)
    const keyState = writeKeyState(version, known.seen, [])

    const exposedBefore = new Set([...draft.applied.keys()].filter(({ isExposed }) => isExposed))
    for (const job of draft.applied.keys()) job.isExposed = true
    const started = { plan, explanation }
    const { result, effectivePlan } = await this.#write(lead, started, { version, keyState, intent: 'client' })
    if (ownsShare) this.#renewActorIfMissedHere(plan, version, result)

    const written = writeReceipt(effectivePlan, result)
    const mayMissWrites = doubtsExpiry || (found.type === 'read' && found.mayMissWrites)
    const reported = { ...diagnostics, receipt: mayMissWrites ? notStrict(written) : written }
    if (result.verdict.state === 'failed')
      answerFailed(draft, writeFailure(effectivePlan, result, reported), exposedBefore)
    else answerWritten(draft, version, keyState, reported)
  }

  /** The options of the idempotent edits that a pause has held up, so that a retry may have overtaken them. */
  #heldUpAmong(jobs: readonly Job<State>[]): EditOptions[] {
    const heldUp: EditOptions[] = []
    for (const { edit, options } of jobs)
      if (edit.windowOf && heldSince(this.#deps.pauses, options) !== null) heldUp.push(options)
    return heldUp
  }

  /** Answers the jobs if this node could not store its own share of a counter, and returns whether it did. */
  #refuseShare(jobs: readonly Job<State>[], plan: KeyPlan): boolean {
    if (!plan.primaries.includes(plan.self)) {
      for (const job of jobs) job.end(failureOf(job, 'refused:not-home'))
      return true
    }
    if (!this.#deps.isFull()) return false
    const replicas = [{ node: plan.self, answer: 'refused:storage-full' }]
    endAll(jobs, { type: 'storage-full', replicas, outcome: 'not-applied', ...emptyResult(plan, plan.w) })
    return true
  }

  /** Builds the version that holds the draft, and allocates the dot that `carrier` has peeked at. */
  #versionOf(draft: Draft<State>, known: KeyState, { timestamp }: Carrier, partition: PartitionId): Version {
    const { state, exists, expiresAtMs, removedAtMs, renewedAtMs } = draft
    const bytes = this.kind.encode(state)
    const followsExpiry = !known.versions.every((held) => isLive(held, msFromHybrid(timestamp)))
    const content = contentOf(bytes, this.kind.removedAtMsOf(state, removedAtMs, followsExpiry), renewedAtMs)
    const isJoin = exists && draft.applied.keys().every(({ edit }) => edit.isJoin)
    return {
      dot: this.#deps.dotAllocator.next(partition),
      timestamp,
      expiresAtMs: exists ? expiresAtMs : DELETED_AT_MS,
      token: null,
      content: isJoin ? asJoinOf(known.versions, content) : content,
    }
  }

  /**
   * Switches to a new actor if only other replicas may have stored the write, because this node's record then lacks the
   * actor's newest share.
   */
  #renewActorIfMissedHere({ name }: KeyPlan, { dot }: Version, { tally }: QuorumWriteResult['result']): void {
    const { replica, dotAllocator } = this.#deps
    const wasSent = tally().replicas.some((entry) => entry.state !== 'unreachable')
    if (!wasSent || replica.missing(name, DotSet.of(dot)).isEmpty) return
    dotAllocator.renew(name.partition)
    this.#missedActors.set(name.partition, dot.actor)
  }

  #planOf({ plan }: Job<State>): KeyPlan {
    const view = this.#deps.clusterView()
    return withinReach(this.#deps, planAgain(plan, view), view)
  }

  async #read(job: Job<State>, explanation: Explanation | null): Promise<ReadUnderSettings> {
    const { context } = job.options
    const mustInclude = typeof context === 'object' && !context.seen.isEmpty ? context.seen : null
    const plan = this.#planOf(job)
    if (!needsRead(job)) return readCurrent(this.#deps, plan, mustInclude, explanation)
    const readPlanOf = (asked: KeyPlan): KeyPlan => baseReadPlan(asked, this.#deps.clock.monotonic())
    const params = { waitsForLinks: true, readPlanOf, mustInclude, explanation }
    const read = await readUnderCurrentSettings(this.#deps, plan, params)
    const lowered = read.found.type === 'read' ? plan : this.#planOf(job)
    if (lowered.r >= plan.r) return read
    return readUnderCurrentSettings(this.#deps, lowered, params)
  }

  /** Applies the jobs' edits in order, and answers the jobs that are refused or have nothing to write. */
  #edit(
    keyId: string,
    jobs: readonly Job<State>[],
    known: KeyState,
    spared: readonly Version[],
    fresh: Reread | null,
    carrier: Carrier,
    diagnostics: Diagnostics,
  ): Draft<State> {
    const { kind } = this
    const nowMs = msFromHybrid(carrier.timestamp)
    const live = known.versions.filter((version) => isLive(version, nowMs))
    const ownsShare = jobs.some(({ edit }) => edit.ownsShare)
    const decider = deciderOf(live)
    // A key that is created again takes the renewal time of its DELETE, or a write from before that could outrank it.
    const predecessors = decider ? [decider] : known.versions.filter(isMarker)
    let stored = this.recent.decode(keyId, known.versions, nowMs)
    if (kind.besideSpared && spared.length > 0) stored = kind.besideSpared(stored, stateOf(kind, spared, nowMs))
    const draft: Draft<State> = {
      state: kind.prepare(stored, known.seen, carrier, ownsShare),
      exists: live.length > 0,
      expiresAtMs: decider?.expiresAtMs ?? null,
      renewedAtMs: Math.max(0, ...predecessors.map(renewedAtMsOf)),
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
      else if (preconditionFails(this.#deps.formats, job.options.precondition, live, known.versions))
        job.end({
          type: 'precondition-failed',
          etag: existed ? shownTag(this.#deps.formats, live, known.versions) : null,
          ...diagnostics,
        })
      else this.#apply(job, draft, carrier, diagnostics)
    }
    draft.state = this.recent.keep(keyId, draft.state)
    return draft
  }

  #apply(job: Job<State>, draft: Draft<State>, carrier: Carrier, diagnostics: Pick<Failure, 'receipt'>): void {
    const { state, exists: existed } = draft
    const namesExpiry = job.options.expiresAtMs !== undefined || job.options.ttlMs !== undefined
    const setsExpiry = !existed || (job.edit.renewsExpiry && namesExpiry)
    const expiresAtMs = setsExpiry ? this.#expiryOf(job, carrier) : draft.expiresAtMs
    const next = job.edit.apply(state, carrier, existed)
    if ('type' in next) return job.end({ ...next, ...diagnostics })
    // An edit that finds no value and leaves none has nothing to write, unless an earlier edit has just deleted the
    // value. A key that may be lost still gets a marker, or its value could reappear when the missing files are
    // restored.
    const staysAbsent = !existed && !next.exists && draft.applied.size === 0
    if (staysAbsent && !this.#deps.mayHaveLost(job.options.bucket, job.options.key))
      return job.end({ type: 'edited', state, existed, version: null, context: null, etag: null, ...diagnostics })
    draft.expiresAtMs = expiresAtMs
    if (setsExpiry && namesExpiry)
      draft.renewedAtMs = Math.max(draft.renewedAtMs + 1, Math.floor(msFromHybrid(carrier.timestamp)))
    if (job.edit.removesFrom(state)) draft.removedAtMs = Math.max(draft.removedAtMs, msFromHybrid(carrier.timestamp))
    draft.state = next.state
    draft.exists = next.exists
    draft.applied.set(job, { state: next.state, existed })
  }

  /** The expiry that the job asks for, or else the bucket's default. */
  #expiryOf({ options: { ttlMs, expiresAtMs }, plan }: Job<State>, { timestamp }: Carrier): number | null {
    const lifetimeMs = ttlMs === undefined ? defaultLifetimeMs(plan.settings, this.#deps.random) : ttlMs
    const endOfLifetimeMs = lifetimeMs === null ? null : msFromHybrid(timestamp) + lifetimeMs
    const endMs = expiresAtMs ?? endOfLifetimeMs
    return endMs === null ? null : Math.ceil(endMs)
  }

  /** Sends the write again with a lower W if links were found broken while it was under way. */
  async #write(job: Job<State>, started: StartedRequest, attempt: WriteAttempt): Promise<QuorumWriteResult> {
    const first = await write(this.#deps, started, attempt)
    const { verdict } = first.result
    if (verdict.state !== 'failed' || verdict.outcome !== 'unknown') return first
    const plan = this.#planOf(job)
    if (plan.w >= started.plan.w || this.#deps.clock.monotonic() >= plan.deadlineAt) return first
    const second = await write(this.#deps, { ...started, plan }, attempt)
    return second.result.verdict.state === 'failed' ? first : second
  }

  /**
   * Switches to a new actor after a membership change. This node may have dropped the partition meanwhile, and with it
   * the newest state of its shares.
   */
  #followRing({ name: { partition }, ring: { layoutCount } }: KeyPlan): void {
    const lastCount = this.#layoutCounts.get(partition)
    if (lastCount !== undefined && lastCount !== layoutCount) this.#deps.dotAllocator.renew(partition)
    this.#layoutCounts.set(partition, layoutCount)
  }
}

/**
 * A rebuilding replica may not know which numbered writes a client has finished, so it cannot detect a duplicate. It
 * refuses those increments before applying anything, and another primary can take them.
 */
function refuseWithoutFloors<State>(jobs: readonly Job<State>[]): void {
  for (const job of jobs) if (job.edit.needsFloors) job.end(failureOf(job, 'filling'))
}

function attributesOf<State>(options: EditOptions, edit: Edit<State>): string | null {
  const { r, w, sloppy, explain, context, precondition } = options
  const needsOwnWrite = explain === true || typeof context === 'object' || precondition !== undefined
  return needsOwnWrite ? null : `${r} ${w} ${sloppy} ${edit.needsRead} ${edit.ownsShare}`
}

function answerWritten<State>(draft: Draft<State>, version: Version, keyState: KeyState, reported: Diagnostics): void {
  let left = draft.applied.size
  for (const [job, after] of draft.applied) {
    // An ETag or a context must not cover what later edits have added, which this job's client was not shown.
    const isLast = --left === 0
    const etag = isLast && draft.exists ? entityTag([version]) : null
    const context = isLast ? contextOf(keyState) : null
    job.end({ type: 'edited', ...after, version, context, etag, ...reported })
  }
}

/** Fails the draft's jobs. The outcome is `unknown` for an edit of which an earlier attempt is stored. */
function answerFailed<State>(draft: Draft<State>, failure: Failure, exposedBefore: ReadonlySet<Job<State>>): void {
  for (const job of draft.applied.keys()) {
    const isInDoubt = 'outcome' in failure && exposedBefore.has(job)
    job.end(isInDoubt ? { ...failure, outcome: 'unknown' } : failure)
  }
}

function endAll<State>(jobs: readonly Job<State>[], failure: Failure): void {
  for (const job of jobs) job.end(failure)
}

function needsRead<State>({ edit, options }: Job<State>): boolean {
  return edit.needsRead || options.precondition !== undefined
}

function failureOf<State>({ plan, isExposed }: Job<State>, answer: string): Failure {
  return unanswered(plan, [{ node: plan.self, answer }], isExposed)
}

export function unanswered(plan: KeyPlan, replicas: { node: string; answer: string }[], mayApply: boolean): Failure {
  const outcome = mayApply ? 'unknown' : 'not-applied'
  return {
    type: 'quorum-not-met',
    operation: 'write',
    required: plan.w,
    acknowledged: 0,
    replicas,
    outcome,
    ...emptyResult(plan, plan.w),
  }
}
