// The coordinator's operations in atomic buckets. Each becomes a command of one step, and the step's result becomes one of
// the outcomes in `coordinator/operations.ts`. R, W, `sloppy` and contexts have no effect here.

import { emptyResult } from '../coordinator/answers.ts'
import type { RequestBatch } from '../coordinator/batch.ts'
import { type Call, optionsAt } from '../coordinator/calls.ts'
import { answer, type Item, type Receiver } from '../core/receiver.ts'
import type { FastPath } from '../coordinator/fast-path.ts'
import { ReadFastPath } from '../coordinator/fast-read.ts'
import type { ReadingDeps } from '../coordinator/reading.ts'
import { noReplica } from '../coordinator/salvage.ts'
import { decodeRegister } from '../core/atomic/register.ts'
import type {
  DeleteOptions,
  DeleteOutcome,
  Failure,
  GetOptions,
  GetOutcome,
  IncrementOptions,
  IncrementOutcome,
  KeyOptions,
  Precondition,
  PutOptions,
  PutOutcome,
  Receipt,
  RetryOptions,
  TouchOptions,
  TouchOutcome,
} from '../coordinator/operations.ts'
import { heldSince, heldUpRefusal } from '../coordinator/held-up.ts'
import type { Pauses } from '../coordinator/pauses.ts'
import { idempotencyTokenOf } from '../coordinator/idempotency.ts'
import { defaultLifetimeMs, type KeyPlan, receiptOf, startPlan } from '../coordinator/plan.ts'
import { BALLOT_MAX, majorityOf, newestOf } from '../core/atomic/paxos.ts'
import { type Command, isReadOnly } from '../core/atomic/proposal.ts'
import { GET, PROGRAM_LEVEL, type Step, type StepResult, type Value } from '../core/atomic/steps.ts'
import { EMPTY_CONTEXT } from '../core/causality/context-token.ts'
import { type Dot, formatDot, parseDot } from '../core/causality/dot.ts'
import { hybridFromMs, msFromHybrid } from '../core/causality/hybrid-clock.ts'
import { type Content, type IdempotencyToken, NO_META, type Version } from '../core/causality/version.ts'
import { NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import type { KeyName } from '../core/ring/partition.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import type { Router } from './router.ts'

export interface AtomicCoordinatorDeps extends ReadingDeps {
  readonly notServing: () => string | null
  readonly membersBelow: (level: number) => readonly string[]
  readonly pauses: Pauses
  readonly router: Router
  /** Configures a bucket whose mode is only reserved so far. It is called with the stored name before each write. */
  readonly claim: (bucket: string) => void
}

type Diagnostics = Pick<Failure, 'receipt' | 'explain'>

/** The results of a command, one for each step. */
export interface Executed {
  readonly type: 'executed'
  readonly results: readonly StepResult[]
  readonly diagnostics: Diagnostics
}

interface Expiry {
  readonly bucket: string
  readonly ttlMs?: number | null | undefined
  readonly expiresAtMs?: number | undefined
}

const NOBODY: readonly string[] = []

export class AtomicCoordinator {
  readonly #deps: AtomicCoordinatorDeps

  constructor(deps: AtomicCoordinatorDeps) {
    this.#deps = deps
  }

  /**
   * Returns a fast path for the call's reads, which answers when a majority reports the same vote, since that proposal
   * is chosen. Returns null if the reads must take the general path.
   */
  readFastPath(call: Call<'get'>, batch: RequestBatch): FastPath<Item> | null {
    const { options } = call
    const plan = options.explain ? null : batch.plan(options)
    if (plan === null || 'type' in plan) return null
    const quorum = majorityOf(plan.n)
    const receipt = receiptOf(plan, quorum, { replied: quorum, hinted: 0, durable: 0, guarantee: 'linearizable' })
    return new ReadFastPath(this.#deps, batch, plan, call, {
      quorum,
      ofVotes: true,
      conclude: (at, { versions }, nowMs) => {
        const bytes = versions[0]?.content?.bytes
        const { value = null, revision = 0 } = bytes ? decodeRegister(bytes) : {}
        if (value === null) call.resolve({ type: 'not-found', context: null, receipt }, at)
        else if (value.expiresAtMs !== null && value.expiresAtMs <= nowMs) return false
        else {
          const [etag, shown] = [options.ignoresContext ? '' : etagOf(value), versionOf(value, value.content)]
          call.resolve({ type: 'found', versions: [shown], context: EMPTY_CONTEXT, etag, revision, receipt }, at)
        }
        return true
      },
      inFull: (at) => {
        const timeoutMs = plan.deadlineAt - this.#deps.clock.monotonic()
        answer(call, this.get({ ...optionsAt(call, at), asksAll: true, timeoutMs }), at)
      },
    })
  }

  get(options: GetOptions): Promise<GetOutcome> {
    if (options.salvage) return this.#salvage(options)
    return this.#one(options, GET, (result, diagnostics) => {
      if (result.content === null) return { type: 'not-found', context: null, ...diagnostics }
      const versions = [versionOf(result, result.content)]
      const { revision } = result
      return { type: 'found', versions, context: EMPTY_CONTEXT, etag: etagOf(result), revision, ...diagnostics }
    })
  }

  /** Shows the newest proposal within reach, which may be outdated, or may never be chosen. */
  async #salvage(options: GetOptions): Promise<GetOutcome> {
    const { router, hybrid, clock } = this.#deps
    const plan = startPlan(this.#deps, options)
    if ('type' in plan) return plan
    const reports = await router.salvage(plan)
    if (reports.length === 0) return noReplica(plan)
    const { register } = newestOf(reports)
    const { value = null, revision = 0 } = register ? decodeRegister(register) : {}
    const receipt = receiptOf(plan, 1, { replied: reports.length, hinted: 0, durable: 0, guarantee: 'eventual' })
    if (value === null || (value.expiresAtMs ?? Infinity) <= msFromHybrid(hybrid.read(clock.now())))
      return { type: 'not-found', context: null, receipt }
    const versions = [versionOf(value, value.content)]
    return { type: 'found', versions, context: EMPTY_CONTEXT, etag: etagOf(value), revision, receipt }
  }

  /** The call's writes share its plan, and each is answered without a promise. */
  writeFastPath(call: Call<'put'>, batch: RequestBatch): FastPath<Item> | null {
    const plan = batch.plan(call.options)
    if ('type' in plan) return null
    const { ring, settings, name } = plan
    const { bucket } = name
    return {
      tryStart: (item, at) => {
        const { key } = item
        const own = key === name.key ? name : { partition: ring.partitionIdOf(bucket, key, settings.n), bucket, key }
        const step = this.#putStep(call.options, item)
        this.#start(plan, own, [step], call, at, (executed) => storedOf(call.options, step, executed))
        return true
      },
    }
  }

  put(options: PutOptions): Promise<PutOutcome> {
    const step = this.#putStep(options, options)
    return this.#run(options, [step], (executed) => storedOf(options, step, executed))
  }

  #putStep({ bucket, precondition, expiresAtMs }: PutOptions, item: Item): Step {
    const content = item.content ?? null
    const expiry = this.#expiryOf({ bucket, ttlMs: item.ttlMs, expiresAtMs })
    const { condition, versions } = conditionOf(precondition) ?? GET
    return { op: 'put', condition, versions, content, ttlMs: expiry.ttlMs, expiresAtMs: expiry.expiresAtMs, by: null }
  }

  delete(options: DeleteOptions): Promise<DeleteOutcome> {
    const step: Step = { ...GET, op: 'delete', ...conditionOf(options.precondition) }
    return this.#one(options, step, ({ existed, revision }, diagnostics) => ({
      type: 'deleted',
      version: existed ? dotOf(revision) : null,
      context: null,
      ...(existed && { revision }),
      ...diagnostics,
      receipt: { ...diagnostics.receipt, superseded: Number(existed) },
    }))
  }

  touch(options: TouchOptions): Promise<TouchOutcome> {
    const step: Step = { ...GET, op: 'touch', ...conditionOf(options.precondition), ...this.#expiryOf(options) }
    return this.#one<TouchOutcome>(options, step, (result, diagnostics) => {
      if (result.status === 'absent') return { type: 'not-found', context: null, ...diagnostics }
      const { revision, expiresAtMs } = result
      const [version, etag] = [dotOf(revision), etagOf(result)]
      return { type: 'touched', version, etag, expiresAtMs, context: EMPTY_CONTEXT, revision, ...diagnostics }
    })
  }

  increment(options: IncrementOptions): Promise<IncrementOutcome> {
    const { by, precondition } = options
    const step: Step = { ...GET, op: 'increment', by, ...conditionOf(precondition), ...this.#expiryOf(options) }
    return this.#one<IncrementOutcome>(options, step, (result, diagnostics) => {
      const { status, sum, revision, expiresAtMs } = result
      if (sum === null) return { type: status === 'overflow' ? 'integer-overflow' : 'not-an-integer', ...diagnostics }
      return { type: 'incremented', value: sum, etag: etagOf(result), expiresAtMs, revision, ...diagnostics }
    })
  }

  /** Runs 1 to `STEPS_MAX` steps as one linearizable operation. Only a single plain step can have an idempotency key. */
  execute(call: Call<'execute'>, batch: RequestBatch): void {
    const plan = batch.plan(call.options)
    if ('type' in plan) call.resolve(plan)
    else this.#start(plan, plan.name, call.options.steps, call, 0, (executed) => executed)
  }

  /** `plan` may be that of another key with the same options. */
  #start<Outcome>(
    plan: KeyPlan,
    name: KeyName,
    steps: readonly Step[],
    receiver: Receiver<Outcome | Failure>,
    at: number,
    outcomeOf: (executed: Executed) => Outcome | Failure,
  ): void {
    const options: KeyOptions & RetryOptions = plan.options
    const isNew = plan.settings.eviction || steps.some(needsProgramLevel)
    const members = isNew ? this.#olderMembers() : NOBODY
    if (members.length > 0) {
      const nothing = emptyResult(plan, majorityOf(plan.n))
      return receiver.resolve({ type: 'upgrade-required', feature: 'this command', members, ...nothing }, at)
    }
    const token = steps.length === 1 && !isNew ? tokenOf(name, options, steps[0] as Step) : null
    const command = { steps, token, ageMs: token === null ? 0 : (options.retryAgeMs ?? 0) }
    const operation = isReadOnly(command) ? 'read' : 'write'
    if (plan.settingsVersion === NOT_FINALIZED) return receiver.resolve(notFinalized(plan, operation), at)
    if (operation === 'write') this.#deps.claim(name.bucket)
    this.#deps.router.execute(plan, name, command, {
      resolve: (reply) => {
        const diagnostics = diagnosticsOf(plan, reply)
        const outcome =
          reply.verdict === 'done'
            ? outcomeOf({ type: 'executed', results: reply.results, diagnostics })
            : this.#failureOf(plan, command, reply, diagnostics)
        receiver.resolve(outcome, at)
      },
      reject: (error) => receiver.reject(error, at),
    })
  }

  #failureOf(plan: KeyPlan, command: Command, reply: CommandReply, diagnostics: Diagnostics): Failure {
    const options: KeyOptions & RetryOptions = plan.options
    const { verdict, mayApply, granted, answers } = reply
    const outcome = mayApply ? 'unknown' : 'not-applied'
    if (verdict === 'mismatch') return { type: 'idempotency-mismatch', ...diagnostics }
    if (verdict === 'storage-full') return { type: 'storage-full', outcome, ...diagnostics }
    if (verdict === 'too-old') {
      const isHeldUp = command.ageMs === 0 && !mayApply && heldSince(this.#deps.pauses, options) !== null
      return isHeldUp ? heldUpRefusal(plan) : { type: 'retry-too-old', ...diagnostics }
    }
    const operation = isReadOnly(command) ? 'read' : 'write'
    const counts = { required: diagnostics.receipt.required, acknowledged: granted }
    return { type: 'quorum-not-met', operation, ...counts, replicas: answers, outcome, ...diagnostics }
  }

  /**
   * The members below `PROGRAM_LEVEL`. These buckets need level 1, so level 0 only means that the member's level is not
   * known yet. Such a member gets no requests, and is left out.
   */
  #olderMembers(): readonly string[] {
    const { membersBelow } = this.#deps
    return membersBelow(PROGRAM_LEVEL).filter((member) => !membersBelow(1).includes(member))
  }

  #one<Outcome>(
    options: KeyOptions & RetryOptions,
    step: Step,
    outcomeOf: (result: StepResult, diagnostics: Diagnostics) => Outcome,
  ): Promise<Outcome | Failure> {
    return this.#run(options, [step], ({ results, diagnostics }) => {
      const result = results[0] as StepResult
      return result.status === 'unmet' ? unmetOf(result, diagnostics) : outcomeOf(result, diagnostics)
    })
  }

  #run<Outcome>(
    options: KeyOptions & RetryOptions,
    steps: readonly Step[],
    outcomeOf: (executed: Executed) => Outcome | Failure,
  ): Promise<Outcome | Failure> {
    return new Promise((resolve, reject) => {
      const plan = startPlan(this.#deps, options)
      if ('type' in plan) resolve(plan)
      else this.#start(plan, plan.name, steps, { resolve, reject }, 0, outcomeOf)
    })
  }

  #expiryOf({ bucket, ttlMs, expiresAtMs }: Expiry): Pick<Step, 'ttlMs' | 'expiresAtMs'> {
    if (expiresAtMs !== undefined) return { ttlMs: null, expiresAtMs }
    const { clusterView, random } = this.#deps
    const settings = ttlMs === undefined ? clusterView()?.settingsOf(bucket).settings : undefined
    const lifetimeMs = settings ? defaultLifetimeMs(settings, random) : (ttlMs ?? null)
    return { ttlMs: lifetimeMs === null ? null : Math.ceil(lifetimeMs), expiresAtMs: null }
  }
}

