// Format-independent mutations: bit flips, range edits, boundary values and splices of two inputs. The input is not
// modified, and the result is at most `BYTES_MAX` long.

import { leb } from './input-builder.ts'
import type { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'

const BYTES_MAX = 1 << 17
const POOL_MAX = 2000

const EDGES = [0, 1, 2, 0x0f, 0x10, 0x1f, 0x20, 0x7f, 0x80, 0x90, 0xc0, 0xc4, 0xdc, 0xfe, 0xff]
const LARGE = [127, 128, 255, 256, 65_535, 65_536, 2 ** 24, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 53 - 1]

/** Inputs with rare outcomes. Half of all mutations start from one of them. */
export class MutationPool {
  readonly inputs: Buffer[]
  readonly #rng: SeededRandom

  constructor(inputs: readonly Buffer[], rng: SeededRandom) {
    this.inputs = [...inputs]
    this.#rng = rng
  }

  add(bytes: Buffer): void {
    if (this.inputs.length < POOL_MAX) this.inputs.push(bytes)
    else this.inputs[this.#rng.integer(0, POOL_MAX)] = bytes
  }

  mutate(fresh: Buffer): Buffer {
    const rng = this.#rng
    const pooled = (): Buffer => (this.inputs.length === 0 ? fresh : rng.pick(this.inputs))
    let result = rng.chance(0.5) ? fresh : pooled()
    for (let left = rng.chance(0.5) ? 1 : rng.integer(1, 5); left > 0; left--) result = once(result, pooled(), rng)
    return result.subarray(0, BYTES_MAX)
  }
}

function once(bytes: Buffer, other: Buffer, rng: SeededRandom): Buffer {
  const at = rng.integer(0, bytes.length + 1)
  const to = Math.min(bytes.length, at + 1 + (rng.chance(0.7) ? rng.integer(0, 8) : rng.integer(0, bytes.length + 1)))
  const range = bytes.subarray(at, to)
  const replaced = (...middle: Uint8Array[]): Buffer =>
    Buffer.concat([bytes.subarray(0, at), ...middle, bytes.subarray(to)])
  const inserted = (...middle: Uint8Array[]): Buffer =>
    Buffer.concat([bytes.subarray(0, at), ...middle, bytes.subarray(at)])
  switch (rng.integer(0, 14)) {
    case 0:
    case 1:
      return changed(bytes, rng, (byte) => byte ^ (1 << rng.integer(0, 8)))
    case 2:
      return changed(bytes, rng, () => rng.pick(EDGES))
    case 3:
      return changed(bytes, rng, (byte) => byte + (rng.chance(0.5) ? 1 : -1))
    case 4:
      return bytes.subarray(0, at)
    case 5:
      return replaced()
    case 6:
      return inserted(range)
    case 7: {
      // Repeat the range to build structures with many elements, and occasionally with thousands.
      const times = rng.chance(0.05) ? rng.integer(0, 4000) : rng.integer(0, 20)
      const copies = Math.min(times, Math.floor(BYTES_MAX / (range.length + 1)))
      return inserted(...Array.from({ length: copies }, () => range))
    }
    case 8:
      return inserted(Buffer.from(leb(rng.pick(LARGE))))
    case 9: {
      const number = Buffer.alloc(4)
      const value = Math.min(rng.pick(LARGE), 0xffffffff)
      if (rng.chance(0.5)) number.writeUInt32BE(value)
      else number.writeUInt32LE(value)
      return rng.chance(0.5) ? inserted(number) : replaced(number)
    }
    case 10: {
      const from = rng.integer(0, other.length + 1)
      return replaced(other.subarray(from, from + rng.integer(0, 64)))
    }
    case 11:
      return Buffer.concat([bytes.subarray(0, at), other.subarray(rng.integer(0, other.length + 1))])
    case 12:
      return replaced(range.toReversed())
    default:
      return inserted(Buffer.from(Array.from({ length: 1 + rng.integer(0, 4) }, () => rng.integer(0, 256))))
  }
}

function changed(bytes: Buffer, rng: SeededRandom, change: (byte: number) => number): Buffer {
  if (bytes.length === 0) return bytes
  const result = Buffer.from(bytes)
  const at = rng.integer(0, result.length)
  result[at] = change(result[at] as number)
  return result
}
