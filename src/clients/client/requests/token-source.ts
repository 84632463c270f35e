// Gets tokens from the function in the `token` option, and repeats the requests whose token a node has refused.
//
// A node refuses a token before it does anything, so even a write may be sent again after a 401. The repetition has the
// same idempotency key and ends within the same time limit, so to the layers above it is one slow request.
//
// A revocation fails many requests, and their 401s arrive one by one. Each request remembers which answer of the function
// it carried, and only a refusal of the latest one calls the function again.
//
// Invariant: no message shows what the function returned or threw, because either may contain a token.

import { onAbort } from '../abort.ts'
import type { HttpRequest, HttpResponse } from '../transport/http.ts'
import type { Failure } from '../operations.ts'
import { clearTimeout, clock, setTimeout } from '../time.ts'

export const TOKEN_RULE = "a string with one word of printable ASCII characters; read a token file as 'utf8'"
export const TOKEN_IS_LATE = 'the token function has not returned yet'

/** A function that has not returned after this time, or after the client's timeout, is called again. */
const FUNCTION_TIMEOUT_MS_MAX = 10_000
/** The share of its time that a request may wait for a token. */
const WAIT_SHARE = 0.8
/** If the function fails or repeats its token, requests that were in flight share that result for this long. */
const SHARED_MS = 1000
/** The most token renewals for one request, if each new token is accepted and then revoked. Otherwise it gets one. */
const RENEWALS_MAX = 3
/**
 * For how long, and at what interval, a refused new token is retried. Nodes load a changed auth file within a second,
 * each at its own time, so some may not know a new token yet.
 */
const SPREAD = { withinMs: 3000, pauseMs: 200 }

interface Token {
  readonly authorization: string
  /** The addresses whose latest response was a 401. */
  readonly refusedAt: Set<string>
  wasAccepted: boolean
  /** When this token replaced the previous one, and the addresses that have refused the previous one. */
  readonly change: { readonly at: number; readonly knownAt: ReadonlySet<string> } | null
}

/** The result of one call of the function. */
interface Answer {
  readonly result: Token | Failure
  readonly at: number
}

type Exchange = (request: HttpRequest, authorization: string, timeoutMs: number) => Promise<HttpResponse | Failure>

/** Trims a token, because one read from a file ends in a line break. Returns null if `given` is not a valid token. */
export function trimmedToken(given: unknown): string | null {
  const token = typeof given === 'string' ? given.trim() : ''
  return /^[\x21-\x7e]+$/.test(token) ? token : null
}

/** Whether the token function has failed, so that no node was asked. */
export function lacksToken({ code, status }: { readonly code: string; readonly status?: number | undefined }): boolean {
  return code === 'unauthenticated' && status === undefined
}

export class TokenSource {
  readonly #provide: () => unknown
  readonly #functionTimeoutMs: number
  readonly #sleepers = new Set<() => void>()
  #latest: Answer | null = null
  #lastToken: Token | null = null
  /** When the token function was called. Null unless a call is pending. */
  #askedAt: number | null = null
  #isClosed = false

  constructor(provide: () => unknown, timeoutMs: number) {
    this.#provide = provide
    this.#functionTimeoutMs = Math.min(timeoutMs, FUNCTION_TIMEOUT_MS_MAX)
  }

  get isAwaited(): boolean {
    return this.#askedAt !== null
  }

  get hasGivenToken(): boolean {
    return this.#lastToken !== null
  }

