// An epoch ends when all members have acknowledged it for the same membership, and the result spreads by merging.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { MemberTable } from '../../../src/core/membership/member-table.ts'

const NAMES = ['a', 'b', 'c']
const identityOf = (name: string, storage = 1): Parameters<MemberTable['announce']>[0] => ({
  name,
  storage: `00000000-0000-4000-8000-${String(storage).padStart(12, '0')}`,
  peerAddress: '',
  clientAddress: '',
  weight: 1,
  zone: '',
})
const formed = MemberTable.formed(
  '00000000-0000-8000-8000-000000000001',
  { clusterName: 'c', partitions: 8, defaults: '{}' },
  NAMES.map((name, i) => identityOf(name, i + 1)),
)

function merged(a: MemberTable, b: MemberTable): MemberTable {
  const table = a.merge(b)
  if (table === 'foreign-cluster') throw new Error('expected tables of the same cluster')
  return table
}

const epochOf = ({ epochs }: MemberTable): number => epochs.current

test('an epoch ends on whichever node receives the last acknowledgement', () => {
  const [a, b, c] = NAMES.map((name) => formed.endEpoch(name)) as [MemberTable, MemberTable, MemberTable]
  expect([a, merged(a, b)].map(epochOf)).toEqual([1, 1])
  expect([merged(merged(a, b), c), merged(c, merged(b, a))].map(epochOf)).toEqual([2, 2])
  expect(merged(merged(a, b), c).epochs.isEnding).toBe(false)
})

test('an acknowledgement is valid only for the storage identities that it was given for', () => {
  const replaced = formed.endEpoch('a').announce(identityOf('b', 9))
  if (replaced === 'unknown-member') throw new Error('b is a member')
  const others = replaced.endEpoch('b').endEpoch('c')
  expect(epochOf(others)).toBe(1)
  expect(epochOf(others.endEpoch('a'))).toBe(2)
})

test("no epoch ends during a membership change, or without the new member's acknowledgement", () => {
  const { transitions } = formed
  const joining = formed.invite('a', identityOf('d', 4), {
    type: 'join',
    name: 'd',
    weight: 1,
    zone: '',
  })
  expect(transitions.step).toBe('committed')
  expect(epochOf([...NAMES, 'd'].reduce((table, name) => table.endEpoch(name), joining))).toBe(1)
  let committed = joining
  for (let round = 0; round < 2; round++)
    for (const name of [...NAMES, 'd']) committed = committed.moved(committed.transitions.acknowledge(name))
  expect(committed.transitions.step).toBe('committed')
  const without = NAMES.reduce((table, name) => table.endEpoch(name), committed)
  expect([without, without.endEpoch('d')].map(epochOf)).toEqual([1, 2])
})

test('tables converge in any gossip order, and members stay within one epoch of each other', async () => {
  const talk = fc.tuple(fc.nat(2), fc.nat(2), fc.boolean())
  await fc.assert(
    fc.property(fc.array(talk, { maxLength: 60 }), (talks) => {
      const tables = NAMES.map(() => formed)
      for (const [at, from, speaks] of talks) {
        const heard = merged(tables[at]!, tables[from]!)
        tables[at] = speaks ? heard.endEpoch(NAMES[at]!) : heard
        const epochs = tables.map(epochOf)
        expect(Math.max(...epochs) - Math.min(...epochs)).toBeLessThanOrEqual(1)
        expect(MemberTable.decode(tables[at].encode()).encode()).toEqual(tables[at].encode())
      }
      const all = tables.reduce(merged)
      for (const table of tables) expect(merged(table, all).revision).toBe(all.revision)
    }),
  )
})
