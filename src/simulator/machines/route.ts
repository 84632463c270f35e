// One direction between two hosts: whether it is cut, its latency and its random stream. A delay is a function of the
// direction and the time only, so removing an event from a history does not shift the others.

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
  /** Each route has its own stream, so traffic elsewhere does not affect it. */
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

  /** The delay for bytes sent at the true time `now`. */
  delayMs(now: number): number {
    const uniform = mixed(this.#key, Math.floor(now * 1000)) / 2 ** 32
    const { minMs, meanMs } = this.#latency
    return minMs - Math.log(1 - uniform) * meanMs + this.extraDelayMs
  }

  transmissionMs(bytes: number): number {
    return bytes / this.#latency.bytesPerMs
  }
}

/** Hashes a key and a number to 32 bits with the splitmix32 finalizer. */
function mixed(key: number, number: number): number {
  let word = (key + Math.imul(number, 0x9e3779b9)) | 0
  word = Math.imul(word ^ (word >>> 16), 0x21f0aaad)
  word = Math.imul(word ^ (word >>> 15), 0x735a2d97)
  return (word ^ (word >>> 15)) >>> 0
}