  /**
   * Sends the request with a token, which it renews after a 401. It never rejects. `exchange` sends one request to
   * `url`.
   */
  async send(
    url: string,
    exchange: Exchange,
    request: HttpRequest,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<HttpResponse | Failure> {
    const deadline = clock.now() + timeoutMs
    const waitUntil = deadline - (1 - WAIT_SHARE) * Math.min(timeoutMs, FUNCTION_TIMEOUT_MS_MAX)
    const cached = this.#usable()
    let answer = cached ?? (await this.#next(waitUntil, signal))
    let isDelayed = cached === null
    for (let renewals = 0; ;) {
      if (answer === null || signal?.aborted === true) return failure(TOKEN_IS_LATE, 'cluster')
      const token = answer.result
      if ('ok' in token) return token
      const sent = isDelayed ? (request.withoutWait?.() ?? request) : request
      const response = await exchange(sent, token.authorization, Math.max(1, Math.ceil(deadline - clock.now())))
      if (!response.ok) return response
      if (response.status !== 401) {
        token.wasAccepted = true
        token.refusedAt.delete(url)
        return response
      }
      token.refusedAt.add(url)
      isDelayed = true
      if (renewals++ < (token.wasAccepted ? RENEWALS_MAX : 1))
        answer = this.#successorOf(answer) ?? (await this.#next(waitUntil, signal))
      if (answer?.result !== token) continue
      const retryAt = clock.now() + SPREAD.pauseMs
      if (retryAt >= waitUntil || !mayBeUnknownAt(url, token)) return response
      await this.#sleep(retryAt, signal)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#wake()
  }

  #usable(): Answer | null {
    return !this.isAwaited && this.#latest?.result === this.#lastToken ? this.#latest : null
  }

  /** The answer that another request has already obtained in place of `refused`, if any. */
  #successorOf(refused: Answer): Answer | null {
    const latest = this.#latest
    if (latest === null || latest === refused || this.isAwaited) return null
    const hasOtherToken = latest.result === this.#lastToken && latest.result !== refused.result
    return hasOtherToken || clock.now() - latest.at < SHARED_MS ? latest : null
  }

  /** Waits for the function's next answer. Null if none comes in time. */
  async #next(until: number, signal: AbortSignal | undefined): Promise<Answer | null> {
    const before = this.#latest
    while (this.#latest === before) {
      const now = clock.now()
      if (now >= until || this.#isClosed || signal?.aborted === true) return null
      if (this.#askedAt === null || now >= this.#askedAt + this.#functionTimeoutMs) {
        this.#askedAt = now
        void this.#ask()
      }
      await this.#sleep(Math.min(until, this.#askedAt + this.#functionTimeoutMs), signal)
    }
    return this.#latest
  }

  /** Calls the token function. If several calls overlap, the result of the one that ends first is used. */
  async #ask(): Promise<void> {
    const before = this.#latest
    const provide = this.#provide
    const given = await new Promise((resolve) => resolve(provide())).then(
      (value) => trimmedToken(value) ?? failure(`the token function must return ${TOKEN_RULE}`, 'request'),
      (cause: unknown) => ({ ...failure('the token function threw; see the cause of this error', 'request'), cause }),
    )
    if (this.#latest !== before) return
    this.#latest = { result: typeof given === 'string' ? this.#adopt(`Bearer ${given}`) : given, at: clock.now() }
    this.#askedAt = null
    this.#wake()
  }

  #adopt(authorization: string): Token {
    const last = this.#lastToken
    if (last?.authorization === authorization) return last
    const change = last?.wasAccepted === true ? { at: clock.now(), knownAt: last.refusedAt } : null
    this.#lastToken = { authorization, refusedAt: new Set(), wasAccepted: false, change }
    return this.#lastToken
  }

  /** Sleeps until the given time. A result of the token function, `signal` or `close` ends the sleep early. */
  #sleep(until: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer)
        stopListening?.()
        this.#sleepers.delete(wake)
        resolve()
      }
      const timer = setTimeout(wake, Math.max(1, Math.ceil(until - clock.now())))
      const stopListening = signal && onAbort(signal, wake)
      this.#sleepers.add(wake)
    })
  }

  #wake(): void {
    for (const wake of this.#sleepers) wake()
  }
}

/** Whether the node may not have loaded the token yet: it is new, and the node has not refused the previous one. */
function mayBeUnknownAt(url: string, { change }: Token): boolean {
  return change !== null && !change.knownAt.has(url) && clock.now() - change.at < SPREAD.withinMs
}

function failure(message: string, fault: Failure['fault']): Failure {
  return { ok: false, code: 'unauthenticated', message, outcome: 'not-applied', fault }
}
