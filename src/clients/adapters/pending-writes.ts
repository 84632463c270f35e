// The writes that have begun and not ended, for the calls that must see them. The client orders its own calls for one
// key, but a write of an adapter may take several of those, and a listing has no key.

export class PendingWrites {
  /** For each key, a promise that resolves once all its writes so far have succeeded or failed. */
  readonly #ended = new Map<string, Promise<unknown>>()

  /** Returns `write`. */
  add<Result>(key: string, write: Promise<Result>): Promise<Result> {
    const ended: Promise<unknown> = Promise.allSettled([this.#ended.get(key), write]).then(
      () => this.#ended.get(key) === ended && this.#ended.delete(key),
    )
    this.#ended.set(key, ended)
    return write
  }

  /** Never rejects, and does not wait for later writes. Undefined if the key has no pending write. */
  of(key: string): Promise<unknown> | undefined {
    return this.#ended.get(key)
  }

  /** Like `of`, for all keys. */
  all(): Promise<unknown> {
    return Promise.all(this.#ended.values())
  }
}
