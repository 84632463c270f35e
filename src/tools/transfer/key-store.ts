// Reads and writes many keys of one bucket, within one attempt. The client's `sendBatch` carries the operations, and
// its `sendSingle` those that a batch cannot carry.

import { fieldsOf, packedRequest, sendBatch } from '../../clients/client/requests/batch-request.ts'
import type { Channel } from '../../clients/client/requests/channel.ts'
import { encodeHeader, failureOfResponse } from '../../clients/client/transport/http.ts'
import type { Failure, Operation, Result, StoredSibling, Success } from '../../clients/client/operations.ts'
import { BATCH_MAX, estimatedBytes } from '../../clients/client/requests/forms.ts'
import { sendSingle, siblingsIn } from '../../clients/client/requests/single-request.ts'
import type { Answer } from '../command/answers.ts'
import { textOfHeader } from '../command/header-text.ts'
import type { Item } from '../command/bodies.ts'
import { type Attempt, explain } from './attempt.ts'
import type { Change } from './data-types.ts'
import type { Value } from '../../support/export-record.ts'

const CONCERN_BUCKET = ['unexpected-response', 'wrong-bucket-mode', 'bad-quorum', 'standby', 'not-standby']

/** Whether the cause lies in the key or its values, so that other keys may still succeed. */
export function concernsKey({ status = 0, code, fault }: Failure): boolean {
  if (fault !== 'request') return false
  if (CONCERN_BUCKET.includes(code)) return false
  return code === 'value-lost' || [400, 409, 413, 414, 415, 422, 431].includes(status)
}

export interface Found {
  readonly ok: true
  /** From oldest to newest; none if the key has no live value. */
  readonly values: readonly Value[]
  readonly context: string | null
  readonly etag?: string | undefined
}

/** Whether a read found no value. In a partition with a loss, a node says so with an error instead of "not found". */
export function isAbsent(read: Found | Failure): boolean {
  return read.ok ? read.values.length === 0 : read.problem?.['absent'] === true
}

export interface Put extends Pick<Operation, 'key' | 'idempotencyKey' | 'context' | 'ifMatch'> {
  readonly value: Value
  /** The `Quorate-TTL` of a value whose expiry is undefined. */
  readonly ttl: string | undefined
  readonly onlyIfAbsent: boolean
  /** In a counter, set or map bucket: what is sent instead of the value, with the value's expiry. */
  readonly change?: Change | undefined
}

/** Deletes what a read has found. */
export interface Deletion extends Pick<Found, 'etag'> {
  readonly key: string
  readonly context?: string | undefined
}

/** Demands that a key still has this ETag, or without one, that it is still absent. */
export interface Check extends Pick<Found, 'etag'> {
  readonly key: string
}

type Reads = Map<string, Found | Failure>

interface StoreOptions {
  /** Headers of every request, such as `quorate-r`. */
  readonly headers: Readonly<Record<string, string>>
  readonly relaxesLimits?: boolean
}

/** The size of the largest value that still fits in a batch by itself. */
const BATCHED_VALUE_BYTES_MAX = 5.5 * 1024 * 1024
/** A batch may have 100,000 elements. Adding this many bytes to its size for each element keeps it below that limit. */
const ELEMENT_BYTES = 48
const SINGLE_REQUESTS_MAX = 16

/**
 * Yields the results for at most 1000 keys in order, in groups that are bounded in bytes. The keys that a batch leaves
 * out may be large, so only a few of them are read for each group.
 */
export async function* readInGroups(
  keys: readonly string[],
  reader: Pick<KeyStore, 'read'>,
): AsyncGenerator<Reads, void> {
  const batched = await reader.read(keys, true)
  let group: string[] = []
  const missing: string[] = []
  for (const [at, key] of keys.entries()) {
    group.push(key)
    if (!batched.has(key)) missing.push(key)
    if (missing.length < SINGLE_REQUESTS_MAX && at < keys.length - 1) continue
    const singles = await reader.read(missing.splice(0), false)
    yield readsOf(
      group,
      group.map((one) => batched.get(one) ?? singles.get(one)),
    )
    group = []
  }
}

function readsOf(keys: readonly string[], results: readonly (Found | Failure | undefined)[]): Reads {
  return new Map(keys.flatMap((key, at) => (results[at] ? [[key, results[at]]] : [])))
}

export class KeyStore {
  readonly #attempt: Attempt
  readonly #bucket: string
  readonly #options: StoreOptions

  constructor(attempt: Attempt, bucket: string, options: StoreOptions) {
    this.#attempt = attempt
    this.#bucket = bucket
    this.#options = options
  }

