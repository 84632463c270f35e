// Listens to an `AbortSignal` that many calls share.

import { addAbortListener } from 'node:events'

/** One listener per signal, because many calls may share a signal and Node warns about more than ten listeners. */
const listenersBySignal = new WeakMap<AbortSignal, Set<() => void>>()

/** Returns a function that stops listening. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const listeners = listenersBySignal.get(signal) ?? new Set()
  if (!listenersBySignal.has(signal)) addAbortListener(signal, () => listeners.forEach((each) => each()))
  listenersBySignal.set(signal, listeners.add(listener))
  return () => void listeners.delete(listener)
}
