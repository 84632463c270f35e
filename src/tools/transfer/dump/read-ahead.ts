// Lets a generator work while its consumer is busy.

/** Starts at once, and keeps up to `count` values ready. An error surfaces when the consumer reaches it. */
export function readAhead<T>(source: AsyncGenerator<T, void>, count: number): AsyncIterable<T, void> {
  // A generator queues its calls, and runs one at a time.
  const ready = Array.from({ length: count }, () => inBackground(source.next()))
  const next = (): Promise<IteratorResult<T, void>> => {
    ready.push(inBackground(source.next()))
    return ready.shift() as Promise<IteratorResult<T, void>>
  }
  return { [Symbol.asyncIterator]: () => ({ next }) }
}

/** Suppresses the unhandled rejection of a promise that fails before it is awaited, or after its consumer has ended. */
export function inBackground<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}
