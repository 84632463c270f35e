// One call of the public API: its deadline, its signal, and the record of its attempts, from which its error is built.
//
// The caller's promise is rejected the moment that the deadline passes or the signal fires. The work behind it stops at
// its next step; a write that is in flight is awaited, so that later calls for the key do not overtake it.

import { AsyncResource } from 'node:async_hooks'
import { onAbort } from '../abort.ts'
import type { Endpoint } from './endpoint.ts'
import {
  AbortError,
  type Attempt,
  AuthError,
  type ErrorDetails,
  errorClassOf,
  type Outcome,
  type QuorateError,
  TimeoutError,
  UnavailableError,
} from '../errors/errors.ts'
import { noClusterAdvice } from './no-cluster.ts'
import { type Failure, NO_RESPONSE } from '../operations.ts'
import { clearTimeout, clock, setTimeout } from '../time.ts'
import { lacksToken, TOKEN_IS_LATE } from '../requests/token-source.ts'
import type { Topology } from './topology.ts'

/** Ends the message of a write that had no effect. The nodes use the same words. */
export const NOTHING_WRITTEN = '; nothing was written'

export interface CallSpec {
  /** Names the call in error messages. */
  readonly describe: () => string
  readonly isWrite: boolean
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  /** Whether the call ends once every address has shown an outage, instead of waiting for its end. */
  readonly failsFast?: boolean
  /** Returns the message for a failure. Default: the node's own message. */
  readonly explain?: (failure: Failure) => string
}

export class Call {
  readonly timeoutMs: number
  readonly failsFast: boolean
  /** When the call times out, on the `performance.now()` clock. */
  readonly deadline: number
  /** The error that the caller got when the call timed out or was aborted. Null until then. */
  #stopped: QuorateError | null = null
  /** The call that sends this call's write, as part of a combined one or for a lock. It continues if this call stops. */
  carrier: Call | null = null
  /** Interrupts what the call is waiting for when it stops. */
  onStop: ((error: QuorateError) => void) | null = null
  /** The latest write of this call (`retries/attempts.ts`), whose outcome is that of the call. */
  write: { readonly isInDoubt: boolean; readonly outcome: Outcome } | null = null
  /** The address of the open attempt, for the call's error. */
  awaited: Endpoint | null = null
  readonly #caller = new AsyncResource('QuorateCall')
  readonly #spec: CallSpec
  readonly #topology: Topology
  #failures: Map<Endpoint, Failure> | null = null
  #lastAnswer: Failure | null = null
  #reject: (error: unknown) => void = () => {}

  constructor(spec: CallSpec, topology: Topology, deadline: number = clock.now() + spec.timeoutMs) {
    this.#spec = spec
    this.#topology = topology
    this.timeoutMs = spec.timeoutMs
    this.failsFast = spec.failsFast ?? false
    this.deadline = deadline
  }

  get stopped(): QuorateError | null {
    return this.#stopped
  }

  /** Whether a write of this call may have been applied, apart from an attempt that is still awaited. */
  get isInDoubt(): boolean {
    return this.write?.isInDoubt === true
  }

  /** Between requests, records whether the call has had an effect that no attempt shows, as in a group. */
  setDoubt(isInDoubt: boolean): void {
    this.write = isInDoubt ? { isInDoubt, outcome: 'unknown' } : null
  }

