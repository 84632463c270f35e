// An application that uses `quorate/client` while the cluster is upgraded. It is given one URL, is never told that a node
// restarts, and must see no error and no wrong value. It has one writer for each of its modes, which deletes every other
// key after the last step.

import { setTimeout as delay } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Bucket, Client } from '../../../src/clients/client/index.ts'
import type { Verdict } from '../verdict.ts'
import { type Mode, MODES } from './modes.ts'

const STEPS_PER_KEY = 6
const PACE_MS = 200

export class Application implements AsyncDisposable {
  readonly name: string
  readonly #verdict: Verdict
  readonly #db: Client
  /** The writes that succeeded, by mode. */
  readonly #writes: Map<Mode, number>
  readonly #work: Promise<unknown>
  #isStopping = false

  /** The bucket of each mode must exist under the mode's name. The application closes `db`. */
  constructor(name: string, db: Client, verdict: Verdict) {
    this.name = name
    this.#verdict = verdict
    this.#db = db
    this.#writes = new Map(MODES.map((mode) => [mode, 0]))
    this.#work = Promise.all(MODES.map((mode) => this.#write(mode)))
  }

  /** The number of writes that succeeded in the mode that has the fewest. */
  get writes(): number {
    return Math.min(...this.#writes.values())
  }

  async #write(mode: Mode): Promise<void> {
    // The reads of a counter, set or map follow no context, so only strict quorums make them exact.
    const bucket = this.#db.bucket(mode.name, ['siblings', 'lww'].includes(mode.name) ? {} : { sloppy: false })
    const written = new Map<string, unknown>()
    for (let round = 0; !this.#isStopping; round++) {
      const key = `${this.name}-${round}`
      try {
        for (let step = 0; step < STEPS_PER_KEY + (round % 2) && !this.#isStopping; step++) {
          await (step < STEPS_PER_KEY ? mode.write(bucket, key, step) : bucket.delete(key))
          written.set(key, step < STEPS_PER_KEY ? mode.valueAfter(step) : undefined)
          this.#writes.set(mode, (this.#writes.get(mode) ?? 0) + 1)
          this.#verdict.count(`client writes: ${mode.name}`)
          await this.#check(bucket, key, written.get(key))
          await delay(PACE_MS)
        }
      } catch (error) {
        this.#verdict.violate(`a call for ${mode.name}/${key} failed: ${String(error)}`)
        written.delete(key)
        await delay(PACE_MS)
      }
    }
    await Promise.all([...written].map(([key, value]) => this.#check(bucket, key, value)))
  }

  async #check(bucket: Bucket<unknown>, key: string, written: unknown): Promise<void> {
    const read = await bucket.get(key)
    const difference = `${JSON.stringify(read)} instead of ${JSON.stringify(written)}`
    this.#verdict.hold(isDeepStrictEqual(read, written), `${bucket.name}/${key} reads ${difference}`)
  }

  /** Ends the load and reads every key again. */
  async finish(): Promise<void> {
    this.#isStopping = true
    await this.#work
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.finish()])
    await this.#db.close()
  }
}
