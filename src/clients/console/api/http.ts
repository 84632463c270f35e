// Requests to the node that served the page. Paths are relative, so the console also works under a proxy's path prefix.
// The token lives in the tab's session storage, and is sent nowhere else.

import { Store } from '../state/store.ts'

const TOKEN = 'quorate-token'
const TIMEOUT_MS = 30_000

export class ApiError extends Error {
  /** 0 if no response arrived. */
  readonly status: number
  readonly code: string
  /** Whether a write that failed with this error may still have taken effect. */
  readonly mayHaveApplied: boolean

  constructor(status: number, code: string, detail: string, outcome?: unknown) {
    super(detail)
    this.status = status
    this.code = code
    this.mayHaveApplied = outcome === 'unknown' || ((status === 0 || status >= 500) && outcome !== 'not-applied')
  }
}

export interface Options {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly json?: unknown
  readonly body?: BodyInit
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number
  /** Replaces the tab's token. */
  readonly token?: string
}

let token = stored(() => sessionStorage.getItem(TOKEN))

/** `refusal` is set from the node's first 401 until the user has signed in. */
export const access = new Store<{ refusal: { readonly hadToken: boolean } | null }>({ refusal: null })

export function setToken(next: string | null): void {
  token = next
  stored(() => (next === null ? sessionStorage.removeItem(TOKEN) : sessionStorage.setItem(TOKEN, next)))
}

/** Takes the token into use if the node accepts it. */
export async function signIn(next: string): Promise<void> {
  await request('v1/whoami', { token: next })
  setToken(next)
  access.set({ refusal: null })
}

/** Holds `read` back while the user has to sign in, and repeats it if it has failed with a token that was refused. */
export async function whenSignedIn<T>(read: () => Promise<T>, signal: AbortSignal): Promise<T> {
  for (;;) {
    while (access.state.refusal) await access.changed()
    signal.throwIfAborted()
    const used = token
    try {
      return await read()
    } catch (error) {
      if (!access.state.refusal && token === used) throw error
    }
  }
}

/** Resolves with a response of any status but 401. */
export async function send(path: string, options: Options = {}): Promise<Response> {
  const { method = 'GET', json, signal, timeoutMs = TIMEOUT_MS, token: used = token } = options
  const headers = new Headers(options.headers)
  if (used !== null) headers.set('authorization', `Bearer ${used}`)
  if (json !== undefined) headers.set('content-type', 'application/json')
  const body = json === undefined ? (options.body ?? null) : JSON.stringify(json)
  const signals = [AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]
  const response = await fetch(path, { method, headers, body, signal: AbortSignal.any(signals) }).catch(() => {
    const fate = method === 'GET' || method === 'HEAD' ? '' : '; the request may or may not have been carried out'
    throw new ApiError(0, 'no-answer', `the node did not answer${fate}`)
  })
  if (response.status !== 401) return response
  if (used === token) access.set({ refusal: { hadToken: used !== null } })
  // The user reads this after signing in again, when the node's own advice no longer applies.
  throw new ApiError(401, 'unauthenticated', 'the node refused the token of this request, so it changed nothing')
}

export async function request<T>(path: string, options: Options = {}): Promise<T> {
  const response = await successful(await send(path, options))
  return (response.status === 204 ? undefined : await response.json()) as T
}

/** Rejects with an `ApiError` unless the status is 2xx. */
export async function successful(response: Response): Promise<Response> {
  if (response.ok) return response
  throw problemIn(response.status, await response.text())
}

export function isConflict(error: unknown): boolean {
  return error instanceof ApiError && error.status === 412
}

/** A compressing proxy marks the tag as weak. */
export function etagOf(headers: Headers): string | null {
  return headers.get('etag')?.replace(/^W\//, '') ?? null
}

/** A proxy's error page is not a problem document. */
export function problemIn(status: number, text: string): ApiError {
  try {
    const { code, detail, outcome } = JSON.parse(text) as Record<string, unknown>
    if (typeof code === 'string' && typeof detail === 'string') return new ApiError(status, code, detail, outcome)
  } catch {}
  return new ApiError(status, 'unknown', `the response has status ${status}`)
}

/** Encodes a name as one path segment. The browser would resolve `.` and `..` and request another route. */
export function segment(name: string): string {
  if (name === '' || name === '.' || name === '..')
    throw new ApiError(400, 'bad-key', 'a name cannot be empty, "." or ".."')
  return encodeURIComponent(name.toWellFormed())
}

/** A browser may deny access to its storage. */
export function stored<T>(use: () => T): T | null {
  try {
    return use()
  } catch {
    return null
  }
}
