// Writes records concurrently through one or more nodes, and retries transient failures. Every attempt for a record
// carries the same idempotency key, so a retry after an unknown outcome does not create a duplicate.

import { setTimeout as delay } from 'node:timers/promises'
import { Pool } from 'undici'
import { encodeHeader, isHeaderText } from './header-text.ts'
import type { ImportRecord } from './import-record.ts'
import { textAt, jsonObject } from './json-object.ts'
import { originOf } from './node-address.ts'
import { headerMap, kvPath } from './node-client.ts'
import { foreignAnswer, isFromNode, isEndpointFailure, noAnswer } from './wrong-endpoint.ts'

export interface BulkOptions {
  readonly urls: readonly string[]
  readonly bucket: string
  readonly concurrency: number
  /** Extra headers for every PUT. */
  readonly headers: Readonly<Record<string, string>>
  /** How long a record is retried. */
  readonly retryMs: number
}

export type PutResult =
  | { readonly type: 'stored'; readonly created: boolean; readonly siblings: number; readonly retries: number }
  | { readonly type: 'failed'; readonly reason: string; readonly retries: number }

const RETRY_DELAY_MS = 50
const RETRY_DELAY_MS_MAX = 2_000
/** Statuses that are worth a retry: the write was deferred, or its outcome is unknown. */
const TRANSIENT = [408, 429, 502, 503, 504]

type Attempt = PutResult | { readonly type: 'transient'; readonly reason: string; readonly afterMs: number }

export class BulkPut {
  readonly #pools: readonly Pool[]
  readonly #origins: readonly string[]
  readonly #options: BulkOptions
  /** The origins at which a node has answered at least once. */
  readonly #answered = new Set<string>()
  /** Why each other origin could not be used. */
  readonly #unusable = new Map<string, string>()

  constructor(options: BulkOptions) {
    this.#options = options
    this.#origins = options.urls.map(originOf)
    const share = Math.ceil(options.concurrency / this.#origins.length)
    // No pipelining, because a node executes the requests on one connection sequentially.
    this.#pools = this.#origins.map((origin) => new Pool(origin, { connections: share, connect: { timeout: 5_000 } }))
  }

  /** The reason for each address that was tried and at which no node has ever answered. */
  get unusable(): readonly string[] {
    return [...this.#unusable.values()]
  }

  /**
   * Whether no address leads to a node. Retries stop then, since they are meant for a cluster that has answered before.
   */
  get hasNoNode(): boolean {
    return this.#origins.every((origin) => this.#unusable.has(origin))
  }

  /** `worker` selects the node for the first attempt. Each retry moves on to the next node. */
  async put(record: ImportRecord, idempotencyKey: string, worker: number): Promise<PutResult> {
    const flaw = flawOf(record)
    if (flaw !== null) return { type: 'failed', reason: flaw, retries: 0 }
    const giveUpAt = performance.now() + this.#options.retryMs
    for (let retries = 0; ; retries++) {
      const attempt = await this.#attempt(record, idempotencyKey, worker + retries, retries)
      if (attempt.type !== 'transient') return attempt
      const backOff = Math.min(RETRY_DELAY_MS_MAX, RETRY_DELAY_MS * 2 ** retries) * (0.5 + Math.random() / 2)
      const wait = Math.max(attempt.afterMs, backOff)
      if (this.hasNoNode || performance.now() + wait > giveUpAt) {
        return { type: 'failed', reason: attempt.reason, retries }
      }
      await delay(wait)
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#pools.map((pool) => pool.destroy()))
  }

  async #attempt(record: ImportRecord, idempotencyKey: string, node: number, retries: number): Promise<Attempt> {
    const index = node % this.#pools.length
    const pool = this.#pools[index]
    if (pool === undefined) return { type: 'failed', reason: 'no node to ask', retries }
    const origin = this.#origins[index] ?? ''
    try {
      const { statusCode, headers, body } = await pool.request({
        path: kvPath(this.#options.bucket, record.key),
        method: 'PUT',
        headers: {
          ...this.#options.headers,
          'content-type': encodeHeader(record.contentType),
          'idempotency-key': encodeHeader(idempotencyKey),
        },
        body: record.body,
      })
      if (statusCode < 300 && headers['quorate-receipt'] !== undefined) {
        await body.dump()
        this.#markAnswered(origin)
        return {
          type: 'stored',
          created: statusCode === 201,
          siblings: Number(headers['quorate-siblings'] ?? 1),
          retries,
        }
      }
      const answer = {
        origin,
        status: statusCode,
        headers: headerMap(headers),
        body: Buffer.from(await body.arrayBuffer()),
      }
      const isNode = isFromNode(answer)
      if (isNode) this.#markAnswered(origin)
      const reason = isNode ? problemText(statusCode, answer.body.toString('utf8')) : foreignAnswer(answer)
      // A proxy in front of a node may refuse one record for its size or key, or fail for a moment.
      if (!isNode && !this.#answered.has(origin) && ![...TRANSIENT, 413, 414].includes(statusCode))
        return this.#markUnusable(origin, reason)
      if (!TRANSIENT.includes(statusCode)) return { type: 'failed', reason, retries }
      const afterMs = Math.min(RETRY_DELAY_MS_MAX, Number(headers['retry-after'] ?? 0) * 1000)
      return { type: 'transient', reason, afterMs: Number.isFinite(afterMs) ? afterMs : 0 }
    } catch (error) {
      const reason = noAnswer(origin, error)
      return isEndpointFailure(error) ? this.#markUnusable(origin, reason) : { type: 'transient', reason, afterMs: 0 }
    }
  }

  #markAnswered(origin: string): void {
    this.#answered.add(origin)
    this.#unusable.delete(origin)
  }

  #markUnusable(origin: string, reason: string): Attempt {
    if (!this.#answered.has(origin)) this.#unusable.set(origin, reason)
    return { type: 'transient', reason, afterMs: 0 }
  }
}

/** Returns the reason why the record cannot be sent in an HTTP request, or null. */
function flawOf({ key, contentType }: ImportRecord): string | null {
  if (!key.isWellFormed()) return 'its key has an unpaired surrogate, so it is not valid Unicode'
  return isHeaderText(contentType) ? null : 'its content type has a line break or control character'
}

function problemText(status: number, body: string): string {
  try {
    const problem = jsonObject(JSON.parse(body))
    return `${textAt(problem, 'code') ?? status}: ${textAt(problem, 'detail') ?? textAt(problem, 'title') ?? ''}`
  } catch {
    return `status ${status}`
  }
}
