// The transport over an application's undici dispatcher. It imports nothing of undici, and calls only `dispatch`, which
// sends a path without URL normalization and needs no streams.
//
// undici starts a request once it has a connection, just before it writes the first byte, and writes nothing if the
// handler aborts then. So a request that fails before its start was never sent.
//
// A dispatcher that retries or follows redirects starts a request again, and shows only the last answer. That answer says
// nothing about the first attempt, and the repetition lacks the `Quorate-Retry-Age` that keeps an atomic write from being
// applied twice. So a write is aborted at its second start and fails as `unknown`, and the client's own retries go on.

import { explainDispatchError } from './dispatcher-failures.ts'
import { expectStream } from './dispatcher-streams.ts'
import { type HttpRequest, type HttpResponse, prefixOf } from './http.ts'
import { clock } from '../time.ts'
import { errorOf, type Exchange, type Sending, Transport } from './transport.ts'
import type { Dispatcher } from '../api/types.ts'

/**
 * How long a connection is taken to stay open after a response, if the dispatcher reports none. Another node is
 * unlikely to start at the same address within this time.
 */
const PRESUMED_OPEN_MS = 1000

export class DispatcherTransport extends Transport {
  readonly origin: string
  readonly #dispatcher: Dispatcher
  readonly #prefix: string
  readonly #onConnect: () => void
  readonly #stopWatching: () => void
  /**
   * The open connections. Null until the dispatcher reports a connection to this origin, which a `ProxyAgent` or a
   * `RetryAgent` never does.
   */
  #connections: Set<unknown> | null = null
  /** The requests that have started and not ended. Each has a connection. */
  #running = 0
  #answeredAt = -Infinity

  /** `onConnect` is called before what may be a new connection is counted. */
  constructor(baseUrl: string, dispatcher: Dispatcher, onConnect: () => void) {
    super()
    const url = new URL(baseUrl)
    this.origin = url.origin
    this.#prefix = prefixOf(url)
    this.#dispatcher = dispatcher
    this.#onConnect = onConnect
    this.#stopWatching = watchConnections(dispatcher, this)
  }

