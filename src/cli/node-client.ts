// A minimal client for one node's public HTTP API. It buffers each response whole. Paths are sent without URL
// normalization, which could change a key.

import type { IncomingHttpHeaders } from 'node:http'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import { Agent } from 'undici'
import type { Credentials } from './credentials.ts'
import { NoAnswerError } from './exit-status.ts'
import { decodeHeader, encodeHeader } from './header-text.ts'
import type { Answer } from './http-answer.ts'
import { originOf } from './node-address.ts'
import { noAnswer } from './wrong-endpoint.ts'

/** Longer than any operation may take (Quorate-Timeout is at most 60 s). */
const ANSWER_TIMEOUT_MS = 75_000
const CONNECT_TIMEOUT_MS = 5_000

export interface AskOptions {
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array | string
  /** 0 disables the timeout. */
  readonly timeoutMs?: number
}

export class NodeClient {
  readonly origin: string
  readonly #agent: Agent
  readonly #authorization: string | undefined

  constructor(url: string, { token, ca, tlsName }: Credentials = {}) {
    const checkName = (host: string, certificate: PeerCertificate): Error | undefined =>
      checkServerIdentity(host, certificate) && checkServerIdentity(tlsName ?? host, certificate)
    this.origin = originOf(url)
    this.#agent = new Agent({
      connect: { timeout: CONNECT_TIMEOUT_MS, checkServerIdentity: checkName, ...(ca !== undefined && { ca }) },
    })
    this.#authorization = token === undefined ? undefined : `Bearer ${token}`
  }

  /** Throws a NoAnswerError if no HTTP response arrives. */
  async ask(
    method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'PATCH' | 'DELETE',
    path: string,
    options: AskOptions = {},
  ): Promise<Answer> {
    const timeout = options.timeoutMs ?? ANSWER_TIMEOUT_MS
    try {
      const response = await this.#agent.request({
        origin: this.origin,
        path: path + queryText(options.query ?? {}),
        method,
        headers: given({ ...options.headers, authorization: this.#authorization }),
        body: options.body ?? null,
        headersTimeout: timeout,
        bodyTimeout: timeout,
      })
      const body = Buffer.from(await response.body.arrayBuffer())
      return { origin: this.origin, status: response.statusCode, headers: headerMap(response.headers), body }
    } catch (error) {
      throw new NoAnswerError(this.origin, noAnswer(this.origin, error))
    }
  }

  async close(): Promise<void> {
    await this.#agent.destroy()
  }
}

export function headerMap(headers: IncomingHttpHeaders): Map<string, string> {
  const map = new Map<string, string>()
  for (const [name, value] of Object.entries(headers)) {
    if (value !== undefined) map.set(name, decodeHeader(Array.isArray(value) ? value.join(', ') : value))
  }
  return map
}

export function kvPath(bucket: string, key: string): string {
  return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}

function queryText(query: Readonly<Record<string, string | number | undefined>>): string {
  const parameters = new URLSearchParams()
  for (const [name, value] of Object.entries(query)) if (value !== undefined) parameters.set(name, String(value))
  return parameters.size === 0 ? '' : `?${parameters}`
}

function given(headers: Readonly<Record<string, string | undefined>>): Record<string, string> {
  const result: Record<string, string> = {}
  for (const [name, value] of Object.entries(headers)) if (value !== undefined) result[name] = encodeHeader(value)
  return result
}
