// Bytes that look random and follow the run's seed, for values that must not compress.

import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'

export function seededBytes(length: number): Buffer {
  // `setup.ts` has seeded `Math.random`.
  return Buffer.from(new SeededRandom(Math.random()).bytes(length))
}