  get isConnected(): boolean {
    if (this.#connections !== null) return this.#connections.size > 0
    return this.#running > 0 || clock.now() - this.#answeredAt < PRESUMED_OPEN_MS
  }

  /** `connection` identifies the connection until it is closed. */
  connected(connection: unknown): void {
    this.#onConnect()
    this.#connections ??= new Set()
    this.#connections.add(connection)
  }

  disconnected(connection: unknown): void {
    this.#connections?.delete(connection)
  }

  requestStarted(): void {
    if (this.#connections === null) this.#onConnect()
    this.#running++
  }

  requestEnded(wasAnswered: boolean): void {
    this.#running--
    if (wasAnswered) this.#answeredAt = clock.now()
  }

  protected start(request: HttpRequest, exchange: Exchange): void {
    const { method, path, headers = {}, body } = request
    const handler = new Handler(this, exchange, request)
    exchange.sending = handler
    const options = {
      origin: this.origin,
      path: this.#prefix + path,
      method,
      // Copy the headers, because a dispatcher may add to them and a caller may send them again.
      headers: { ...headers },
      body: body ?? null,
      // The exchange has the time limit, and a long poll may outlast undici's.
      headersTimeout: 0,
      bodyTimeout: 0,
      // No request is pipelined behind a long poll.
      blocking: true,
    }
    try {
      this.#dispatcher.dispatch(options, handler)
    } catch (error) {
      handler.onError(error as Error)
    }
  }

  protected release(): void {
    this.#stopWatching()
  }
}

interface Controller {
  abort(reason: Error): void
}

/**
 * The handler of one request. It has the callbacks of undici 7 and 8, and those of undici 6. Each version calls only
 * one set.
 */
class Handler implements Sending {
  readonly #transport: DispatcherTransport
  readonly #exchange: Exchange
  readonly #path: string
  readonly #isWrite: boolean
  /** Null until the request starts. */
  #controller: Controller | null = null
  #stopUpload: (() => void) | null = null
  #timesSent = 0
  /** The HTTP status, or 0 until the response begins. */
  #status = 0
  #headers: HttpResponse['headers'] = {}

  constructor(transport: DispatcherTransport, exchange: Exchange, { method, path }: HttpRequest) {
    this.#transport = transport
    this.#exchange = exchange
    this.#path = path
    this.#isWrite = method !== 'GET' && method !== 'HEAD'
  }

  get mayHaveLeft(): boolean {
    return this.#controller !== null || this.#status !== 0
  }

  /**
   * Aborts a request that has started. A request that waits in the dispatcher cannot be withdrawn, so `onRequestStart`
   * aborts it.
   */
  cancel(reason: Error): void {
    if (this.#controller === null) return
    this.#transport.requestEnded(false)
    this.#stopUpload?.()
    this.#controller.abort(reason)
  }

  onRequestStart(controller: Controller): void {
    if (this.#exchange.hasEnded) return controller.abort(errorOf('aborted', 'the request was aborted'))
    const isFirstStart = this.#controller === null
    this.#controller = controller
    if (isFirstStart) this.#transport.requestStarted()
    else if (this.#isWrite) return this.#failAsRepeated()
    this.#stopUpload = expectStream(this.#path)
  }

  /** Detects a retry by undici 6, which reports no second start, once the request has been written again. */
  onRequestSent(): void {
    this.#timesSent++
    if (this.#timesSent > 1 && this.#isWrite) this.#failAsRepeated()
  }

  #failAsRepeated(): void {
    const message = 'the dispatcher started the request again without showing what became of the first attempt'
    this.#exchange.fail(errorOf('connection-failed', message))
  }

  onResponseStart(_controller: unknown, status: number, headers: HttpResponse['headers']): void {
    if (status < 200) return
    this.#status = status
    this.#headers = headers
  }

  onResponseData(_controller: unknown, chunk: Uint8Array): void {
    this.#exchange.receive(chunk)
  }

  onResponseEnd(): void {
    if (this.#exchange.hasEnded) return
    if (this.#controller !== null) this.#transport.requestEnded(true)
    this.#stopUpload?.()
    this.#exchange.complete(this.#status, this.#headers)
  }

  onResponseError(_controller: unknown, cause: Error): void {
    if (this.#exchange.hasEnded) return
    const { error, ...known } = explainDispatchError(cause, this.#status !== 0)
    this.#exchange.fail(error, known)
  }

  onConnect(abort: Controller['abort']): void {
    this.onRequestStart({ abort })
  }

  onHeaders(status: number, rawHeaders: readonly (Buffer | string)[]): boolean {
    this.onResponseStart(null, status, headersOf(rawHeaders))
    return true
  }

  onData(chunk: Uint8Array): boolean {
    this.onResponseData(null, chunk)
    return true
  }

  onComplete(): void {
    this.onResponseEnd()
  }

  onError(cause: Error): void {
    this.onResponseError(null, cause)
  }
}

/** Converts a list of alternating names and values to headers. */
function headersOf(raw: readonly (Buffer | string)[]): HttpResponse['headers'] {
  const headers = new Map<string, string>()
  for (let at = 0; at < raw.length; at += 2) {
    const name = String(raw[at]).toLowerCase()
    const value = raw[at + 1]?.toString('latin1') ?? ''
    const earlier = headers.get(name)
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`)
  }
  return Object.fromEntries(headers)
}

/** The last of `targets` is the undici `Client` that has the connection. */
type Listener = (origin: URL | string, targets?: readonly unknown[]) => void

interface Emitter {
  on(event: string, listener: Listener): unknown
  off(event: string, listener: Listener): unknown
}

interface Subscription {
  readonly watchers: Set<DispatcherTransport>
  readonly end: () => void
}

/** All transports of all clients share one pair of listeners on a dispatcher, because Node warns about more than ten. */
const subscriptions = new WeakMap<Emitter, Subscription>()

/** Reports the dispatcher's connections to `watcher`. Returns a function that stops that; the last removes the listeners. */
function watchConnections(dispatcher: Dispatcher, watcher: DispatcherTransport): () => void {
  if (!isEmitter(dispatcher)) return () => {}
  const { watchers, end } = subscriptions.get(dispatcher) ?? subscribe(dispatcher)
  watchers.add(watcher)
  return () => {
    if (watchers.delete(watcher) && watchers.size === 0) end()
  }
}

function subscribe(emitter: Emitter): Subscription {
  const watchers = new Set<DispatcherTransport>()
  const listenerFor =
    (event: 'connected' | 'disconnected'): Listener =>
    (url, targets) => {
      const origin = URL.parse(String(url))?.origin
      for (const watcher of watchers) if (watcher.origin === origin) watcher[event](targets?.at(-1))
    }
  const onConnect = listenerFor('connected')
  const onDisconnect = listenerFor('disconnected')
  emitter.on('connect', onConnect)
  emitter.on('disconnect', onDisconnect)
  const end = (): void => {
    emitter.off('connect', onConnect)
    emitter.off('disconnect', onDisconnect)
    subscriptions.delete(emitter)
  }
  const subscription = { watchers, end }
  subscriptions.set(emitter, subscription)
  return subscription
}

function isEmitter(dispatcher: Dispatcher): dispatcher is Dispatcher & Emitter {
  return 'on' in dispatcher && 'off' in dispatcher
}
