// An application that uses `quorate/client` while the cluster is upgraded. It is given one URL, is never told that a node
// restarts, and must see no error. Each key has one writer, which adds an item at a time, so the right value is known.

import { setTimeout as delay } from 'node:timers/promises'
import { type Bucket, type Client, type ClientOptions, createClient } from '../../../src/client/index.ts'
import type { Verdict } from '../verdict.ts'

const WRITERS = 3
const WRITES_PER_KEY = 10
const PACE_MS = 50

export class Application implements AsyncDisposable {
  readonly name: string
  /** The number of writes that succeeded. */
  writes = 0
  readonly #verdict: Verdict
  readonly #db: Client
  readonly #bucket: Bucket<number[]>
  readonly #written = new Map<string, readonly number[]>()
  readonly #work: Promise<unknown>
  #isStopping = false

  constructor(name: string, url: string, credentials: ClientOptions, verdict: Verdict) {
    this.name = name
    this.#verdict = verdict
    // The timeout is for a busy machine. It hides no stall, because a node stays down until more writes have succeeded.
    this.#db = createClient(url, { ...credentials, timeout: '30s' })
    this.#bucket = this.#db.bucket<number[]>(name)
    this.#work = Promise.all(Array.from({ length: WRITERS }, (_, writer) => this.#write(writer)))
  }

  async #write(writer: number): Promise<void> {
    for (let round = 0; !this.#isStopping; round++) {
      const key = `${writer}-${round}`
      try {
        for (let item = 0; item < WRITES_PER_KEY && !this.#isStopping; item++) {
          const items = [...(this.#written.get(key) ?? []), item]
          if (item % 2 === 0) await this.#bucket.set(key, items)
          else await this.#bucket.update(key, (stored = []) => [...stored, item])
          this.#written.set(key, items)
          this.writes++
          this.#verdict.count('writes through quorate/client')
          await this.#check(key)
          await delay(PACE_MS)
        }
      } catch (error) {
        this.#verdict.violate(`a call of ${this.name} failed: ${String(error)}`)
        this.#written.delete(key)
        await delay(PACE_MS)
      }
    }
  }

  async #check(key: string): Promise<void> {
    const [read, written] = [String(await this.#bucket.get(key)), String(this.#written.get(key))]
    this.#verdict.hold(read === written, `${this.name}/${key} reads ${read} instead of ${written}`)
  }

  /** Ends the load and reads every key again. */
  async finish(): Promise<void> {
    this.#isStopping = true
    await this.#work
    await Promise.all([...this.#written.keys()].map((key) => this.#check(key)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true
    await this.#work
    await this.#db.close()
  }
}
