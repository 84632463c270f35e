// A name that somebody else is heard under: for how long it is waited, and what ends the wait.

import { expect, test } from 'vitest'
import { PersistentRefusal } from '../../src/cluster/persistent-refusal.ts'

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
  ['a predecessor that died without a word is still heard for a while', [0, 400, 1000], false],
  ['who is heard longer than the dead are lives', [0, 400, 1001], true],
  ['refused once, and again after a long time: two matters', [0, 10_001], false],
  ['where a member has let this node in since, another one may not have heard yet', [0, 'accepted', 1001], false],
  ['and if it goes on all the same, the name is taken', [0, 'accepted', 1001, 2002], true],
] as const)('%s', (_, times, isTaken) => expect(refusedAt(...times)).toBe(isTaken))

test('contested as long as somebody said so lately', () => {
  const claim = new PersistentRefusal(SILENCE_MS)
  expect(claim.isRefused(0)).toBe(false)
  claim.refuse(0)
  expect([claim.isRefused(SILENCE_MS), claim.isRefused(SILENCE_MS + 1)]).toEqual([true, false])
  claim.refuse(0)
  claim.accept()
  expect(claim.isRefused(0)).toBe(false)
})