function needsProgramLevel({ op, condition }: Step): boolean {
  return op === 'program' || condition === 'revision'
}

function unmetOf(result: StepResult, diagnostics: Diagnostics): Failure {
  return { type: 'precondition-failed', etag: result.version === 0 ? null : etagOf(result), ...diagnostics }
}

function storedOf(options: PutOptions, { content }: Step, { results, diagnostics }: Executed): PutOutcome {
  const result = results[0] as StepResult
  if (result.status === 'unmet') return unmetOf(result, diagnostics)
  const { receipt, explain } = diagnostics
  const stored = {
    type: 'stored',
    created: !result.existed,
    context: EMPTY_CONTEXT,
    version: dotOf(result.version),
    siblings: 1,
    etag: options.ignoresContext ? null : etagOf(result),
    revision: result.revision,
    receipt,
  } as const
  if (explain === undefined && !options.returnRepresentation) return stored
  const representation = options.returnRepresentation && content && [versionOf(result, content)]
  return { ...stored, ...diagnostics, ...(representation && { representation }) }
}

/** The actor in the version ids that clients see. The counter of that dot is the revision that wrote the value. */
const ACTOR = '0000000000000000'

function dotOf(revision: number): Dot {
  return { actor: ACTOR, counter: revision }
}

function etagOf({ version }: Pick<StepResult, 'version'>): string {
  return formatDot(dotOf(version))
}

