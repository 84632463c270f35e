// A small HTTP client for scenarios, which reports whether a failed request may have reached the node. It never
// retries, because the audit log must know about every request.

import { setTimeout as delay } from 'node:timers/promises'
import { Agent, request } from 'undici'

export type Method = 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE'

export interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: Buffer
}

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer
  readonly timeoutMs?: number
}

const TIMEOUT_MS = 20_000
const POOL = { connections: 64, pipelining: 1, keepAliveTimeout: 10_000 }

/** Thrown when a request gets no response. `sent` is false if no connection was made. */
export class NoAnswer extends Error {
  readonly sent: boolean
  /** The error code from the operating system or from undici. */
  readonly code: string

  constructor(cause: unknown) {
    super(`no answer: ${String(cause)}`, { cause })
    this.name = 'NoAnswer'
    const code: unknown = cause instanceof Error ? Reflect.get(cause, 'code') : null
    this.code = typeof code === 'string' ? code : 'no code'
    this.sent = code !== 'ECONNREFUSED' && code !== 'UND_ERR_CONNECT_TIMEOUT'
  }
}

export class HttpClient {
  #agent: Agent = new Agent(POOL)
  #headers: Readonly<Record<string, string>> = {}

  /** Later requests carry the token and trust the authority. */
  async useCredentials(token: string, ca: string): Promise<void> {
    const before = this.#agent
    this.#agent = new Agent({ ...POOL, connect: { ca } })
    this.#headers = { authorization: `Bearer ${token}` }
    await before.close()
  }

  /** Sends a request. Throws `NoAnswer` if there is no response. */
  async call(url: string, method: Method, path: string, options: CallOptions = {}): Promise<Answer> {
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS
    try {
      const response = await request(url + path, {
        dispatcher: this.#agent,
        method,
        headersTimeout: timeoutMs,
        bodyTimeout: timeoutMs,
        headers: { ...this.#headers, ...options.headers },
        ...(options.body !== undefined && { body: options.body }),
      })
      const body = Buffer.from(await response.body.arrayBuffer())
      const headers: Record<string, string> = {}
      for (const [name, value] of Object.entries(response.headers)) headers[name] = String(value)
      return { status: response.statusCode, headers, body }
    } catch (error) {
      throw new NoAnswer(error)
    }
  }

  /** Like `call`, but returns null if there is no response. */
  async tryCall(...args: Parameters<HttpClient['call']>): Promise<Answer | null> {
    try {
      return await this.call(...args)
    } catch (error) {
      if (error instanceof NoAnswer) return null
      throw error
    }
  }

  async close(): Promise<void> {
    await this.#agent.destroy()
  }
}

/** The `code` of a problem response, or null for any other response. */
export function problemCode({ headers, body }: Answer): string | null {
  if (headers['content-type'] !== 'application/problem+json') return null
  const problem: unknown = JSON.parse(body.toString())
  const code: unknown = typeof problem === 'object' && problem !== null ? Reflect.get(problem, 'code') : null
  return typeof code === 'string' ? code : null
}

/** Whether an error response proves that the write was not applied. */
export function isNotApplied(answer: Answer): boolean {
  return answer.status < 500 || problemCode(answer) === 'not-ready' || answer.body.includes('"outcome":"not-applied"')
}

/**
 * A busy machine can pause a node, which may then refuse an idempotent write and ask for it again ("Paused nodes" in
 * docs/reference/guarantees.md). Any other answer is returned.
 */
export async function resendAfterPause(send: () => Promise<Answer>): Promise<Answer> {
  const giveUpAt = performance.now() + TIMEOUT_MS
  for (;;) {
    const answer = await send()
    if (!isRefusedAfterPause(answer) || performance.now() > giveUpAt) return answer
    await delay(100)
  }
}

function isRefusedAfterPause(answer: Answer): boolean {
  const code = problemCode(answer)
  if (code === 'not-ready') return answer.body.includes('while a node was paused')
  // The reply to a forwarded increment has no verdict for this refusal, so it arrives as a quorum without replicas.
  return code === 'quorum-not-met' && isNotApplied(answer) && answer.body.includes('"replicas":[]')
}

export function jsonBody(body: object, headers: CallOptions['headers'] = {}): CallOptions {
  return { headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) }
}

export function isStrict({ headers }: Answer): boolean {
  return headers['quorate-receipt']?.includes('guarantee="strict"') ?? false
}

export function kvPath(bucket: string, key: string): string {
  return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}
