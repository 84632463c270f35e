// Reads and writes one key, and reports each request with its receipt. A read fetches only the start of a large value.

import { ApiError, errorOf, type Options, request, segment, send } from './http.ts'
import { type Exchange, exchangeOf } from './receipt.ts'

/** A value up to this size is read whole, and can be edited in the page. */
export const WHOLE_BYTES_MAX = 128 * 1024
const META = 'quorate-meta-'

export type Bytes = Uint8Array<ArrayBuffer>

export interface Version {
  readonly id: string
  readonly contentType: string
  readonly contentEncoding: string | null
  readonly modifiedMs: number
  /** On the browser's clock. */
  readonly expiresMs: number | null
  readonly meta: readonly (readonly [name: string, value: string])[]
  /** The start of the value, and its whole size. Null if the response left the value out. */
  readonly content: { readonly head: Bytes; readonly size: number } | null
}

export interface KeyState {
  readonly context: string | null
  readonly etag: string | null
  readonly revision: string | null
  /** Empty if the key has no value. */
  readonly versions: readonly Version[]
}

interface VersionJson {
  readonly version: string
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
  readonly siblings?: readonly VersionJson[]
}

export class KeyApi {
  readonly bucket: string
  readonly key: string
  readonly #onExchange: (exchange: Exchange) => void
  /** How far the browser's clock is ahead of the node's. */
  #skewMs = 0

  constructor(bucket: string, key: string, onExchange: (exchange: Exchange) => void) {
    this.bucket = bucket
    this.key = key
    this.#onExchange = onExchange
  }

