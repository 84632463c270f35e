// How long a node tolerates refusals because its name is taken, and what restarts that period.

import { expect, test } from 'vitest'
import { PersistentRefusal } from '../../../src/dynamo/cluster/members/persistent-refusal.ts'

const SILENCE_MS = 1000

function refusedAt(...times: readonly (number | 'accepted')[]): boolean {
  const claim = new PersistentRefusal(SILENCE_MS)
  let isTaken = false
  for (const time of times) {
    if (time === 'accepted') claim.accept()
    else isTaken = claim.refuse(time)
  }
  return isTaken
}

test.each([
  [
    'refusals within the failure timeout are tolerated, since a crashed predecessor may still seem alive',
    [0, 400, 1000],
    false,
  ],
  ['refusals that outlast the failure timeout are final', [0, 400, 1001], true],
  ['two refusals far apart are separate series', [0, 10_001], false],
  ['an admission restarts the series', [0, 'accepted', 1001], false],
  ['refusals that persist after an admission are final', [0, 'accepted', 1001, 2002], true],
] as const)('%s', (_, times, isTaken) => expect(refusedAt(...times)).toBe(isTaken))

test('a node counts as refused for one failure timeout after the last refusal', () => {
  const claim = new PersistentRefusal(SILENCE_MS)
  expect(claim.isRefused(0)).toBe(false)
  claim.refuse(0)
  expect([claim.isRefused(SILENCE_MS), claim.isRefused(SILENCE_MS + 1)]).toEqual([true, false])
  claim.refuse(0)
  claim.accept()
  expect(claim.isRefused(0)).toBe(false)
})
