// Reads and writes one key, and reports each request with its receipt. A read fetches only the start of a large value.

import { KEY_OPTIONS } from '../../../support/key-options.ts'
import { ApiError, etagOf, type Options, segment, send, successful } from './http.ts'
import { noteDot } from './dots.ts'
import { type Exchange, exchangeOf } from './receipt.ts'
import { Retries, type Write } from './retries.ts'
import type { Mode } from './types.ts'

/** A value up to this size is read whole, and can be edited in the page. */
export const WHOLE_BYTES_MAX = 128 * 1024
const META = 'quorate-meta-'
const CHANGED = 'the value has changed; read the key again'
const TOO_LARGE = 'this compressed value is too large for a browser to read as stored; use "quorate get" or curl'

export type Bytes = Uint8Array<ArrayBuffer>

/** `stored` is the value as its header has it, one character for each byte. An entry that the user typed has none. */
export type MetaEntry = readonly [name: string, value: string, stored?: string]

/** The start of a value, and its whole size. */
type Content = { readonly head: Bytes; readonly size: number }

export interface Version {
  readonly id: string
  /** Its writer and counter, in `siblings` and `lww` buckets. */
  readonly dot?: string | undefined
  readonly contentType: string
  readonly contentEncoding: string | null
  readonly modifiedMs: number
  /** On the browser's clock. */
  readonly expiresMs: number | null
  /** The expiry as the node gave it. Unlike `expiresMs`, it is the same in every read. */
  readonly storedExpiry: string | null
  readonly meta: readonly MetaEntry[]
  /** Null if the response left the value out. */
  readonly content: Content | null
}

export interface KeyState {
  readonly context: string | null
  readonly etag: string | null
  readonly revision: string | null
  /** Empty if the key has no value. */
  readonly versions: readonly Version[]
}

/** The key as it is now, without its values. */
export interface Glance {
  readonly etag: string | null
  /** Null if the key has no value. */
  readonly newest: Pick<Version, 'expiresMs'> | null
}

interface VersionJson {
  readonly version: string
  readonly dot?: string | undefined
  readonly contentType: string
  readonly contentEncoding?: string
  readonly lastModified: string
  readonly expires?: string
  readonly meta: Readonly<Record<string, string>>
  readonly text?: string
  readonly base64?: string
}

interface BatchResult extends VersionJson {
  readonly status: number
  readonly code?: string
  readonly detail?: string
  readonly context?: string
  readonly etag?: string
  readonly receipt?: string
  readonly explain?: string
  readonly clock?: string
  readonly siblings?: readonly VersionJson[]
}

export class KeyApi {
  readonly bucket: string
  readonly key: string
  readonly #onExchange: (exchange: Exchange) => void
  readonly #retries = new Retries()
  /** How far the browser's clock is ahead of the node's. */
  #skewMs = 0

  constructor(bucket: string, key: string, onExchange: (exchange: Exchange) => void) {
    this.bucket = bucket
    this.key = key
    this.#onExchange = onExchange
  }