  /** `isWhole` is for counters, sets and maps, whose size is bounded. */
  async read(r: string, isWhole: boolean, signal: AbortSignal): Promise<KeyState> {
    const level = r === '' ? {} : { 'quorate-r': r }
    const range = isWhole ? {} : { range: `bytes=0-${WHOLE_BYTES_MAX - 1}` }
    const get = (headers: Record<string, string>): Promise<Response> =>
      send(`${this.#path}?explain=1`, { headers, signal })
    // The browser decodes a compressed value, or fails on it. Only a batch returns its stored bytes.
    let response = await get({ ...level, ...range }).catch(() => null)
    // An empty value has no range.
    if (response?.status === 416) response = await get(level)
    if (response === null || response.headers.has('content-encoding')) return this.#readInBatch(r, signal)
    const { status, headers } = response
    this.#onExchange(exchangeOf('GET', status === 206 ? 200 : status, headers))
    // The Date header has whole seconds, so a smaller difference is no evidence of skew.
    const skewMs = Date.now() - Date.parse(headers.get('date') ?? '')
    this.#skewMs = Math.abs(skewMs) > 5000 ? skewMs : 0
    const state = {
      context: headers.get('quorate-context'),
      // A compressing proxy marks the tag as weak.
      etag: headers.get('etag')?.replace(/^W\//, '') ?? null,
      revision: headers.get('quorate-revision'),
    }
    if (status === 404) return { ...state, versions: [] }
    if (status === 300) {
      const { siblings } = (await response.json()) as { siblings: readonly VersionJson[] }
      return { ...state, versions: siblings.map((sibling) => this.#versionOf(sibling)) }
    }
    if (!response.ok) throw await errorOf(response)
    return { ...state, versions: [{ ...this.#versionOf(fieldsOf(headers)), content: await contentOf(response) }] }
  }

  /** Part of one version, or all of it. Rejects if that version has been replaced. */
  async content(version: Version, range?: { from: number; length: number }): Promise<NonNullable<Version['content']>> {
    let known = version.content
    if (known === null && version.contentEncoding !== null) {
      const { versions } = await this.#readInBatch('', undefined)
      known = versions.find(({ id }) => id === version.id)?.content ?? null
    }
    if (known !== null && known.head.length === known.size)
      return range ? { ...known, head: known.head.subarray(range.from, range.from + range.length) } : known
    if (version.contentEncoding !== null) throw new Error('the value has changed; read the key again')
    const response = await send(`${this.#path}?sibling=${encodeURIComponent(version.id)}`, {
      headers: range ? { range: `bytes=${range.from}-${range.from + range.length - 1}` } : {},
      timeoutMs: 120_000,
    })
    if (response.status === 404) throw new Error('the value has changed; read the key again')
    if (!response.ok) throw await errorOf(response)
    return contentOf(response)
  }

  /** `action` is a route below the key, such as `/increment`. */
  async write(method: string, options: Options, action = ''): Promise<void> {
    const response = await send(`${this.#path}${action}?explain=1`, { ...options, method })
    this.#onExchange(exchangeOf(method, response.status, response.headers))
    if (!response.ok) throw await errorOf(response)
  }

  get #path(): string {
    return `v1/kv/${segment(this.bucket)}/${segment(this.key)}`
  }

  async #readInBatch(r: string, signal: AbortSignal | undefined): Promise<KeyState> {
    segment(this.key)
    const ops = [{ op: 'get', bucket: this.bucket, key: this.key, explain: true, ...(r !== '' && { r }) }]
    const options = { method: 'POST', json: { ops }, signal }
    const [result] = (await request<{ results: readonly [BatchResult] }>('v1/batch', options)).results
    const get = (name: string): string | null => (name === 'quorate-receipt' ? result.receipt : result.explain) ?? null
    this.#onExchange(exchangeOf('GET', result.status, { get }))
    if (result.status >= 400 && result.status !== 404)
      throw new ApiError(result.status, result.code ?? 'unknown', result.detail ?? '')
    const versions = result.status === 404 ? [] : (result.siblings ?? [result]).map((one) => this.#versionOf(one))
    return { context: result.context ?? null, etag: result.etag ?? null, revision: null, versions }
  }

  #versionOf({
    version,
    contentType,
    contentEncoding,
    lastModified,
    expires,
    meta,
    text,
    base64,
  }: VersionJson): Version {
    const head =
      text === undefined ? (base64 === undefined ? null : bytesOf(atob(base64))) : new TextEncoder().encode(text)
    return {
      id: version,
      contentType,
      contentEncoding: contentEncoding ?? null,
      modifiedMs: Date.parse(lastModified),
      expiresMs: expires === undefined ? null : Date.parse(expires) + this.#skewMs,
      meta: Object.entries(meta),
      content: head && { head, size: head.length },
    }
  }
}

/** Metadata as request headers. Each character of a header value stands for one byte of UTF-8. */
export function metaHeaders(meta: Version['meta']): Record<string, string> {
  const encode = (value: string): string => String.fromCharCode(...new TextEncoder().encode(value))
  return Object.fromEntries(meta.map(([name, value]) => [META + name, encode(value)]))
}

function fieldsOf(headers: Headers): VersionJson {
  const expires = headers.get('quorate-expires')
  const meta = [...headers].flatMap(([name, value]) =>
    name.startsWith(META) ? [[name.slice(META.length), decodeHeader(value)] as const] : [],
  )
  return {
    version: headers.get('quorate-version') ?? '',
    contentType: headers.get('content-type') ?? '',
    lastModified: headers.get('last-modified') ?? '',
    ...(expires !== null && { expires }),
    meta: Object.fromEntries(meta),
  }
}

async function contentOf(response: Response): Promise<NonNullable<Version['content']>> {
  const head = new Uint8Array(await response.arrayBuffer())
  return { head, size: Number(response.headers.get('content-range')?.split('/')[1] ?? head.length) }
}

function decodeHeader(value: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytesOf(value))
  } catch {
    return value
  }
}

function bytesOf(latin1: string): Bytes {
  const bytes = new Uint8Array(latin1.length)
  for (let i = 0; i < bytes.length; i++) bytes[i] = latin1.charCodeAt(i)
  return bytes
}
