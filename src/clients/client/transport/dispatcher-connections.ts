// Tells each address about the connections that an undici dispatcher opens to it. All addresses of all clients share one
// pair of listeners on a dispatcher, because Node warns about more than ten.

import type { Dispatcher } from '../api/types.ts'

export interface ConnectionWatcher {
  readonly origin: string
  /** `connection` identifies the connection until it is closed. */
  connected(connection: unknown): void
  disconnected(connection: unknown): void
}

/** The last of `targets` is the undici `Client` that has the connection. */
type Listener = (origin: URL | string, targets?: readonly unknown[]) => void

interface Emitter {
  on(event: string, listener: Listener): unknown
  off(event: string, listener: Listener): unknown
}

interface Subscription {
  readonly watchers: Set<ConnectionWatcher>
  readonly end: () => void
}

const subscriptions = new WeakMap<Emitter, Subscription>()

/** Returns a function that stops watching. The last one to stop leaves no listener on the dispatcher. */
export function watchConnections(dispatcher: Dispatcher, watcher: ConnectionWatcher): () => void {
  if (!isEmitter(dispatcher)) return () => {}
  const { watchers, end } = subscriptions.get(dispatcher) ?? subscribe(dispatcher)
  watchers.add(watcher)
  return () => {
    if (watchers.delete(watcher) && watchers.size === 0) end()
  }
}

function subscribe(emitter: Emitter): Subscription {
  const watchers = new Set<ConnectionWatcher>()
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