  /**
   * Reads keys in one batch, or with a request for each. A batch's result lacks the keys that need their own request.
   */
  async read(keys: readonly string[], isBatched: boolean): Promise<Reads> {
    const gets = keys.map((key): Operation => ({ op: 'get', bucket: this.#bucket, key, isCopy: true }))
    const results = await (isBatched ? this.#batch(gets) : Promise.all(gets.map((get) => this.#single(get))))
    return readsOf(
      keys,
      results.map((result) => (result?.ok ? foundOf(result) : result)),
    )
  }

  /** Takes at most 1000 puts, of different keys. */
  async write(puts: readonly Put[]): Promise<Result[]> {
    const results = puts.map((): Result | undefined => undefined)
    const batch: Operation[] = []
    const positions: number[] = []
    let bytes = 0
    const flush = async (): Promise<void> => {
      const answers = await this.#batch(batch.splice(0))
      for (const [at, position] of positions.splice(0).entries()) results[position] = answers[at]
      bytes = 0
    }
    for (const [position, put] of puts.entries()) {
      if (put.change === undefined && !isBatchable(put.value)) continue
      const operation = this.#operationOf(put)
      const size = estimatedBytes(operation) + ELEMENT_BYTES * (12 + put.value.meta.length)
      if (bytes + size > BATCH_MAX.bytes) await flush()
      batch.push(operation)
      positions.push(position)
      bytes += size
    }
    await flush()
    const rest = puts.entries()
    const work = async (): Promise<void> => {
      for (const [position, put] of rest) results[position] ??= await this.#single(this.#operationOf(put))
    }
    await Promise.all(Array.from({ length: SINGLE_REQUESTS_MAX }, work))
    return results.filter((result) => result !== undefined)
  }

  /** Deletes at most 1000 keys. A deletion with an ETag cannot remove a newer value, even if it arrives late. */
  async delete(deletions: readonly Deletion[]): Promise<Result[]> {
    const ops = deletions.map((deletion) => this.#deleteOf(deletion))
    const answers = await this.#batch(ops)
    const results: Result[] = []
    for (const [at, op] of ops.entries()) results.push(answers[at] ?? (await this.#single(op)))
    return results
  }

  /** Writes and deletes in one transaction. Returns null if it has committed. */
  async transact(
    puts: readonly Put[],
    deletions: readonly Deletion[],
    checks: readonly Check[],
  ): Promise<Failure | null> {
    const channel = this.#channel()
    const operations = [
      ...checks.map((one) => this.#checkOf(one)),
      ...puts.map((put) => this.#operationOf(put)),
      ...deletions.map((one) => this.#deleteOf(one)),
    ]
    const ops = operations.map((operation, at) => {
      const { bucket: _bucket, ...fields } = fieldsOf(operation, channel)
      return at < checks.length ? { ...fields, op: 'check' } : fields
    })
    const path = `/v1/transactions/${encodeURIComponent(this.#bucket)}`
    const response = await channel.send(packedRequest(channel, path, ops, Infinity, Infinity), Infinity)
    if (response.ok && response.status === 200) return null
    return channel.explain(response.ok ? failureOfResponse(response) : response) as Failure
  }

  #checkOf({ key, etag }: Check): Operation {
    return { op: 'get', bucket: this.#bucket, key, ifMatch: etag, ifNoneMatch: etag === undefined ? '*' : undefined }
  }

  #deleteOf({ key, etag, context }: Deletion): Operation {
    return { op: 'delete', bucket: this.#bucket, key, ifMatch: etag, context }
  }

  #operationOf({ key, value, ttl, idempotencyKey, context, onlyIfAbsent, ifMatch, change }: Put): Operation {
    const { bytes, contentType, contentEncoding, expiresAtMs } = value
    const meta = value.meta.length === 0 ? undefined : Object.fromEntries(value.meta)
    const none = expiresAtMs === null ? 'none' : undefined
    const sentTtl = expiresAtMs === undefined ? ttl : none
    return {
      bucket: this.#bucket,
      key,
      op: 'put',
      content: change ? undefined : { bytes, contentType, contentEncoding: contentEncoding ?? undefined, meta },
      isCopy: true,
      expiresAtMs: expiresAtMs ?? undefined,
      ttlMs: sentTtl === undefined ? undefined : sentTtl === 'none' ? null : Math.round(Number(sentTtl) * 1000),
      idempotencyKey,
      context,
      ifMatch,
      ifNoneMatch: onlyIfAbsent ? '*' : undefined,
      ...change,
    }
  }

  /** Sends the operations as one batch. The caller must send each operation that gets no result as a single request. */
  async #batch(operations: readonly Operation[]): Promise<(Result | undefined)[]> {
    if (operations.length === 0) return []
    const channel = this.#channel()
    const results = await sendBatch(channel, operations, Infinity, Infinity)
    return results.map((one) => (one === 'alone' ? undefined : channel.explain(one)))
  }

  async #single(operation: Operation): Promise<Result> {
    const channel = this.#channel()
    return channel.explain(await sendSingle(channel, operation, Infinity))
  }

  /** Passes the client's requests to the attempt, and keeps the last answer to explain a failure with. */
  #channel(): Channel & { readonly explain: (result: Result) => Result } {
    const { clock } = this.#attempt.endpoint
    let answer: Answer | null = null
    const send: Channel['send'] = async (request) => {
      const headers = { ...request.headers, ...this.#options.headers }
      // The node's own timeout applies, so that a read that misses its level fails soon enough to try the next level.
      delete headers['quorate-timeout']
      delete headers['quorate-deadline']
      const path = request.path + (this.#options.relaxesLimits ? '?relaxLimits=true' : '')
      const response = await this.#attempt.send({ ...request, path, headers })
      answer = response.ok ? this.#attempt.answerOf(response) : null
      return response
    }
    return { clock, send, explain: (result) => (result.ok ? result : explain(result, answer)) }
  }
}

/** Whether a batch can carry the value. Batches carry metadata as text, so its bytes must be UTF-8. */
export function isBatchable({ bytes, meta }: Value): boolean {
  return bytes.length <= BATCHED_VALUE_BYTES_MAX && meta.every(([, value]) => textOfHeader(value) !== null)
}

function foundOf({ values, context, etag }: Success): Found {
  return { ok: true, values: oldestFirst(values), context, etag: etag ?? undefined }
}

/** The values of an item of a feed or a listing. Returns null if the key must be read alone. */
export function valuesIn(item: Item): Value[] | null {
  const siblings = siblingsIn(item)?.map((sibling, at) => {
    const binary = new Map(Object.entries(item.siblings[at]?.metaBase64 ?? {}))
    const meta = Object.entries(sibling.meta).map(
      ([name, text]) => [name, atob(binary.get(name) ?? '') || encodeHeader(text)] as const,
    )
    return { ...sibling, meta: Object.fromEntries(meta) }
  })
  return siblings ? oldestFirst(siblings) : null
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
