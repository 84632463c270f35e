// Reads and writes many keys of one bucket, with one attempt each. It uses `POST /v1/batch`, and single requests for
// nodes without that route and for values that a batch cannot carry.

import { encodeHeader, kvPath } from '../../client/http.ts'
import { type Answer, jsonBody } from '../answers.ts'
import { NoAnswerError } from '../exit-status.ts'
import { isAscii, textOfHeader } from '../header-text.ts'
import { jsonObject, type JsonObject, numberAt, objectsAt, textAt } from '../json-object.ts'
import { foreignAnswer, isFromNode } from '../wrong-endpoint.ts'
import type { Connection, RawAnswer, Request } from './connection.ts'
import type { Change } from './data-types.ts'
import { textOrBase64, type Value } from './record.ts'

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

/** Half of a batch's limit. Larger batches are no faster. */
const BATCH_BYTES = 4 * 1024 * 1024
/** A value that fits in a batch of its own, in base64. */
const BATCHED_VALUE_BYTES_MAX = 5.5 * 1024 * 1024
/** A batch may have 100,000 JSON elements. Counting each as this many bytes keeps it below that. */
const ELEMENT_BYTES = 48
const SINGLE_REQUESTS_MAX = 16
const META_PREFIX = 'quorate-meta-'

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
    const ops = keys.map((key) => JSON.stringify({ op: 'get', bucket: this.#bucket, key }))
    const results = await this.#batch(ops, options)
    let group: Promise<readonly [string, Found | Failed]>[] = []
    let singles = 0
    for (const [at, key] of keys.entries()) {
      const result = results[at] ?? null
      const known = result === null || 'reason' in result ? result : foundIn(result)
      if (known === null) singles++
      group.push(Promise.resolve(known ?? this.#readOne(key, options)).then((outcome) => [key, outcome]))
      if (singles < SINGLE_REQUESTS_MAX && at < keys.length - 1) continue
      yield await Promise.all(group)
      group = []
      singles = 0
    }
  }

  /** Takes at most 1000 puts, of different keys. */
  async write(puts: readonly Put[], options: Options): Promise<(Stored | Failed)[]> {
    const results = new Map<Put, Stored | Failed>()
    let batch = new Map<Put, string>()
    let bytes = 0
    const flush = async (): Promise<void> => {
      const answers = await this.#batch([...batch.values()], options)
      for (const [at, put] of [...batch.keys()].entries()) {
        const answer = answers[at] ?? null
        if (answer !== null) results.set(put, 'reason' in answer ? answer : storedIn(answer))
      }
      batch = new Map()
      bytes = 0
    }
    for (const put of puts) {
      if (!(put.change ? this.#connection.hasBatches : this.keepsExactExpiry(put.value))) continue
      const op = this.#putOp(put)
      const size = Buffer.byteLength(op) + ELEMENT_BYTES * (12 + put.value.meta.length)
      if (bytes + size > BATCH_BYTES) await flush()
      batch.set(put, op)
      bytes += size
    }
    await flush()
    const rest = puts.filter((put) => !results.has(put)).values()
    const work = async (): Promise<void> => {
      for (const put of rest) results.set(put, await this.#writeOne(put, options))
    }
    await Promise.all(Array.from({ length: SINGLE_REQUESTS_MAX }, work))
    return puts.flatMap((put) => results.get(put) ?? [])
  }

  /** Takes at most 1000 deletions. Under its ETag, one that arrives late cannot remove a newer value. */
  async delete(deletions: readonly Deletion[], options: Options): Promise<(Stored | Failed)[]> {
    const ops = deletions.map(({ key, etag }) =>
      JSON.stringify({ op: 'delete', bucket: this.#bucket, key, ifMatch: etag }),
    )
    const answers = await this.#batch(ops, options)
    const results: (Stored | Failed)[] = []
    for (const [at, { key, etag }] of deletions.entries()) {
      const batched = answers[at]
      const request = { path: kvPath(this.#bucket, key), headers: { ...options, 'if-match': etag } }
      if (batched !== undefined) results.push('reason' in batched ? batched : storedIn(batched))
      else results.push(storedBy(await this.#send({ method: 'DELETE', ...request })))
    }
    return results
  }

  /** An operation without a result must be sent as a single request. */
  async #batch(ops: readonly string[], options: Options): Promise<readonly (JsonObject | Failed)[]> {
    if (ops.length === 0 || !this.#connection.hasBatches) return []
    const headers = { ...options, 'content-type': 'application/json' }
    const answer = await this.#send({ method: 'POST', path: '/v1/batch', headers, body: `{"ops":[${ops.join(',')}]}` })
    if ('reason' in answer) return ops.map(() => answer)
    const results = answer.status === 200 ? objectsAt(jsonObject(jsonBody(answer)), 'results') : []
    if (results.length === ops.length) return results
    if (answer.status === 404) this.#connection.hasBatches = false
    // A proxy may have a lower limit on the size of a request.
    if (answer.status === 404 || answer.status === 413) return []
    const failed = failureOf(answer)
    return ops.map(() => failed)
  }

  #putOp({ key, value, ttl, idempotencyKey, context, onlyIfAbsent, change }: Put): string {
    const { contentType, contentEncoding, meta, expiresAtMs } = value
    const operand = change?.op === 'increment' ? (JSON.parse(change.body) as object) : change && { text: change.body }
    const content = operand ?? {
      ...textOrBase64(value.bytes),
      contentType,
      contentEncoding: contentEncoding ?? undefined,
      meta: meta.length === 0 ? undefined : Object.fromEntries(meta.map(([name, text]) => [name, textOfHeader(text)])),
    }
    return JSON.stringify({
      op: change?.op ?? 'put',
      bucket: this.#bucket,
      key,
      ...content,
      expiresAt: expiresAtMs ?? undefined,
      ttl: expiresAtMs === undefined ? ttl : expiresAtMs === null ? 'none' : undefined,
      idempotencyKey,
      context,
      ifNoneMatch: onlyIfAbsent ? '*' : undefined,
    })
  }

  async #writeOne(put: Put, options: Options): Promise<Stored | Failed> {
    const { bytes, contentType, contentEncoding, meta, expiresAtMs } = put.value
    // A node without batches does not know `none`, so it is sent only where it makes a difference.
    const none = this.#hasDefaultTtl ? 'none' : undefined
    const ttl = typeof expiresAtMs === 'number' ? (Math.max(1, expiresAtMs - Date.now()) / 1000).toFixed(3) : none
    const headers = {
      ...options,
      ...Object.fromEntries(meta.map(([name, value]) => [META_PREFIX + name, value])),
      'content-type': contentType,
      'content-encoding': contentEncoding ?? undefined,
      'quorate-ttl': expiresAtMs === undefined ? put.ttl : ttl,
      'quorate-context': put.context,
      'idempotency-key': put.idempotencyKey,
      'if-none-match': put.onlyIfAbsent ? '*' : undefined,
    }
    const { change } = put
    const path = kvPath(this.#bucket, put.key)
    const answer = await this.#send(
      change
        ? { method: 'POST', path: `${path}/${change.op}`, headers, body: change.body }
        : { method: 'PUT', path, headers, body: bytes },
    )
    return storedBy(answer)
  }

  async #readOne(key: string, headers: Options): Promise<Found | Failed> {
    const path = kvPath(this.#bucket, key)
    const answer = await this.#send({ method: 'GET', path, headers })
    if ('reason' in answer) return answer
    const context = answer.headers.get('quorate-context') ?? null
    const etag = answer.headers.get('etag')
    if (answer.status === 200 && isFromNode(answer))
      return { type: 'found', values: [valueOfAnswer(answer)], context, etag }
    if (answer.status !== 300) {
      const failed = failureOf(answer)
      return failed.code === 'not-found' ? { type: 'found', values: [], context } : failed
    }
    const values: Value[] = []
    for (const sibling of siblingsIn(jsonObject(jsonBody(answer)))) {
      const query = new URLSearchParams({ sibling: textAt(sibling, 'version') ?? '' })
      const one = valueIn(sibling) ?? (await this.#send({ method: 'GET', path: `${path}?${query}`, headers }))
      if ('reason' in one) return one
      // If the sibling has just been replaced, the next attempt finds what replaced it.
      if ('status' in one && one.status !== 200)
        return { ...failureOf(one), ...(one.status === 404 && { status: 503 }) }
      values.push('status' in one ? valueOfAnswer(one) : one)
    }
    return { type: 'found', values, context, etag }
  }

  async #send(request: Request): Promise<RawAnswer | Failed> {
    try {
      return await this.#connection.send(request)
    } catch (error) {
      if (error instanceof NoAnswerError) return { type: 'failed', status: 0, code: '', reason: error.message }
      throw error
    }
  }
}

/** A batch carries metadata as text, so its bytes must be UTF-8. */
function isBatchable({ bytes, meta }: Value): boolean {
  return bytes.length <= BATCHED_VALUE_BYTES_MAX && meta.every(([, value]) => textOfHeader(value) !== null)
}

function failureOf(answer: Answer): Failed {
  if (isFromNode(answer)) return failureIn(jsonObject(jsonBody(answer)), answer.status)
  return { type: 'failed', status: answer.status, code: '', reason: foreignAnswer(answer) }
}

function failureIn(problem: JsonObject, status: number): Failed {
  const code = textAt(problem, 'code') ?? `status ${status}`
  return {
    type: 'failed',
    status,
    code,
    outcome: textAt(problem, 'outcome'),
    reason: `${code}: ${textAt(problem, 'detail') ?? textAt(problem, 'title') ?? ''}`,
  }
}

function storedBy(answer: RawAnswer | Failed): Stored | Failed {
  if ('reason' in answer) return answer
  if (answer.status >= 300 || !isFromNode(answer)) return failureOf(answer)
  const siblings = Number(answer.headers.get('quorate-siblings') ?? 1)
  return { type: 'stored', created: answer.status === 201, siblings }
}

function storedIn(result: JsonObject): Stored | Failed {
  const status = numberAt(result, 'status') ?? 500
  if (status >= 300) return failureIn(result, status)
  return { type: 'stored', created: status === 201, siblings: numberAt(result, 'siblingCount') ?? 1 }
}

/** Returns null if the key must be read alone. */
function foundIn(result: JsonObject): Found | Failed | null {
  const status = numberAt(result, 'status') ?? 500
  const code = textAt(result, 'code')
  const context = textAt(result, 'context')
  if (code === 'not-found') return { type: 'found', values: [], context }
  if (code !== null) return code === 'result-too-large' ? null : failureIn(result, status)
  const values = valuesIn(result)
  return values && { type: 'found', values, context, etag: textAt(result, 'etag') ?? undefined }
}

/** The values of a batch's result or of an item of the feed. Returns null if the key must be read alone. */
export function valuesIn(item: JsonObject): Value[] | null {
  const values = (item.has('siblings') ? siblingsIn(item) : [item]).map(valueIn)
  return values.every((value) => value !== null) ? values : null
}

function siblingsIn(listing: JsonObject): JsonObject[] {
  const timeOf = (sibling: JsonObject): number => Date.parse(textAt(sibling, 'lastModified') ?? '')
  return objectsAt(listing, 'siblings').toSorted((a, b) => timeOf(a) - timeOf(b))
}

/** Returns null if the JSON lacks the value, or does not determine the bytes of its metadata. */
function valueIn(version: JsonObject): Value | null {
  const [text, base64] = [textAt(version, 'text'), textAt(version, 'base64')]
  const meta = [...jsonObject(version.get('meta'))].map(([name, value]) => [name, String(value)] as const)
  // A node shows both the UTF-8 and the Latin-1 of "é" as "é".
  const isAmbiguous = meta.some(([, value]) => !isAscii(value) && !/[\u0100-\uffff]/.test(value))
  if (isAmbiguous || (text ?? base64) === null) return null
  return {
    bytes: text === null ? Buffer.from(base64 ?? '', 'base64') : Buffer.from(text),
    contentType: textAt(version, 'contentType') ?? '',
    contentEncoding: textAt(version, 'contentEncoding'),
    meta: meta.map(([name, value]) => [name, encodeHeader(value)]),
    expiresAtMs: expiryOf(textAt(version, 'expires')),
  }
}

function valueOfAnswer({ rawHeaders: headers, body }: RawAnswer): Value {
  const meta = [...headers].filter(([name]) => name.startsWith(META_PREFIX))
  return {
    bytes: body,
    contentType: headers.get('content-type') ?? '',
    contentEncoding: headers.get('content-encoding') ?? null,
    meta: meta.map(([name, value]) => [name.slice(META_PREFIX.length), value]),
    expiresAtMs: expiryOf(headers.get('quorate-expires') ?? null),
  }
}

function expiryOf(date: string | null): number | null {
  return date === null ? null : Date.parse(date)
}
