// Requests to the node that served the page. Paths are relative, so the console also works under a proxy's path prefix.
// The token lives in the tab's session storage, and is sent nowhere else.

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
    this.mayHaveApplied = (status === 0 || status >= 500) && outcome !== 'not-applied'
  }
}

export interface Options {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly json?: unknown
  readonly body?: BodyInit
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number
}

let token = stored(() => sessionStorage.getItem(TOKEN))
let onUnauthenticated = (): void => {}

export function setToken(next: string | null): void {
  token = next
  stored(() => (next === null ? sessionStorage.removeItem(TOKEN) : sessionStorage.setItem(TOKEN, next)))
}

export function hasToken(): boolean {
  return token !== null
}

export function whenUnauthenticated(listener: () => void): void {
  onUnauthenticated = listener
}

/** Resolves with a response of any status. */
export async function send(path: string, options: Options = {}): Promise<Response> {
  const { method = 'GET', json, signal, timeoutMs = TIMEOUT_MS } = options
  const headers = new Headers(options.headers)
  if (token !== null) headers.set('authorization', `Bearer ${token}`)
  if (json !== undefined) headers.set('content-type', 'application/json')
  const body = json === undefined ? (options.body ?? null) : JSON.stringify(json)
  const signals = [AbortSignal.timeout(timeoutMs), ...(signal ? [signal] : [])]
  const response = await fetch(path, { method, headers, body, signal: AbortSignal.any(signals) }).catch(() => {
    const fate = method === 'GET' || method === 'HEAD' ? '' : '; the request may or may not have been carried out'
    throw new ApiError(0, 'no-answer', `the node did not answer${fate}`)
  })
  if (response.status === 401) onUnauthenticated()
  return response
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
