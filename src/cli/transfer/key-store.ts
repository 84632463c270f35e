// Reads and writes many keys of one bucket, with one attempt each. The client's `sendBatch` carries the operations, and
// its `sendSingle` those that a batch cannot carry or whose node has no batches.

import { sendBatch } from '../../client/batch-request.ts'
import type { Channel } from '../../client/endpoint.ts'
import type { HttpRequest, HttpResponse } from '../../client/http.ts'
import { NodeClock } from '../../client/node-clock.ts'
import type { Failure, Operation, Result, StoredSibling, Success } from '../../client/operations.ts'
import { BATCH_BYTES_MAX, estimatedBytes } from '../../client/sender.ts'
import { sendSingle, siblingsIn } from '../../client/single-request.ts'
import { type Answer, foreignAnswer, isFromNode } from '../answers.ts'
import { NoAnswerError } from '../exit-status.ts'
import { textOfHeader } from '../header-text.ts'
import { jsonObject, type JsonObject, textAt } from '../json-object.ts'
import type { Connection } from './connection.ts'
import type { Change } from './data-types.ts'
import type { Value } from './record.ts'

export interface Failed {
  readonly type: 'failed'
  /** 0 if no node answered. */
  readonly status: number
  readonly code: string
  readonly reason: string
  /** The problem's `outcome`, if a node sent one. */
  readonly outcome?: string | null
}

/** Whether a write that failed may take effect all the same. */
export function mayApply({ status, outcome }: Failed): boolean {
  return (status === 0 || status >= 500) && outcome !== 'not-applied'
}

export interface Found {
  readonly type: 'found'
  /** From oldest to newest; none if the key has no live value. */
  readonly values: readonly Value[]
  readonly context: string | null
  readonly etag?: string | undefined
}

export interface Put {
  readonly key: string
  readonly value: Value
  /** The `Quorate-TTL` of a value whose expiry is undefined. */
  readonly ttl: string | undefined
  readonly idempotencyKey: string
  readonly context: string | undefined
  readonly onlyIfAbsent: boolean
  /** In a counter, set or map bucket: what is sent instead of the value, with the value's expiry. */
  readonly change?: Change
}

/** Deletes what a read has found. */
export interface Deletion extends Pick<Found, 'etag'> {
  readonly key: string
}

export interface Stored {
  readonly type: 'stored'
  readonly created: boolean
  readonly siblings: number
}

/** Request headers, such as `quorate-r`. */
type Options = Readonly<Record<string, string | undefined>>

/** A value that fits in a batch of its own. */
const BATCHED_VALUE_BYTES_MAX = 5.5 * 1024 * 1024
/** A batch may have 100,000 elements. Counting each as this many bytes keeps it below that. */
const ELEMENT_BYTES = 48
const SINGLE_REQUESTS_MAX = 16

export class KeyStore {
  readonly #connection: Connection
  readonly #bucket: string
  readonly #hasDefaultTtl: boolean

  constructor(connection: Connection, bucket: string, hasDefaultTtl: boolean = true) {
    this.#hasDefaultTtl = hasDefaultTtl
    this.#connection = connection
    this.#bucket = bucket
  }

  /** Whether `write` stores this value's expiry to the millisecond. A single request can only send a TTL. */
  keepsExactExpiry(value: Value): boolean {
    return this.#connection.hasBatches && isBatchable(value)
  }

