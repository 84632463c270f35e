// Sends one HTTP request through an undici pool and buffers the response. Paths are sent without URL normalization,
// which could change a key.
//
// It uses `dispatch` instead of `request` to learn whether the request was written to a connection. That decides
// whether a failed write is `not-applied` or `unknown`.

import { isUtf8 } from 'node:buffer'
import { clearTimeout, setTimeout } from 'node:timers'
import type { Dispatcher } from 'undici'
import { messageOf } from './errors.ts'
import { type Failure, failureOf, isRecord } from './operations.ts'
import { explainTls } from './tls-failures.ts'
import type { Method } from './types.ts'

const RESPONSE_BYTES_MAX = 256 << 20

export interface HttpRequest {
  readonly method: Method
  readonly path: string
  /** Each character of a value is one byte; see `encodeHeader`. */
  readonly headers?: Record<string, string>
  readonly body?: Uint8Array | string | undefined
  /** The client's token is not sent. */
  readonly isAnonymous?: boolean
}

export interface HttpResponse {
  readonly ok: true
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

/** Never rejects. `signal` ends the request early. */
export function exchange(
  pool: Dispatcher,
  { method, path, headers = {}, body }: HttpRequest,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<HttpResponse | Failure> {
  return new Promise((resolve) => {
    let started: Dispatcher.DispatchController | null = null
    let ended: Error | null = null
    let status = 0
    let responseHeaders: HttpResponse['headers'] = {}
    let bytes = 0
    const chunks: Buffer[] = []
    const finish = (result: HttpResponse | Failure): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', onAbort)
      resolve(result)
    }
    const fail = (error: Error): void => {
      const code = 'code' in error && typeof error.code === 'string' ? error.code : 'connection-failed'
      const outcome = started === null ? 'not-applied' : 'unknown'
      finish({ ok: false, code, message: explainTls(code, messageOf(error)), outcome, fault: 'node', cause: error })
    }
    const end = (code: string, message: string): void => {
      ended = Object.assign(new Error(message), { code })
      fail(ended)
      started?.abort(ended)
    }
    const onAbort = (): void => end('aborted', 'the request was aborted')
    const timer = setTimeout(() => end('timeout', `no response within ${timeoutMs} ms`), timeoutMs).unref()
    signal?.addEventListener('abort', onAbort)
    pool.dispatch(
      // The client decides about retries itself, so undici must not repeat a request on a new connection.
      { method, path, headers, body: body ?? null, idempotent: false, headersTimeout: 0, bodyTimeout: 0 },
      {
        onRequestStart(controller) {
          if (ended === null) started = controller
          else controller.abort(ended)
        },
        onResponseStart(_controller, statusCode, received) {
          status = statusCode
          responseHeaders = received
        },
        onResponseData(_controller, chunk) {
          chunks.push(chunk)
          bytes += chunk.length
          if (bytes > RESPONSE_BYTES_MAX) end('unexpected-response', `the response exceeds ${RESPONSE_BYTES_MAX} bytes`)
        },
        onResponseEnd() {
          finish({ ok: true, status, headers: responseHeaders, body: Buffer.concat(chunks, bytes) })
        },
        onResponseError: (_controller, error) => fail(error),
      },
    )
  })
}

export function headerOf({ headers }: HttpResponse, name: string): string | undefined {
  const value = headers[name]
  return Array.isArray(value) ? value.join(', ') : value
}

/** Undefined if the body is not JSON. */
export function jsonOf({ body }: HttpResponse): unknown {
  try {
    return JSON.parse(body.toString())
  } catch {
    return undefined
  }
}

export function failureOfResponse(response: HttpResponse): Failure {
  return failureOf(response.status, jsonOf(response), headerOf(response, 'retry-after'))
}

export interface JsonReply {
  readonly ok: true
  readonly json: Readonly<Record<string, unknown>>
}

/** Accepts 204, or 200 with a JSON object. */
export function jsonReplyOf(response: HttpResponse | Failure): JsonReply | Failure {
  if (!response.ok) return response
  const json = response.status === 204 ? {} : response.status === 200 ? jsonOf(response) : undefined
  return isRecord(json) ? { ok: true, json } : failureOfResponse(response)
}

const NOT_ASCII = /[\x80-\uffff]/

/** A header value is bytes, which Node represents as Latin-1 characters. The client writes text as UTF-8. */
export function encodeHeader(text: string): string {
  return NOT_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text
}

/** Bytes that are not valid UTF-8 are read as Latin-1. */
export function decodeHeader(value: string): string {
  if (!NOT_ASCII.test(value)) return value
  const bytes = Buffer.from(value, 'latin1')
  return isUtf8(bytes) ? bytes.toString() : value
}

export function queryText(query: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${encodeURIComponent(name)}=${encodeURIComponent(value)}`],
  )
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}
