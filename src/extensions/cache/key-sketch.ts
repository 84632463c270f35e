// Finds the most requested keys of the last few seconds in fixed memory (a heavy-hitter sketch).
//
// Counters live in a set-associative table and are identified by a fingerprint of the key. A key without a counter takes
// over the smallest one of its set, as in Space-Saving (Metwally et al., ICDT 2005), but starts from zero. So a rate is
// never overstated, and it is exact for a key that keeps its counter, which a frequent key does. Counts are kept per second
// in a sliding window, because with exponential decay a key that was once very hot would outrank the current ones for a
// long time.
//
// Names are kept only for the keys with the highest counts, so a stream of distinct keys allocates almost nothing.

import { bucketNameOf } from '../../core/bucket-generation.ts'
import { keyHash } from '../../core/ring/key-hash.ts'
import { ownedText } from '../../owned.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { KeyRate } from '../../support/protocol/status-messages.ts'

const SETS = 4096
const WAYS = 8
const SLOTS = SETS * WAYS
const TICK_MS = 1000
/** The window is the current tick and the three before it. */
const TICKS = 4
/** When this many key names are stored, those of the less requested half are dropped. */
export const NAMES_MAX = 1024

export class KeySketch {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #fingerprints = new Uint32Array(SLOTS)
  /** Reads and writes in the whole window, by slot. A slot with 0 is free. */
  readonly #totals = new Uint32Array(SLOTS)
  /** For each slot and tick: reads, then writes. */
  readonly #counts = new Uint32Array(SLOTS * TICKS * 2)
  /** When each slot's key was last requested, in milliseconds modulo 2^16. */
  readonly #requestedAt = new Uint16Array(SLOTS)
  /** For each set, the way at which the search for a victim starts, so that equal counters are replaced in turn. */
  readonly #hands = new Uint8Array(SETS)
  readonly #names = new Map<number, Pick<KeyRate, 'bucket' | 'key'>>()
  /** A key's name is stored only if its total exceeds this. */
  #threshold = 0
  #tick: number
  /** The time between the last two requests for the key that was counted last. Valid only if the key already had a count. */
  gapMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
    this.#tick = Math.floor(clock.monotonic() / TICK_MS)
  }

  /** Counts requests, and returns the key's requests in the window, these included. */
  count(
    bucket: string,
    key: string,
    access: 'read' | 'write',
    times = 1,
    now: number = this.#clock.monotonic(),
  ): number {
    this.#advance(now)
    const { hi, lo } = keyHash(bucket, key)
    const slot = this.#slotOf(lo & (SETS - 1), hi >>> 0)
    const readsAt = readsIndexOf(slot, this.#tick)
    const at = access === 'read' ? readsAt : readsAt + 1
    this.#counts[at] = (this.#counts[at] as number) + times
    const total = this.#totalOf(slot) + times
    this.#totals[slot] = total
    this.gapMs = (now - (this.#requestedAt[slot] as number)) & 0xffff
    if (times > 0) this.#requestedAt[slot] = now
    if (total > this.#threshold && !this.#names.has(slot)) this.#name(slot, bucket, key)
    return total
  }

  /** The most requested keys, hottest first, with their requests in the window. */
  hottest(limit: number): (KeyRate & { readonly requests: number })[] {
    const now = this.#clock.monotonic()
    this.#advance(now)
    const seconds = (now / TICK_MS - this.#tick + TICKS - 1) * (TICK_MS / 1000)
    return this.#ranked()
      .slice(0, limit)
      .map(([slot, name]) => {
        let reads = 0
        for (let tick = 0; tick < TICKS; tick++) reads += this.#counts[readsIndexOf(slot, tick)] as number
        const requests = this.#totalOf(slot)
        return { ...name, readsPerSecond: reads / seconds, writesPerSecond: (requests - reads) / seconds, requests }
      })
  }

  #totalOf(slot: number): number {
    return this.#totals[slot] as number
  }

  #slotOf(set: number, fingerprint: number): number {
    const hand = this.#hands[set] as number
    let victim = set * WAYS + hand
    for (let step = 0; step < WAYS; step++) {
      const slot = set * WAYS + ((hand + step) % WAYS)
      if (this.#fingerprints[slot] === fingerprint) return slot
      if (this.#totalOf(slot) < this.#totalOf(victim)) victim = slot
    }
    this.#hands[set] = (victim + 1) % WAYS
    this.#fingerprints[victim] = fingerprint
    if (this.#totalOf(victim) > 0) {
      this.#totals[victim] = 0
      this.#counts.fill(0, victim * TICKS * 2, (victim + 1) * TICKS * 2)
      this.#names.delete(victim)
    }
    return victim
  }

  #name(slot: number, bucket: string, key: string): void {
    if (this.#names.size >= NAMES_MAX) {
      const dropped = this.#ranked().slice(NAMES_MAX / 2)
      this.#threshold = this.#totalOf(dropped[0]?.[0] ?? slot)
      for (const [other] of dropped) this.#names.delete(other)
    }
    // All generations of a bucket hash alike, so they share counters.
    this.#names.set(slot, { bucket: ownedText(bucketNameOf(bucket)), key: ownedText(key) })
  }

  #ranked(): [number, Pick<KeyRate, 'bucket' | 'key'>][] {
    return [...this.#names].sort(([a], [b]) => this.#totalOf(b) - this.#totalOf(a))
  }

  /** Forgets the ticks that have left the window. */
  #advance(nowMs: number): void {
    const now = Math.floor(nowMs / TICK_MS)
    if (now <= this.#tick) return
    const totals = this.#totals
    const counts = this.#counts
    for (let tick = Math.max(this.#tick, now - TICKS) + 1; tick <= now; tick++) {
      for (let slot = 0; slot < SLOTS; slot++) {
        if (totals[slot] === 0) continue
        const at = readsIndexOf(slot, tick)
        totals[slot] = (totals[slot] as number) - (counts[at] as number) - (counts[at + 1] as number)
        counts[at] = counts[at + 1] = 0
      }
    }
    for (const slot of this.#names.keys()) if (totals[slot] === 0) this.#names.delete(slot)
    this.#threshold = 0
    this.#tick = now
  }
}

/** The index in `#counts` of a slot's reads in one tick. The next index has its writes. */
function readsIndexOf(slot: number, tick: number): number {
  return (slot * TICKS + (tick & (TICKS - 1))) * 2
}
