// A compact audit log for the steady load, small enough for millions of requests. Each key has one writer at a time and
// its writes are numbered, so a few counters per key are enough to check a read.
//
// A write's number is logged before its request is sent.

export type Fate = 'acknowledged' | 'failed' | 'unknown'

export class Ledger {
  readonly keys: number
  readonly tally: Record<Fate, number> = { acknowledged: 0, failed: 0, unknown: 0 }
  readonly #sent: Uint32Array
  readonly #acknowledged: Uint32Array
  /** For each key, the lowest write number that a strict read may return. */
  readonly #fresh: Uint32Array
  readonly #isBusy: Uint8Array
  readonly #unsure = new Set<number>()
  readonly #contexts: (string | null)[]

  constructor(keys: number) {
    this.keys = keys
    this.#sent = new Uint32Array(keys)
    this.#acknowledged = new Uint32Array(keys)
    this.#fresh = new Uint32Array(keys)
    this.#isBusy = new Uint8Array(keys)
    this.#contexts = new Array<string | null>(keys).fill(null)
  }

  /** Returns this key or the next one with no write in progress, or null if all keys are being written. */
  free(key: number): number | null {
    for (let step = 0; step < this.keys; step++) {
      const free = (key + step) % this.keys
      if (this.#isBusy[free] === 0) return free
    }
    return null
  }

  /** Starts a write. Returns its number and the context to send with it. */
  begin(key: number): { readonly number: number; readonly context: string | null } {
    this.#isBusy[key] = 1
    const number = (this.#sent[key] ?? 0) + 1
    this.#sent[key] = number
    return { number, context: this.#contexts[key] ?? null }
  }

  end(key: number, number: number, fate: Fate, context: string | null, isStrict: boolean): void {
    this.#isBusy[key] = 0
    this.tally[fate]++
    if (fate === 'unknown') this.#unsure.add(key)
    if (fate !== 'acknowledged') return
    this.#acknowledged[key] = number
    if (context !== null) this.#contexts[key] = context
    if (isStrict) this.#fresh[key] = number
  }

  /** Whether any write to this key had an unknown outcome. */
  isUnsure(key: number): boolean {
    return this.#unsure.has(key)
  }

  /** The lowest write number that a strict read may return. Call this before sending the read. */
  freshNow(key: number): number {
    return this.#fresh[key] ?? 0
  }

  /**
   * Checks a strict read that returned write `number` (0 for not found). `wanted` is the result of `freshNow` before
   * the read was sent. Returns the violation, or null if there is none.
   */
  judgeStrict(key: number, wanted: number, number: number): string | null {
    const wrong = this.#judge(key, wanted, number)
    if (wrong === null && number > this.freshNow(key)) this.#fresh[key] = number
    return wrong
  }

  /** Checks a read made after all writes have finished. */
  judgeLast(key: number, number: number): string | null {
    return this.#judge(key, this.#acknowledged[key] ?? 0, number)
  }

  #judge(key: number, least: number, number: number): string | null {
    const sent = this.#sent[key] ?? 0
    if (number >= least && number <= sent) return null
    return `key ${key} returned write ${number}; expected a write from ${least} to ${sent}`
  }
}
