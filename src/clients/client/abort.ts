// Listens to an `AbortSignal` that many calls share.

import { addAbortListener } from 'node:events'

/** The callbacks of each signal. They share one listener, because Node warns about more than ten on a signal. */
const listenersBySignal = new WeakMap<AbortSignal, Set<() => void>>()

/** Returns a function that stops listening. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  const listeners = listenersBySignal.get(signal) ?? new Set()
  if (!listenersBySignal.has(signal)) addAbortListener(signal, () => listeners.forEach((each) => each()))
  listenersBySignal.set(signal, listeners.add(listener))
  return () => void listeners.delete(listener)
}
