// One direction between two hosts: whether anything passes, how long it takes, and its own stream of chance. Knows nothing of connections.
// Invariant: a delay is a function of direction and moment, so that leaving something out of a history leaves the rest of it in place.

import type { SeededRandom } from './seeded-random.ts'

export interface Latency {
  readonly minMs: number
  /** Mean of the exponential part above the minimum. */
  readonly meanMs: number
  readonly bytesPerMs: number
}

export class Route {
  readonly from: string
  readonly to: string
  /** `sender>receiver` */
  readonly name: string
  /** What is sent elsewhere changes no chances here. */
  readonly random: SeededRandom
  isCut = false
  extraDelayMs = 0
  readonly #latency: Latency
  readonly #key: number

  constructor(from: string, to: string, latency: Latency, random: SeededRandom) {
    this.from = from
    this.to = to
    this.name = `${from}>${to}`
    this.random = random.fork(this.name)
    this.#latency = latency
    this.#key = [...Buffer.from(this.name)].reduce(
      (word, byte) => Math.imul(word ^ byte, 0x01000193),
      random.fork('delays').uint32(),
    )
  }

  /** Of what is sent at this true time. */
  delayMs(now: number): number {
    const uniform = mixed(this.#key, Math.floor(now * 1000)) / 2 ** 32
    const { minMs, meanMs } = this.#latency
    return minMs - Math.log(1 - uniform) * meanMs + this.extraDelayMs
  }

  transmissionMs(bytes: number): number {
    return bytes / this.#latency.bytesPerMs
  }
}

/** A 32-bit word from a key and a number (the finisher of splitmix32). */
function mixed(key: number, number: number): number {
  let word = (key + Math.imul(number, 0x9e3779b9)) | 0
  word = Math.imul(word ^ (word >>> 16), 0x21f0aaad)
  word = Math.imul(word ^ (word >>> 15), 0x735a2d97)
  return (word ^ (word >>> 15)) >>> 0
}
