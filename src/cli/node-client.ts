// One node as the commands see it. `quorate/client` sends each request once, to this node only; this file turns its
// errors into the command line's diagnosis of a wrong address.

import { type Client, createClient, type Method, QuorateError } from '../client/index.ts'
import type { Credentials } from './credentials.ts'
import { NoAnswerError } from './exit-status.ts'
import type { Answer } from './http-answer.ts'
import { originOf } from './node-address.ts'
import { noAnswer } from './wrong-endpoint.ts'

/** Longer than any operation may take (Quorate-Timeout is at most 60 s). */
const ANSWER_TIMEOUT_MS = 75_000

export interface AskOptions {
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array | string
  /** 0 disables the timeout. */
  readonly timeoutMs?: number
}

export class NodeClient {
  readonly origin: string
  readonly #client: Client
  readonly #closing = new AbortController()

  constructor(url: string, credentials: Credentials = {}) {
    this.origin = originOf(url)
    this.#client = createClient(this.origin, { ...credentials, discover: false })
  }

  /** Throws a NoAnswerError if no HTTP response arrives. */
  async ask(method: Method, path: string, { timeoutMs, ...request }: AskOptions = {}): Promise<Answer> {
    const options = { ...request, timeout: timeoutMs ?? ANSWER_TIMEOUT_MS, signal: this.#closing.signal }
    try {
      const { status, headers, body } = await this.#client.request(method, path, options)
      return {
        origin: this.origin,
        status,
        headers: new Map(Object.entries(headers).map(([name, value = '']) => [name, value])),
        body: Buffer.from(body.buffer, body.byteOffset, body.byteLength),
      }
    } catch (error) {
      const cause = error instanceof QuorateError ? (error.cause ?? error) : error
      throw new NoAnswerError(this.origin, noAnswer(this.origin, cause))
    }
  }

  /** Abandons the requests in flight. */
  close(): Promise<void> {
    this.#closing.abort()
    return this.#client.close()
  }
}

export function kvPath(bucket: string, key: string): string {
  return `/v1/kv/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
}