  /** `isWhole` is for counters, sets and maps, whose size is bounded. */
  async read(r: string, isWhole: boolean, signal?: AbortSignal): Promise<KeyState> {
    const level = r === '' ? {} : { [KEY_OPTIONS.r.header]: r }
    const range = isWhole ? {} : { range: `bytes=0-${WHOLE_BYTES_MAX - 1}` }
    const get = (headers: Record<string, string>): Promise<Response> =>
      send(`${this.#path}?explain=1`, { headers, signal })
    let response = await get({ ...level, ...range }).catch(() => null)
    // An empty value has no range.
    if (response?.status === 416) response = await get(level)
    // The browser decodes a compressed value, or fails on it. Only a batch returns its stored bytes.
    const isEncoded = response?.headers.has('content-encoding') ?? true
    if (response === null || isEncoded) {
      response?.body?.cancel().catch(() => {})
      const state = await this.#readInBatch(r, signal)
      if (state !== null) return state
      response = await send(`${this.#path}?explain=1&resolve=newest`, { method: 'HEAD', headers: level, signal })
      // The context would cover siblings that are not shown.
      if (Number(response.headers.get('quorate-siblings')) > 1) throw new Error(TOO_LARGE)
    }
    const { status, headers } = response
    this.#onExchange(exchangeOf('GET', status === 206 ? 200 : status, headers))
    this.#compareClocks(headers)
    const state = {
      context: headers.get('quorate-context'),
      etag: etagOf(headers),
      revision: headers.get('quorate-revision'),
    }
    if (status === 404) return { ...state, versions: [] }
    if (status === 300) {
      const { siblings } = (await response.json()) as { siblings: readonly VersionJson[] }
      return { ...state, versions: siblings.map((sibling) => this.#versionOf(sibling)) }
    }
    await successful(response)
    const content = isEncoded ? null : await contentOf(response)
    return { ...state, versions: [{ ...this.#versionOf(fieldsOf(headers)), meta: metaOf(headers), content }] }
  }

  /** The metadata with its exact bytes. JSON does not say whether they were UTF-8 or Latin-1, but headers do. */
  async storedMeta({ id, meta }: Version): Promise<Version['meta']> {
    if (meta.every(([, value, stored]) => stored !== undefined || /^[\t -~]*$/.test(value))) return meta
    const response = await this.#sibling(id, { method: 'HEAD' })
    return metaOf(response.headers)
  }

  /** Part of one version, or all of it. Rejects if that version has been replaced. */
  async content(version: Version, range?: { from: number; length: number }): Promise<Content> {
    let known = version.content
    if (known === null && version.contentEncoding !== null) {
      const state = await this.#readInBatch('', undefined)
      if (state === null) throw new Error(TOO_LARGE)
      known = state.versions.find(({ id }) => id === version.id)?.content ?? null
    }
    if (known !== null && known.head.length === known.size)
      return range ? { ...known, head: known.head.subarray(range.from, range.from + range.length) } : known
    if (version.contentEncoding !== null) throw new Error(CHANGED)
    const headers = range ? { range: `bytes=${range.from}-${range.from + range.length - 1}` } : {}
    return contentOf(await this.#sibling(version.id, { headers, timeoutMs: 120_000 }))
  }

  async #sibling(id: string, options: Options): Promise<Response> {
    const response = await send(`${this.#path}?sibling=${encodeURIComponent(id)}`, options)
    if (response.status === 404) throw new Error(CHANGED)
    return successful(response)
  }

  /** Null if the cluster cannot tell. */
  async glance(): Promise<Glance | null> {
    const response = await send(`${this.#path}?resolve=newest`, { method: 'HEAD' }).catch(() => null)
    if (response?.status === 404) return { etag: null, newest: null }
    if (!response?.ok) return null
    return { etag: etagOf(response.headers), newest: this.#versionOf(fieldsOf(response.headers)) }
  }

  /** Whether a write of this page has failed, but may have changed the key. */
  get isInDoubt(): boolean {
    return this.#retries.isInDoubt
  }

  /** The node refuses the write unless the bucket still has `mode`, which the user has seen. */
  write(write: Write, mode: Mode): Promise<void> {
    const { method, action = '', body } = write
    return this.#retries.attempt(write, async (identity) => {
      const headers = { ...write.headers, ...write.varying, ...identity, [KEY_OPTIONS.expectConflict.header]: mode }
      const options = { method, headers, ...(body && { body }), ...(method === 'PUT' && { timeoutMs: 120_000 }) }
      const response = await send(`${this.#path}${action}?explain=1`, options)
      this.#onExchange(exchangeOf(method, response.status, response.headers))
      await successful(response)
    })
  }

  get #path(): string {
    return `v1/kv/${segment(this.bucket)}/${segment(this.key)}`
  }

  /** The Date header has whole seconds, so a small difference is no evidence of skew. */
  #compareClocks(headers: Headers): void {
    const skewMs = Date.now() - Date.parse(headers.get('date') ?? '')
    this.#skewMs = Math.abs(skewMs) > 5000 ? skewMs : 0
  }

  /** Null if the values do not fit in a batch's response. */
  async #readInBatch(r: string, signal: AbortSignal | undefined): Promise<KeyState | null> {
    segment(this.key)
    const ops = [{ op: 'get', bucket: this.bucket, key: this.key, explain: true, ...(r !== '' && { r }) }]
    const response = await successful(await send('v1/batch', { method: 'POST', json: { ops }, signal }))
    this.#compareClocks(response.headers)
    const [result] = ((await response.json()) as { results: readonly [BatchResult] }).results
    if (result.code === 'result-too-large') return null
    const headers: Readonly<Record<string, string | undefined>> = {
      'quorate-receipt': result.receipt,
      'quorate-explain': result.explain,
      'quorate-clock': result.clock,
    }
    this.#onExchange(exchangeOf('GET', result.status, { get: (name) => headers[name] ?? null }))
    if (result.status >= 400 && result.status !== 404)
      throw new ApiError(result.status, result.code ?? 'unknown', result.detail ?? '')
    const versions = result.status === 404 ? [] : (result.siblings ?? [result]).map((one) => this.#versionOf(one))
    return { context: result.context ?? null, etag: result.etag ?? null, revision: null, versions }
  }

  #versionOf(json: VersionJson): Version {
    const { version, dot, contentType, contentEncoding, lastModified, expires, meta, text, base64 } = json
    noteDot(version, dot)
    const head =
      text === undefined ? (base64 === undefined ? null : bytesOf(atob(base64))) : new TextEncoder().encode(text)
    return {
      id: version,
      dot,
      contentType,
      contentEncoding: contentEncoding ?? null,
      modifiedMs: Date.parse(lastModified),
      expiresMs: expires === undefined ? null : Date.parse(expires) + this.#skewMs,
      storedExpiry: expires ?? null,
      meta: Object.entries(meta),
      content: head && { head, size: head.length },
    }
  }
}

/** Metadata as request headers. Each character of a header value stands for one byte of UTF-8. */
export function metaHeaders(meta: Version['meta']): Record<string, string> {
  const encode = (value: string): string => String.fromCharCode(...new TextEncoder().encode(value))
  return Object.fromEntries(meta.map(([name, value, stored]) => [META + name, stored ?? encode(value)]))
}

function fieldsOf(headers: Headers): VersionJson {
  const expires = headers.get('quorate-expires')
  const contentEncoding = headers.get('content-encoding')
  return {
    version: headers.get('quorate-version') ?? '',
    dot: headers.get('quorate-dot') ?? undefined,
    contentType: headers.get('content-type') ?? '',
    lastModified: headers.get('last-modified') ?? '',
    ...(expires !== null && { expires }),
    ...(contentEncoding !== null && { contentEncoding }),
    meta: {},
  }
}

function metaOf(headers: Headers): MetaEntry[] {
  return [...headers].flatMap(([name, value]) =>
    name.startsWith(META) ? [[name.slice(META.length), decodeHeader(value), value] as const] : [],
  )
}

async function contentOf(response: Response): Promise<Content> {
  const head = new Uint8Array(await response.arrayBuffer())
  return { head, size: Number(response.headers.get('content-range')?.split('/')[1] ?? head.length) }
}

function decodeHeader(value: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytesOf(value))
  } catch {
    return value
  }
}

function bytesOf(latin1: string): Bytes {
  const bytes = new Uint8Array(latin1.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = latin1.charCodeAt(i)
  return bytes
}
