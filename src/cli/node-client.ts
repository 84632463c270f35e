// One node as the commands see it. `quorate/client` sends each request once, to this node only; this file turns its
// errors into the command line's diagnosis of a wrong address.

import { type Client, createClient, type Method, QuorateError } from '../client/index.ts'
import { type Answer, answerOf, expectJson } from '../command/answers.ts'
import { CommandError, NoAnswerError } from '../command/exit-status.ts'
import type { JsonObject } from '../command/json-object.ts'
import { noAnswer } from '../command/wrong-endpoint.ts'
import type { Credentials } from './credentials.ts'
import { originOf } from './node-address.ts'

/** Longer than any operation may take (Quorate-Timeout is at most 60 s). */
const ANSWER_TIMEOUT_MS = 75_000
const LOOKUP_TIMEOUT_MS = 5_000

export interface AskOptions {
  readonly query?: Readonly<Record<string, string | number | undefined>>
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array | string
  /** Sent as the body, with its content type. */
  readonly json?: unknown
  /** 0 disables the timeout. */
  readonly timeoutMs?: number
}

export class NodeClient {
  readonly origin: string
  /** Whether the command prints JSON. A node's error response is then printed as JSON too. */
  readonly isJson: boolean
  readonly #client: Client
  readonly #closing = new AbortController()

  constructor(url: string, credentials: Credentials = {}, isJson = false) {
    this.isJson = isJson
    this.origin = originOf(url)
    this.#client = createClient(this.origin, { ...credentials, discover: false })
  }

  /** Throws a NoAnswerError if no HTTP response arrives. */
  async ask(method: Method, path: string, { timeoutMs, json, ...request }: AskOptions = {}): Promise<Answer> {
    const content = json !== undefined && {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(json),
    }
    const options = { ...request, ...content, timeout: timeoutMs ?? ANSWER_TIMEOUT_MS, signal: this.#closing.signal }
    try {
      return answerOf(this.origin, await this.#client.request(method, path, options))
    } catch (error) {
      const cause = error instanceof QuorateError ? (error.cause ?? error) : error
      throw new NoAnswerError(this.origin, noAnswer(this.origin, cause))
    }
  }

  /** Returns the JSON object of a successful response. See `expectJson` for `field`. */
  async askJson(method: Method, path: string, field: string, options?: AskOptions): Promise<JsonObject> {
    return expectJson(await this.ask(method, path, options), field, this.isJson)
  }

  /** Fetches optional data, such as the facts for a warning. Returns null on any failure. */
  async lookUp(path: string, field: string): Promise<JsonObject | null> {
    try {
      return await this.askJson('GET', path, field, { timeoutMs: LOOKUP_TIMEOUT_MS })
    } catch (error) {
      if (error instanceof CommandError) return null
      throw error
    }
  }

  /** Abandons the requests in flight. */
  close(): Promise<void> {
    this.#closing.abort()
    return this.#client.close()
  }
}