  /** Yields the results for at most 1000 keys in order, in groups that are bounded in bytes. */
  async *read(keys: readonly string[], options: Options): AsyncGenerator<(readonly [string, Found | Failed])[], void> {
    const gets = keys.map((key): Operation => ({ op: 'get', bucket: this.#bucket, key, isCopy: true }))
    const results = await this.#batch(gets, options)
    let group: Promise<readonly [string, Found | Failed]>[] = []
    let singles = 0
    for (const [at, get] of gets.entries()) {
      if (results[at] === undefined) singles++
      group.push(Promise.resolve(results[at] ?? this.#single(get, options)).then((one) => [get.key, foundOf(one)]))
      if (singles < SINGLE_REQUESTS_MAX && at < keys.length - 1) continue
      yield await Promise.all(group)
      group = []
      singles = 0
    }
  }

  /** Takes at most 1000 puts, of different keys. */
  async write(puts: readonly Put[], options: Options): Promise<(Stored | Failed)[]> {
    const results = new Map<Put, Success | Failed | undefined>()
    let batch = new Map<Put, Operation>()
    let bytes = 0
    const flush = async (): Promise<void> => {
      const answers = await this.#batch([...batch.values()], options)
      for (const [at, put] of [...batch.keys()].entries()) results.set(put, answers[at])
      batch = new Map()
      bytes = 0
    }
    for (const put of puts) {
      if (!(put.change ? this.#connection.hasBatches : this.keepsExactExpiry(put.value))) continue
      const operation = this.#operationOf(put, true)
      const size = estimatedBytes(operation) + ELEMENT_BYTES * (12 + put.value.meta.length)
      if (bytes + size > BATCH_BYTES_MAX) await flush()
      batch.set(put, operation)
      bytes += size
    }
    await flush()
    const rest = puts.filter((put) => results.get(put) === undefined).values()
    const work = async (): Promise<void> => {
      for (const put of rest) results.set(put, await this.#single(this.#operationOf(put, false), options))
    }
    await Promise.all(Array.from({ length: SINGLE_REQUESTS_MAX }, work))
    return puts.flatMap((put) => results.get(put) ?? []).map(storedOf)
  }

  /** Takes at most 1000 deletions. Under its ETag, one that arrives late cannot remove a newer value. */
  async delete(deletions: readonly Deletion[], options: Options): Promise<(Stored | Failed)[]> {
    const ops = deletions.map(({ key, etag }): Operation => ({
      op: 'delete',
      bucket: this.#bucket,
      key,
      ifMatch: etag,
    }))
    const answers = await this.#batch(ops, options)
    const results: (Stored | Failed)[] = []
    for (const [at, op] of ops.entries()) results.push(storedOf(answers[at] ?? (await this.#single(op, options))))
    return results
  }

  #operationOf({ key, value, ttl, idempotencyKey, context, onlyIfAbsent, change }: Put, isBatched: boolean): Operation {
    const { bytes, contentType, contentEncoding, expiresAtMs } = value
    const meta = value.meta.length === 0 ? undefined : Object.fromEntries(value.meta)
    // A node without batches does not know the TTL `none`, so a single request has it only where it makes a difference.
    const none = expiresAtMs === null && (isBatched || this.#hasDefaultTtl) ? 'none' : undefined
    const sentTtl = expiresAtMs === undefined ? ttl : none
    return {
      bucket: this.#bucket,
      key,
      ...(change ?? {
        op: 'put',
        content: { bytes, contentType, contentEncoding: contentEncoding ?? undefined, meta },
      }),
      isCopy: true,
      expiresAtMs: expiresAtMs ?? undefined,
      ttlMs: sentTtl === undefined ? undefined : sentTtl === 'none' ? null : Math.round(Number(sentTtl) * 1000),
      idempotencyKey,
      context,
      ifNoneMatch: onlyIfAbsent ? '*' : undefined,
    }
  }

  /** An operation without a result must be sent as a single request. */
  async #batch(operations: readonly Operation[], options: Options): Promise<(Success | Failed | undefined)[]> {
    if (operations.length === 0 || !this.#connection.hasBatches) return []
    const attempt = new Attempt(this.#connection, options)
    const results = await sendBatch(attempt, operations, Infinity, Infinity)
    if (results !== 'unsupported') return results.map((one) => (one === 'alone' ? undefined : attempt.explain(one)))
    this.#connection.hasBatches = false
    return []
  }

  async #single(operation: Operation, options: Options): Promise<Success | Failed> {
    const attempt = new Attempt(this.#connection, options)
    return attempt.explain(await sendSingle(attempt, operation, Infinity))
  }
}

/** Passes the client's requests to the connection, and keeps the last answer to explain a failure with. */
class Attempt implements Channel {
  readonly clock = new NodeClock()
  readonly #connection: Connection
  readonly #options: Options
  #answer: Answer | null = null

  constructor(connection: Connection, options: Options) {
    this.#connection = connection
    this.#options = options
  }

  async send({ method, path, body, ...request }: HttpRequest): Promise<HttpResponse | Failure> {
    // The node's own timeout applies, so that a read that misses its level fails soon enough to try the next level.
    const headers = {
      ...request.headers,
      ...this.#options,
      'quorate-timeout': undefined,
      'quorate-deadline': undefined,
    }
    try {
      const answer = (this.#answer = await this.#connection.send({ method, path, headers, body }))
      return { ok: true, status: answer.status, headers: answer.rawHeaders, body: answer.body }
    } catch (error) {
      if (!(error instanceof NoAnswerError)) throw error
      this.#answer = null
      return { ok: false, code: '', message: error.message, outcome: 'unknown', fault: 'node' }
    }
  }

  explain(result: Result): Success | Failed {
    if (result.ok) return result
    const { status = 0, code, message } = result
    const answer = this.#answer
    if (answer !== null && (code === 'unexpected-response' || (answer.status !== 200 && !isFromNode(answer))))
      return { type: 'failed', status: answer.status, code: '', reason: foreignAnswer(answer) }
    const outcome = textAt(jsonObject(result.problem), 'outcome')
    return { type: 'failed', status, code, outcome, reason: answer === null ? message : `${code}: ${message}` }
  }
}

/** A batch carries metadata as text, so its bytes must be UTF-8. */
function isBatchable({ bytes, meta }: Value): boolean {
  return bytes.length <= BATCHED_VALUE_BYTES_MAX && meta.every(([, value]) => textOfHeader(value) !== null)
}

function storedOf(result: Success | Failed): Stored | Failed {
  return 'ok' in result ? { type: 'stored', created: result.status === 201, siblings: result.siblings || 1 } : result
}

function foundOf(result: Success | Failed): Found | Failed {
  if (!('ok' in result)) return result
  return { type: 'found', values: oldestFirst(result.values), context: result.context, etag: result.etag ?? undefined }
}

/** The values of an item of the feed. Returns null if the key must be read alone. */
export function valuesIn(item: JsonObject): Value[] | null {
  const siblings = siblingsIn(Object.fromEntries(item), true)
  return siblings && oldestFirst(siblings)
}

function oldestFirst(siblings: readonly StoredSibling[]): Value[] {
  return siblings
    .toSorted((a, b) => a.timestamp.getTime() - b.timestamp.getTime())
    .map(({ value, contentType, contentEncoding, meta, expiresAt }) => ({
      bytes: Buffer.from(value.buffer, value.byteOffset, value.byteLength),
      contentType,
      contentEncoding,
      meta: Object.entries(meta),
      expiresAtMs: expiresAt?.getTime() ?? null,
    }))
}