function versionOf({ version, writtenAtMs, expiresAtMs }: Omit<Value, 'content'>, content: Content): Version {
  return { dot: dotOf(version), timestamp: hybridFromMs(writtenAtMs), expiresAtMs, token: null, content }
}

function conditionOf(precondition: Precondition | undefined): Pick<Step, 'condition' | 'versions'> | undefined {
  if (precondition === undefined) return undefined
  if (precondition.type === 'none') return { condition: 'absent', versions: [] }
  if (precondition.etags === '*') return { condition: 'exists', versions: [] }
  const versions = precondition.etags.flatMap((etag) => {
    const dot = parseDot(etag)
    return dot?.actor === ACTOR && dot.counter <= BALLOT_MAX ? [dot.counter] : []
  })
  return { condition: 'version', versions }
}

const NO_CONTENT: Content = { contentType: '', meta: NO_META, bytes: Buffer.alloc(0) }

/** The fingerprint covers the operation and its operand. As in other buckets, it leaves out the TTL and the condition. */
function tokenOf({ bucket, key }: KeyName, { idempotencyKey }: RetryOptions, step: Step): IdempotencyToken | null {
  if (idempotencyKey === undefined) return null
  const content = step.content ?? NO_CONTENT
  const contentType = `${step.op} ${step.by ?? ''} ${content.contentType}`
  return idempotencyTokenOf(bucket, key, idempotencyKey, { ...content, contentType })
}

function diagnosticsOf(plan: KeyPlan, { verdict, granted, durable, answers }: CommandReply): Diagnostics {
  const guarantee = verdict === 'done' || verdict === 'mismatch' ? 'linearizable' : 'eventual'
  const receipt: Receipt = receiptOf(plan, majorityOf(plan.n), { replied: granted, hinted: 0, durable, guarantee })
  if (plan.options.explain !== true) return { receipt }
  return { receipt, explain: answers.map((entry) => ({ ...entry, role: 'home', versions: [], elapsedMs: null })) }
}

/** The failure of a request whose bucket was deleted a moment ago. */
function notFinalized(plan: KeyPlan, operation: 'read' | 'write'): Failure {
  const required = majorityOf(plan.n)
  const replicas = [{ node: plan.self, answer: 'refused:stale-settings' }]
  const counts = { required, acknowledged: 0 }
  return {
    type: 'quorum-not-met',
    operation,
    ...counts,
    replicas,
    outcome: 'not-applied',
    ...emptyResult(plan, required),
  }
}