  /** A call with the same name and deadline, which only `abort` stops. */
  copy(): Call {
    return new Call({ ...this.#spec, signal: undefined }, this.#topology, this.deadline)
  }

  /** Runs `work` in the async context in which the call was made. A queue that callers share starts their work with it. */
  asCaller<T>(work: () => T): T {
    return this.#caller.runInAsyncScope(work)
  }

  /** Runs `work` under the call's timeout and signal. The timer also keeps the process alive meanwhile. */
  run<T>(work: (call: Call) => Promise<T>, onEnd: () => void): Promise<T> {
    const { signal } = this.#spec
    const timer = setTimeout(() => this.#stop(this.timedOut()), this.timeoutMs)
    const stopListening = signal && onAbort(signal, () => this.abort())
    return new Promise<T>((resolve, reject) => {
      this.#reject = reject
      if (signal?.aborted === true) this.abort()
      else work(this).then(resolve, reject)
    }).finally(() => {
      clearTimeout(timer)
      stopListening?.()
      onEnd()
    })
  }

  abort(): void {
    const details = { ...this.#details(), cause: this.#spec.signal?.reason as unknown }
    this.#stop(new AbortError('aborted', `${this.#spec.describe()} was aborted${this.#outcomeText()}`, details))
  }

  #stop(error: QuorateError): void {
    this.#stopped = error
    this.#reject(error)
    this.onStop?.(error)
  }

  throwIfStopped(): void {
    if (this.#stopped !== null) throw this.#stopped
  }

  /** Waits for the user's code, and rejects as soon as the call stops. */
  async waitFor<T>(work: T | PromiseLike<T>): Promise<T> {
    try {
      return await new Promise<T>((resolve, reject) => {
        this.onStop = reject
        if (this.#stopped !== null) reject(this.#stopped)
        Promise.resolve(work).then(resolve, reject)
      })
    } finally {
      this.onStop = null
    }
  }

  /** Waits for `ms`, or until one of `events` resolves or the call stops. */
  async pause(ms: number, events: readonly Promise<unknown>[] = []): Promise<void> {
    let timer: NodeJS.Timeout | undefined
    await new Promise<unknown>((wake) => {
      timer = setTimeout(() => wake(null), ms)
      this.onStop = wake
      for (const event of events) void event.then(wake)
    })
    clearTimeout(timer)
    this.onStop = null
  }

  /** A node's answer says more than the silence of a later attempt, so a timeout does not replace it. */
  record(endpoint: Endpoint, failure: Failure): void {
    this.#failures ??= new Map()
    if (failure.code === 'timeout' && this.#failures.get(endpoint)?.status !== undefined) return
    this.#failures.set(endpoint, failure)
    if (failure.problem !== undefined) this.#lastAnswer = failure
  }

  /** The error for a failure that no retry can fix. */
  refused(failure: Failure): QuorateError {
    const { code, status, problem, cause } = failure
    const withoutAnswer = lacksToken(failure) && failure.fault === 'request' ? AuthError : UnavailableError
    const ErrorClass = status === undefined ? withoutAnswer : errorClassOf(status)
    const text = `${this.#spec.describe()} failed: ${this.#explain(failure)}${this.isInDoubt ? this.#outcomeText() : ''}`
    return new ErrorClass(code, text, { ...this.#details(), status, problem, cause })
  }

  /** The error for a call that gives up before its deadline. It takes the code of the last node's answer. */
  exhausted(): QuorateError {
    const { code = 'unavailable', status, problem } = this.#lastAnswer ?? {}
    const failed = `failed on every node${this.failsFast ? '' : ` within ${this.timeoutMs} ms`}`
    const text = this.#report(code === 'rate-limited' ? 'would exceed the rate of its token' : failed)
    return new UnavailableError(code, text, { ...this.#details(), status, problem })
  }

  timedOut(): QuorateError {
    return new TimeoutError('timeout', this.#report(`timed out after ${this.timeoutMs} ms`), this.#details())
  }

  /** A message that says what has happened, and what each address has answered. */
  #report(event: string): string {
    const text = `${this.#spec.describe()} ${event}${this.#outcomeText()}`
    const { attempts } = this.#details()
    if (this.#topology.tokens?.isAwaited === true) return `${text}; ${TOKEN_IS_LATE}`
    if (attempts.length === 0) return text
    const lines = attempts.map(({ url, node, message }) => `\n  ${url}${node === null ? '' : ` (${node})`}: ${message}`)
    const advice = noClusterAdvice(this.#topology.endpoints)
    return `${text}. Tried:${lines.join('')}${advice === null ? '' : `\n${advice}.`}`
  }

  #explain(failure: Failure): string {
    return this.#spec.explain?.(failure) ?? failure.message
  }

  get #outcome(): Outcome {
    return this.carrier === null ? (this.write?.outcome ?? 'not-applied') : 'unknown'
  }

  #outcomeText(): string {
    if (!this.#spec.isWrite) return ''
    return this.#outcome === 'unknown' ? '; the write may have been applied' : NOTHING_WRITTEN
  }

  #details(): ErrorDetails & { readonly attempts: readonly Attempt[] } {
    const now = clock.now()
    const sender = this.carrier ?? this
    const attempts = this.#topology.endpoints.flatMap((endpoint): Attempt[] => {
      const skipped = endpoint.isUsable(now) ? undefined : (endpoint.lastFailure ?? NO_RESPONSE)
      const last = sender.#failures?.get(endpoint)
      const failure = endpoint === sender.awaited && last?.status === undefined ? NO_RESPONSE : (last ?? skipped)
      if (failure === undefined) return []
      return [{ url: endpoint.url, node: endpoint.name, code: failure.code, message: this.#explain(failure) }]
    })
    return { attempts, outcome: this.#spec.isWrite ? this.#outcome : undefined }
  }
}
