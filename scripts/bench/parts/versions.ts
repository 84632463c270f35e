// Tracks each key's current version and picks random keys for tasks. A key has at most one task in flight, so each read
// has exactly one correct result and writes are never concurrent.

import type { Task } from './dialects.ts'

export class Versions {
  readonly #versions: Uint16Array
  readonly #busy: Uint8Array

  /** The keys must already be loaded with version 1. */
  constructor(keys: number) {
    this.#versions = new Uint16Array(keys).fill(1)
    this.#busy = new Uint8Array(keys)
  }

  of(index: number): number {
    return this.#versions[index] as number
  }

  /** Creates a read or an overwrite of a random idle key among the first `keys`. */
  take(keys: number, kind: 'get' | 'put'): Task {
    let index = Math.floor(Math.random() * keys)
    while (this.#busy[index] === 1) index = (index + 1) % keys
    this.#busy[index] = 1
    const version = this.of(index) + (kind === 'put' ? 1 : 0)
    return { kind, index, version, ttlSeconds: null, creates: false }
  }

  readonly done = ({ kind, index, version }: Task, isRight: boolean): void => {
    this.#busy[index] = 0
    if (kind === 'put' && isRight) this.#versions[index] = version
  }
}
