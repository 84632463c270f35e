// A client with one call at a time. The Node client's own code decides what each attempt carries, how long it waits and
// what the call reports (`clients/client/retries`). The history decides when an attempt is made, and through which node.

import {
  type Failure as Refusal,
  failureOf,
  NO_RESPONSE,
  type Operation,
} from '../../../src/clients/client/operations.ts'
import { type Action, Attempts, type Caller, type Step } from '../../../src/clients/client/retries/attempts.ts'
import { Fences } from '../../../src/clients/client/retries/fences.ts'
import { type BucketFacts, type GuardDeps, learn, WriteGuard } from '../../../src/clients/client/retries/write-guard.ts'
import { msFromHybrid } from '../../../src/core/causality/hybrid-clock.ts'
import type {
  Deleted,
  DeleteOptions,
  Found,
  GetOutcome,
  Precondition,
  Stored,
} from '../../../src/dynamo/coordinator/operations.ts'
import { numberedKeyOf } from '../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import { invariant } from '../../../src/errors.ts'
import { problemOfFailure, refusalOfRejected } from '../../../src/server/http/errors/failures.ts'
import { type Problem, PROBLEMS } from '../../../src/server/http/errors/problems.ts'
import { applyDeadline } from '../../../src/server/service/checks.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/machines/simulated-process.ts'
import type { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import type { Timer } from '../../../src/support/ports/clock.ts'
import type { Call, CallKind } from './calls.ts'
import type { Network } from './network.ts'
import type { Node } from './node.ts'
import type { Rules } from './rules.ts'
import { BUCKET, KEY, NODES, type Setup } from './setup.ts'

export interface Stage {
  readonly setup: Setup
  readonly time: VirtualTime
  readonly network: Network
  readonly rules: Rules
  readonly trace: ((line: string) => void) | undefined
}

type Written = Stored | Deleted

interface Attempt {
  readonly sentAt: number
  readonly timesOutAt: number
  result: Written | Refusal | null
}

const CALL_MS = 10_000
/** A program with an idempotency key of its own may repeat a write much later. */
const HTTP_CALL_MS = 3_600_000
export const READ_MS = 1000
/** How long a call waits for the answer to an abandoned attempt that could resolve its doubt. */
const DOUBT_MS = 1500
const BROKEN: Refusal = { ...NO_RESPONSE, code: 'connection-failed' }
const FORBIDDEN = failureOf(403, null)
const FAILED = new Error('the write has failed')

export class Client {
  readonly name: string
  /** Its latest write. */
  write: Write | null = null
  readonly #stage: Stage
  readonly #deps: GuardDeps

  constructor(name: 'A' | 'B', stage: Stage) {
    const { setup } = stage
    this.name = name
    this.#stage = stage
    let ids = 0
    const client = name.toLowerCase().repeat(16)
    const fences = new Fences(() => client.slice(8) + String(++ids).padStart(8, '0'))
    fences.setTime(WALL_EPOCH_MS, 0)
    const settings = { n: setup.n, isAtomic: false, keepsVersions: true }
    const facts: BucketFacts = { settings, mode: undefined, hedgeGeneration: 0, hasFences: true }
    this.#deps = {
      fences,
      busyUntil: new Map(),
      factsOf: () => facts,
      number: () => ({ idempotencyKey: numberedKeyOf({ client, number: ++ids, floor: ids }), end() {} }),
    }
  }

  get isBusy(): boolean {
    return this.write?.call.outcome === 'open'
  }

  /** `done` gets null if the connection breaks. */
  read(node: Node, { r }: CallKind, done: (outcome: GetOutcome | null) => void): void {
    const get = (): Promise<GetOutcome> =>
      node.process.coordinator.get({ bucket: BUCKET, key: KEY, timeoutMs: READ_MS, ...(r && { r }) })
    this.#stage.network.request(node, get, done)
  }

  begin(call: Call, read: Found | null): Write {
    return (this.write = new Write(this.#stage, this.#deps, call, read))
  }
}

/** The attempts of one call. Like `routing/retry.ts`, it carries out the actions of `Attempts`. */
export class Write {
  readonly call: Call
  readonly #stage: Stage
  readonly #deps: GuardDeps
  readonly #read: Found | null
  readonly #operation: Operation
  readonly #guard: WriteGuard | null
  readonly #attempts: Attempts<string, Written>
  readonly #timeoutMs: number
  readonly #timers: Timer[] = []
  #open: Attempt | null = null
  #abandoned: Attempt | null = null
  /** Set while the call only waits for the answer to its abandoned attempt. */
  #onLateAnswer: ((result: Written | Refusal) => Action<string, Written>) | null = null

  constructor(stage: Stage, deps: GuardDeps, call: Call, read: Found | null) {
    const { kind } = call
    const { time, setup } = stage
    this.call = call
    this.#stage = stage
    this.#deps = deps
    this.#read = read
    this.#timeoutMs = kind.isHttp ? HTTP_CALL_MS : CALL_MS
    this.#operation = {
      op: kind.op,
      bucket: BUCKET,
      key: KEY,
      idempotencyKey: kind.hasKey && `key ${call.number}`,
      ifMatch: kind.sends === 'etag' ? read?.etag : kind.needs === 'present' ? '*' : undefined,
      ifNoneMatch: kind.needs === 'absent' ? '*' : undefined,
    }
    const guard = (this.#guard = kind.isHttp ? null : new WriteGuard(deps, this.#operation))
    const caller: Caller = {
      timeoutMs: this.#timeoutMs,
      deadline: time.now + this.#timeoutMs,
      failsFast: false,
      isInDoubt: false,
      stopped: null,
      refused: () => FAILED,
      exhausted: () => FAILED,
      timedOut: () => FAILED,
    }
    const endpoints = kind.isHttp || setup.addresses === 'several' ? NODES : ['the load balancer']
    const addresses = {
      endpoints,
      choose: () => 'the node that the history names',
      aliasesOf: () => [],
      areDown: () => false,
    }
    const rules = { route: null, isWrite: true, guard, stepAfter: this.#stepAfter.bind(this) }
    this.#attempts = new Attempts(caller, rules, addresses, () => 0)
    this.#after(this.#timeoutMs, () => this.#end(this.#attempts.outcome))
  }

  get isWaiting(): boolean {
    return this.call.outcome === 'open' && (this.#open !== null || this.#onLateAnswer !== null)
  }

  get mayRetry(): boolean {
    const { kind, outcome } = this.call
    return outcome === 'open' && this.#onLateAnswer === null && (!kind.isHttp || kind.hasKey === true)
  }

  /** What else decides how the call goes on. */
  get state(): string {
    return `${this.#attempts.outcome} ${this.isWaiting} ${this.mayRetry}`
  }

  /**
   * Leaves the open attempt behind, and waits until the next may be sent. If the client may not abandon the attempt, its
   * connection breaks, as when a proxy gives up. The node keeps the attempt either way.
   */
  async prepareRetry(): Promise<void> {
    const { time, setup } = this.#stage
    const attempts = this.#attempts
    const open = this.#open
    if (open !== null && setup.addresses === 'several' && attempts.mayAbandon) {
      await time.runUntilCondition(() => open.result !== null, attempts.graceMs(time.now, open.sentAt))
      if (open.result === null) {
        this.#open = null
        this.#abandoned = open
        this.#follow(attempts.onSilent('silent', time.now))
      }
    } else if (open !== null) this.#onResult(open, BROKEN)
    if (this.mayRetry) await time.runFor(Math.ceil(attempts.fenced?.waitMs(time.now) ?? 0))
  }

  /** A proxy refuses the next attempt in place of a node, which ends the call. */
  refuse(): void {
    this.#follow(this.#attempts.onFailure('the proxy', FORBIDDEN, this.#stage.time.now))
  }

  send(node: Node): void {
    const { time, network, trace } = this.#stage
    const { call } = this
    const attempts = this.#attempts
    const action = attempts.onReady(time.now)
    if (action.type !== 'send') return this.#follow(action)

    const { timeoutMs } = action
    const next = this.#guard?.nextAttempt(attempts.isInDoubt, timeoutMs, time.now) ?? this.#operation
    invariant('op' in next, 'a write to a bucket that is not atomic can be repeated')
    const fence = attempts.fenced?.begin(this.#deps.fences.place(time.now, 0, timeoutMs, this.#timeoutMs))
    const { w } = call.kind
    const { idempotencyKey, retryAgeMs } = next
    const context = this.#context
    const precondition = preconditionOf(next)
    const options: DeleteOptions = {
      bucket: BUCKET,
      key: KEY,
      timeoutMs,
      ...(w && { w }),
      ...(context && { context }),
      ...(precondition && { precondition }),
      ...(idempotencyKey && { idempotencyKey }),
      ...(retryAgeMs && { retryAgeMs }),
      ...(fence && { fence }),
    }
    const deadlineMs = call.kind.isHttp ? undefined : Math.ceil(WALL_EPOCH_MS + time.now + timeoutMs)
    const attempt: Attempt = { sentAt: time.now, timesOutAt: time.now + timeoutMs, result: null }
    this.#open = attempt
    call.attempts++
    call.inDoubt++
    attempts.onSent(time.now)
    trace?.(`call ${call.number} sends an attempt${fence ? ' with a fence' : ''}`)
    network.request(
      node,
      () => serve(node, call, options, deadlineMs),
      (result) => this.#onResult(attempt, result ?? BROKEN),
    )
    this.#after(timeoutMs + attempts.reserveMs, () => this.#onResult(attempt, NO_RESPONSE))
  }

  /** As in `keys/key-operations.ts`. */
  get #context(): DeleteOptions['context'] {
    const { kind, isBlind } = this.call
    if (kind.sends === 'context') return this.#read?.context
    const needsNone = kind.op === 'put' && this.#stage.setup.mode === 'lww'
    return isBlind || needsNone ? undefined : 'latest'
  }

  #stepAfter(failure: Refusal, now: number): Step | undefined {
    const verdict = this.#guard?.onFailure(failure, now)
    if (verdict) learn(this.#deps, this.#operation, verdict, now)
    const isPlainSet = this.#guard?.isConditional === false && this.call.kind.op === 'put' && this.#context === 'latest'
    if (isPlainSet && failure.problem?.['operation'] === 'read') this.call.isBlind = true
    return verdict?.step
  }

  #onResult(attempt: Attempt, result: Written | Refusal): void {
    if (attempt.result !== null) return
    const { time, trace } = this.#stage
    attempt.result = result
    trace?.(`call ${this.call.number} gets ${'ok' in result ? `${result.code} (${result.outcome})` : result.type}`)
    const isDefinite = 'ok' in result ? result.outcome === 'not-applied' : result.receipt.guarantee === 'strict'
    if (isDefinite && time.now <= attempt.timesOutAt) this.call.inDoubt--
    if (this.call.outcome !== 'open') return
    if (attempt !== this.#open) return this.#checkAbandoned()
    this.#open = null
    this.#follow(
      'ok' in result ? this.#attempts.onFailure('failed', result, time.now) : this.#attempts.onSuccess(result),
    )
    if (this.call.outcome === 'open' && this.#onLateAnswer === null && !this.mayRetry) this.#end(this.#attempts.outcome)
  }

  /** An action that leads to another attempt waits for the history's next retry. */
  #follow(action: Action<string, Written>): void {
    const attempts = this.#attempts
    if (action.type === 'succeed') return this.#end(action.result.receipt.guarantee === 'strict' ? 'strict' : 'weak')
    if (action.type === 'fail') return this.#end(attempts.outcome)
    if (action.type === 'await-abandoned')
      this.#onLateAnswer = (late) => attempts.onAbandonedEnd('ok' in late ? null : late)
    if (action.type === 'resolve-doubt') {
      this.#onLateAnswer = (late) =>
        attempts.onLateAnswer(action.refusal, 'ok' in late ? late.outcome : { success: late })
      this.#after(DOUBT_MS, () => this.#abandoned && this.#onResult(this.#abandoned, NO_RESPONSE))
    }
    this.#checkAbandoned()
  }

  #checkAbandoned(): void {
    const onLateAnswer = this.#onLateAnswer
    const result = this.#abandoned?.result
    if (onLateAnswer === null || !result) return
    this.#onLateAnswer = null
    this.#follow(onLateAnswer(result))
  }

  #after(delayMs: number, callback: () => void): void {
    this.#timers.push(this.#stage.time.after(delayMs, callback))
  }

  #end(outcome: Call['outcome']): void {
    const { rules, trace } = this.#stage
    this.call.outcome = outcome
    this.call.endedAt = rules.stamp()
    for (const timer of this.#timers) timer.cancel()
    trace?.(`call ${this.call.number} ends as ${outcome}`)
  }
}

function preconditionOf({ ifMatch, ifNoneMatch }: Operation): Precondition | undefined {
  if (ifNoneMatch !== undefined) return { type: 'none' }
  return ifMatch === undefined ? undefined : { type: 'match', etags: ifMatch === '*' ? '*' : [ifMatch] }
}

/** Stands in for the service and the HTTP port. */
async function serve(
  { process }: Node,
  call: Call,
  given: DeleteOptions,
  deadlineMs: number | undefined,
): Promise<Written | Refusal> {
  const options = { ...given, arrivedAt: process.clock.monotonic() }
  const rejected = applyDeadline(deadlineMs, { nowMs: () => msFromHybrid(process.hybridNow()) }, options)
  if (rejected !== null) return refusalOf(refusalOfRejected(rejected))
  const { value, kind } = call
  const content = { contentType: '', meta: [], bytes: Buffer.from(value ?? '') }
  call.running++
  const outcome = await (value === null
    ? process.coordinator.delete(options)
    : process.coordinator.put({ ...options, content, ttlMs: kind.ttlMs ?? null }))
  call.running--
  return outcome.type === 'stored' || outcome.type === 'deleted' ? outcome : refusalOf(problemOfFailure(outcome, {}))
}

function refusalOf({ code, fields, headers }: Problem): Refusal {
  return failureOf(PROBLEMS[code].status, { code, ...fields }, headers?.['retry-after'])
}
