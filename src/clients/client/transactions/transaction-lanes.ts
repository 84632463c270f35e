// Remembers which keys are busy, and in which lane a client's transactions on them wait for their group.
//
// A key becomes busy only through a conflict, and stays so only while one transaction writes what another reads.
// Otherwise a few conflicts would draw all transactions of a bucket into one lane.
//
// The client sees some conflicts before a node does: a transaction has read a key that another is committing. Hundreds of
// callers that start at once would otherwise all send a commit that can only fail.

import { keyId } from '../operations.ts'
import { clock } from '../time.ts'

const BUSY_MS = 2000
const BUSY_KEYS_MAX = 10_000

/** A queue of transactions in one bucket. It commits one group at a time. */
export interface Lane<M> {
  /** The sequence number. An older lane has a lower one. */
  readonly number: number
  /** The waiting members, in order of arrival. */
  readonly waiting: Set<M>
  isRunning: boolean
  /** Aborts the lane's read-ahead for its waiting members. */
  reading?: AbortController
}

export class Lanes<M> {
  /** The busy keys with their lanes, ordered by `until`. */
  readonly #busy = new Map<string, { lane: Lane<M>; readonly until: number }>()
  /** For each key, how many writes of it are in the commits in flight outside groups. */
  readonly #writing = new Map<string, number>()
  #lanes = 0

  isBeingWritten(bucket: string, keys: readonly string[]): boolean {
    return this.#writing.size > 0 && keys.some((key) => this.#writing.has(keyId(bucket, key)))
  }

  async whileWriting<T>(bucket: string, keys: readonly string[], commit: () => Promise<T>): Promise<T> {
    const ids = keys.map((key) => keyId(bucket, key))
    for (const id of ids) this.#countWrite(id, 1)
    try {
      return await commit()
    } finally {
      for (const id of ids) this.#countWrite(id, -1)
    }
  }

  isBusy(bucket: string, keys: readonly string[]): boolean {
    this.#prune()
    return this.#busy.size > 0 && keys.some((key) => this.#busy.has(keyId(bucket, key)))
  }

  /**
   * Returns the oldest lane of the busy keys among `keys`, or a new lane. Those keys all move to it, so that lanes that
   * share keys merge.
   */
  laneFor(bucket: string, keys: readonly string[]): Lane<M> {
    this.#prune()
    const entries = keys.flatMap((key) => this.#busy.get(keyId(bucket, key)) ?? [])
    const [oldest] = entries.map(({ lane }) => lane).sort((a, b) => a.number - b.number)
    const lane = oldest ?? { number: this.#lanes++, waiting: new Set(), isRunning: false }
    for (const entry of entries) entry.lane = lane
    return lane
  }

  /** Marks the keys as busy. A key that is already busy keeps its lane. */
  markBusy(bucket: string, keys: readonly string[], lane: Lane<M>): void {
    const until = clock.now() + BUSY_MS
    for (const key of keys) {
      const id = keyId(bucket, key)
      const entry = { lane: this.#busy.get(id)?.lane ?? lane, until }
      this.#busy.delete(id)
      this.#busy.set(id, entry)
    }
  }

  markQuiet(bucket: string, keys: readonly string[]): void {
    for (const key of keys) this.#busy.delete(keyId(bucket, key))
  }

  #countWrite(id: string, change: 1 | -1): void {
    const count = (this.#writing.get(id) ?? 0) + change
    if (count === 0) this.#writing.delete(id)
    else this.#writing.set(id, count)
  }

  #prune(): void {
    const now = clock.now()
    for (const [id, { until }] of this.#busy) {
      if (until > now && this.#busy.size <= BUSY_KEYS_MAX) return
      this.#busy.delete(id)
    }
  }
}
