// The cluster as the transfer commands reach it. `quorate/client` learns the members and sends each request to one that
// is up; this file adds the CLI's diagnosis of wrong addresses, and retries that last as long as `--retry-for`.

import { decodeHeader } from '../../client/http.ts'
import {
  type Client,
  createClient,
  type Method,
  type NodeResponse,
  QuorateError,
  UnavailableError,
} from '../../client/index.ts'
import { type Answer, expectJson, failure } from '../answers.ts'
import { type CommandIo, warn } from '../command-io.ts'
import { type Credentials, credentialsOf } from '../credentials.ts'
import { CommandError, EXIT, NoAnswerError, UsageError } from '../exit-status.ts'
import { type JsonObject, textAt } from '../json-object.ts'
import { NodeClient } from '../node-client.ts'
import { originsOf } from '../node-command.ts'
import { escapeText } from '../terminal-text.ts'
import type { TransferFlags } from './flags.ts'
import { Backoff, isTransient } from './retry.ts'

export interface Request {
  readonly method: Method
  /** Percent-encoded, with its query. */
  readonly path: string
  /** Each character of a value is one byte. */
  readonly headers?: Readonly<Record<string, string | undefined>>
  readonly body?: Uint8Array | string | undefined
  /** The origin of the node to ask; by default any. */
  readonly node?: string
}

export interface RawAnswer extends Answer {
  /** Each character of a value is one byte. */
  readonly rawHeaders: NodeResponse['headers']
}

/** A request waits this long for a node that is up, and for its answer. */
const TIMEOUT_MS_MIN = 10_000
const TIMEOUT_MS_MAX = 30_000

export class Connection implements AsyncDisposable {
  readonly retryMs: number
  readonly clusterId: string
  /** False once a node has turned out to lack `POST /v1/batch`. */
  hasBatches = true
  /** The number of requests and records that were sent again. */
  retries = 0
  /** Gets the reason of a failure that is retried. */
  onRetry: ((reason: string) => void) | null = null
  readonly #client: Client
  readonly #aborted = new AbortController()

  /**
   * Fails at once if none of the addresses leads to a node, or if they lead to several clusters. Passes a message about
   * each address without a node to `onWarning`.
   */
  static async open(
    flags: TransferFlags,
    io: CommandIo,
    onWarning = (message: string): void => warn(io, message),
  ): Promise<Connection> {
    const retryMs = flags.retryFor * 1000
    const origins = originsOf(flags, io)
    const credentials = credentialsOf(flags, io)
    // Nothing reports these retries, so they must end.
    const backoff = new Backoff(retryMs === Infinity ? TIMEOUT_MS_MAX : retryMs)
    for (;;) {
      const probes = await Promise.all(origins.map((origin) => probe(origin, credentials)))
      const [first, ...others] = probes.filter((one) => 'id' in one)
      const other = others.find(({ id }) => id !== first?.id)
      const errors = probes.flatMap((one) => ('error' in one ? [one.error] : []))
      if (first !== undefined) {
        if (other)
          throw new UsageError(`${first.origin} and ${other.origin} are nodes of different clusters; remove one`)
        for (const { message } of errors) onWarning(message)
        return new Connection(createClient(origins, credentials), first.id, retryMs)
      }
      if (!probes.some((one) => 'mayPass' in one && one.mayPass) || !(await backoff.wait()))
        throw new CommandError(errors.map(({ message }) => message).join('\n'), errors[0]?.status ?? EXIT.failed)
    }
  }

  private constructor(client: Client, clusterId: string, retryMs: number) {
    this.#client = client
    this.clusterId = clusterId
    this.retryMs = retryMs
  }

  /** Makes one attempt. Throws a NoAnswerError if no node answers. */
  async send({ method, path, ...options }: Request): Promise<RawAnswer> {
    const timeout = Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, this.retryMs))
    const { signal } = this.#aborted
    try {
      const response = await this.#client.request(method, path, {
        ...options,
        timeout,
        signal,
        headerEncoding: 'latin1',
      })
      const rawHeaders = response.headers
      const headers = new Map(Object.entries(rawHeaders).map(([name, value = '']) => [name, decodeHeader(value)]))
      const body = Buffer.from(response.body.buffer, response.body.byteOffset, response.body.byteLength)
      return { origin: response.url, status: response.status, headers, rawHeaders, body }
    } catch (error) {
      if (error instanceof UnavailableError) throw new NoAnswerError('', escapeText(error.message))
      throw error instanceof QuorateError ? new CommandError(escapeText(error.message)) : error
    }
  }

  /** Repeats a request while it fails for a reason that may pass. The function gets the number of earlier attempts. */
  async ask(request: (attempts: number) => Request): Promise<Answer> {
    const backoff = new Backoff(this.retryMs)
    for (let attempts = 0; ; attempts++, this.retries++) {
      try {
        const answer = await this.send(request(attempts))
        if (!isTransient(answer.status) || !(await backoff.wait())) return answer
        this.onRetry?.(failure(answer, false).message)
      } catch (error) {
        if (!(error instanceof NoAnswerError) || !(await backoff.wait())) throw error
        this.onRetry?.(error.message)
      }
    }
  }

  /** `field` is a property that every successful answer has. The first attempt goes to `node`. */
  async get(path: string, field: string, node?: string): Promise<JsonObject> {
    const answer = await this.ask((attempts) => ({ method: 'GET', path, ...(node && attempts === 0 && { node }) }))
    return expectJson(answer, field, false)
  }

  /** Makes the requests in flight and all later ones throw a CommandError. */
  abort(): void {
    this.#aborted.abort()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#client.close()
  }
}

type Probe =
  | { readonly id: string; readonly origin: string }
  | { readonly error: CommandError; readonly mayPass: boolean }

async function probe(origin: string, credentials: Credentials): Promise<Probe> {
  const node = new NodeClient(origin, credentials)
  let status = 200
  try {
    const answer = await node.ask('GET', '/v1/cluster', { timeoutMs: TIMEOUT_MS_MIN })
    status = answer.status
    const id = textAt(expectJson(answer, 'members', false), 'id')
    if (id !== null) return { id, origin }
    return { error: new CommandError(`${origin} is not part of a cluster yet`), mayPass: true }
  } catch (error) {
    if (error instanceof CommandError) return { error, mayPass: isTransient(status) }
    throw error
  } finally {
    await node.close()
  }
}
