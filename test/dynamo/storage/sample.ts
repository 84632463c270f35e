// Thins out the largest sweeps over disk faults, in which neighbouring cases mostly take the same path through recovery.

import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { IS_RELEASE } from '../../suites.ts'

const SHARE = IS_RELEASE ? 1 : 0.125

/** All cases before a release, and otherwise an eighth of them. The same name always selects the same ones. */
export function sampleOf<T>(cases: Iterable<T>, name: string): T[] {
  const all = new SeededRandom(name).shuffle([...cases])
  return all.slice(0, Math.ceil(SHARE * all.length))
}
