// Tracks each key's current version and picks random keys for tasks. A key has at most one write in flight, and reads
// and writes run in separate phases, so each read has exactly one correct result and writes create no siblings.

import type { Task } from './dialects.ts'

const IDLE = 0
const BEING_WRITTEN = 1
/** The last write failed, so the key may hold either version until it is written again. */
const UNCERTAIN = 2

export class Versions {
  readonly #versions: Uint32Array
  readonly #states: Uint8Array
  readonly #ttlSeconds: number | null

  /** The keys must already be loaded with version 1. There must be more of them than writes in flight. */
  constructor(keys: number, ttlSeconds: number | null) {
    this.#versions = new Uint32Array(keys).fill(1)
    this.#states = new Uint8Array(keys)
    this.#ttlSeconds = ttlSeconds
  }

  /** Creates a task for a random key. */
  take(kind: Task['kind']): Task {
    const keys = this.#states.length
    const unfit = kind === 'put' ? BEING_WRITTEN : UNCERTAIN
    let index = Math.floor(Math.random() * keys)
    for (let tried = 1; tried < keys && this.#states[index] === unfit; tried++) index = (index + 1) % keys
    if (kind === 'put') {
      this.#states[index] = BEING_WRITTEN
      this.#versions[index] = (this.#versions[index] as number) + 1
    }
    return { kind, index, version: this.#versions[index] as number, ttlSeconds: this.#ttlSeconds, creates: false }
  }

  readonly done = ({ kind, index }: Task, failure: string | null): void => {
    if (kind === 'put') this.#states[index] = failure === null ? IDLE : UNCERTAIN
  }
}
