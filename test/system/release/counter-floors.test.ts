// The code of release 0.5.0 reads, joins and continues a counter that has floors.

import { join } from 'node:path'
import { expect, test } from 'vitest'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { NONE_RETIRED } from '../../../src/core/causality/actor.ts'
import * as counters from '../../../src/core/data-types/counter.ts'
import { floorsIn } from '../../../src/core/data-types/floors.ts'
import * as tallies from '../../../src/core/data-types/tally.ts'

const { COUNTER, valueOf } = counters
const { add, compact, EMPTY_TALLY, settle } = tallies
const hex = (n: number): string => n.toString(16).padStart(16, '0')
const NOW_MS = 1_800_000_000_000

/** The increment with each number adds that number, and has it as its token. */
function adding(tally: tallies.Tally, actor: number, numbers: readonly number[]): tallies.Tally {
  return numbers.reduce((sum, number) => {
    const write = { client: hex(0xc1), number, floor: number }
    return add(sum, { actor: hex(actor), counter: number }, BigInt(number), hex(number), NOW_MS, false, write)
  }, tally)
}

test('release 0.5.0 sums and joins a counter with floors, and counts the retry of its latest increment once', async ({
  skip,
}) => {
  const { commit } = releaseOf('0.5.0')
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  const folder = join(release.root, 'src/core/data-types')
  const old = {
    ...((await import(join(folder, 'counter.ts'))) as typeof counters),
    ...((await import(join(folder, 'tally.ts'))) as typeof tallies),
  }
  const deleted = adding(EMPTY_TALLY, 1, [2])
  const before = adding(deleted, 1, [10, 100])
  const settled = settle(before, { ...before, floors: floorsIn(before.attempts) }, NOW_MS)
  const added = { ...adding(settled, 1, [1000]), forgottenUpToMs: NOW_MS - 5000 }
  expect(added.attempts).toHaveLength(2)
  const stored = COUNTER.encode({ added, deleted })
  const read = old.COUNTER.decode(stored)
  expect(old.valueOf(read)).toBe(1110n)

  // The retry is found, and notes take no place in the window of the next write.
  expect(old.attemptsWith(read.added, hex(1000), NOW_MS)).toHaveLength(1)
  expect(old.compact(read.added, NONE_RETIRED, NOW_MS, null).attempts).toHaveLength(2)

  // An older primary has taken the retry on another side of a partition.
  const retried = old.add(old.EMPTY_TALLY, { actor: hex(2), counter: 1 }, 1000n, hex(1000), NOW_MS, true)
  const siblings = [
    old.COUNTER.encode({ added: retried, deleted: old.EMPTY_TALLY }),
    COUNTER.encode({ added: before, deleted }),
    stored,
  ]
  const joinedByOld = siblings.map(old.COUNTER.decode).reduce(old.COUNTER.join)
  expect(old.valueOf(joinedByOld)).toBe(1110n)

  // After the next upgrade, what is left of the notes is ignored.
  const rewritten = COUNTER.decode(old.COUNTER.encode(joinedByOld))
  expect(floorsIn(rewritten.added.attempts).size).toBe(0)
  const joined = siblings.map(COUNTER.decode).reduce(COUNTER.join, rewritten)
  expect(valueOf({ ...joined, added: compact(joined.added, NONE_RETIRED, NOW_MS, null) })).toBe(1110n)
})
