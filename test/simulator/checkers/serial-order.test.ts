// The search for a serial order, on a register that operations set or append to.

import { expect, test } from 'vitest'
import { whyNoOrder } from '../../../scripts/simulator/checkers/atomic/serial-order.ts'

test.each([
  ['first', null],
  ['never written', expect.stringMatching(/^undecided/)],
])('a wrong first choice among many unknown operations does not decide a read of "%s"', (seen, expected) => {
  const appends = Array.from({ length: 8 }, (_, at) => (state: string) => [state + at])
  const history = [
    { start: 0, end: 9, apply: () => ['second'] },
    { start: 1, end: 5, apply: (state: string) => (state === seen ? [state] : []) },
    ...appends.map((apply) => ({ start: 0, end: Infinity, apply })),
  ]
  const why = whyNoOrder<(typeof history)[number], string>(
    history,
    {
      initial: 'first',
      isAnswered: ({ end }) => end < Infinity,
      nameOf: String,
      statesAfter: (state: string, { apply }) => apply(state),
    },
    100,
  )
  expect(why).toEqual(expected)
})
