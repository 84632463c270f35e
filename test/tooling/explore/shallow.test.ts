// A shallow search of the explorer of membership. `npm run test:release` runs a deep one.

import { expect, test } from 'vitest'
import { search } from '../../../scripts/explore/search.ts'

test.for([
  [3, 5, 'quorum', 4],
  [3, 5, 'one', 3],
  [3, 3, 'quorum', 3],
  [4, 5, 'quorum', 3],
  [5, 4, 'one', 3],
  [6, 5, 'quorum', 3],
] as const)(
  'no sequence breaks a rule with %i members at feature level %i and w=%s in %i steps',
  { timeout: 180_000 },
  async ([members, level, w, stepsMax]) => {
    const options = { first: [], stepsMax, commandsMax: 2, rules: [1, 2, 3, 4, 5], checkTable: () => {} }
    const { states, counterexample } = await search({ members, level, w }, options)
    expect(counterexample).toBeNull()
    expect(states).toBeGreaterThan(500)
  },
)
