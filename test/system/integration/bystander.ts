// An application with a bucket of its own, which no failure in a test reaches. It keeps writing while the test follows
// some advice, and then checks that the advice has neither lost its writes nor brought back its deleted keys.

import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../../scripts/harness/waiting.ts'
import { configure, keyUrl, send } from './stored-values.ts'

const BUCKET = 'bystander'
const PAUSE_MS = 100

export class Bystander {
  readonly #url: () => string
  readonly #acknowledged: string[] = []
  readonly #deleted: string[] = []
  #attempts = 0
  #isRunning = false
  #writing: Promise<void> = Promise.resolve()

  private constructor(url: () => string) {
    this.#url = url
  }

  /** `url` returns the node to write to at the moment. */
  static async begin(url: () => string): Promise<Bystander> {
    await configure(url(), BUCKET, { conflict: 'lww', n: 3, w: 'all' })
    const bystander = new Bystander(url)
    bystander.start()
    return bystander
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#writing = this.#keepWriting()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    await this.#writing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Runs a backup that has a key which is deleted afterwards. */
  async deleteAfter(backup: () => Promise<unknown>): Promise<void> {
    const key = `deleted-${this.#deleted.length}`
    await send('PUT', this.#urlOf(key), key)
    await backup()
    await send('DELETE', this.#urlOf(key))
    this.#deleted.push(key)
  }

  async expectUnharmed(): Promise<void> {
    const before = this.#acknowledged.length
    await until('the application has written again', () => this.#acknowledged.length > before)
    for (const key of [...this.#acknowledged]) assert.equal(await send('GET', this.#urlOf(key)), key)
    for (const key of this.#deleted) assert.equal((await fetch(this.#urlOf(key), { method: 'HEAD' })).status, 404, key)
  }

  async #keepWriting(): Promise<void> {
    while (this.#isRunning) {
      const key = `written-${this.#attempts++}`
      await send('PUT', `${this.#urlOf(key)}?sloppy=false`, key).then(
        () => this.#acknowledged.push(key),
        () => {},
      )
      await sleep(PAUSE_MS)
    }
  }

  #urlOf(key: string): string {
    return keyUrl(this.#url(), BUCKET, key)
  }
}

/** The flags of the restore that a message advises. Fails if it advises none. */
export function advisedRestoreFlags(message: string): string[] {
  const flags = /"quorate restore FILE([^"]*)"/.exec(message)?.[1]
  assert(flags !== undefined, message)
  return flags.split(' ').filter((word) => word !== '')
}
