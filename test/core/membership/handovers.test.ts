// A copy counts as handed over only if it came from an intact source, and has got every write since.

import { expect, test } from 'vitest'
import type { Change } from '../../../src/core/membership/changes.ts'
import { type Handovers, isHandedOverIn, updatedHandovers } from '../../../src/core/membership/handovers.ts'
import type { Identity } from '../../../src/core/membership/identity.ts'
import { MemberTable } from '../../../src/core/membership/member-table.ts'
import { partitionId } from '../../../src/core/ring/partition.ts'

const PARTITIONS = 64
const CLUSTER = '00000000-0000-8000-8000-000000000001'

function identity(name: string, disk = 0): Identity {
  const storage = `00000000-0000-4000-8000-${String(name.charCodeAt(0) * 10 + disk).padStart(12, '0')}`
  return { name, storage, weight: 1, zone: '', peerAddress: '', clientAddress: '' }
}

type Step = (table: MemberTable) => MemberTable
const joins =
  (name: string): Step =>
  (table) =>
    table.invite('a', identity(name), { type: 'join', name, weight: 1, zone: '' })
const proposes =
  (change: Change): Step =>
  (table) =>
    table.moved(table.transitions.propose('a', change))
const removes = (name: string): Step => proposes({ type: 'remove', name, isForced: true })
const acknowledges =
  (name: string): Step =>
  (table) =>
    table.moved(table.transitions.acknowledge(name))
const losesDisk =
  (name: string): Step =>
  (table) =>
    table.announce(identity(name, 1)) as MemberTable

/** The number of partitions that `a` takes for handed over, if these steps follow the replacement of `b` by `x`. */
function handedOverAfter(...steps: readonly Step[]): number {
  const params = { clusterName: 'test', partitions: PARTITIONS, defaults: '{}' }
  let table = MemberTable.formed(CLUSTER, params, [identity('a'), identity('b')])
  let handovers: Handovers | null = null
  for (const step of [proposes({ type: 'leave', name: 'b', replacement: 'x' }), joins('x'), ...steps]) {
    table = step(table)
    handovers = updatedHandovers(handovers, table, { name: 'a', isRebuilding: false, isNew: false })
  }
  const partitions = Array.from({ length: PARTITIONS }, (_, index) => partitionId(index, 1))
  return partitions.filter(isHandedOverIn(handovers, table)).length
}

test.each<[string, number, readonly Step[]]>([
  ['has not acknowledged', 0, [removes('b')]],
  ['has acknowledged before the removal of its source', 32, [acknowledges('x'), removes('b')]],
  ['has acknowledged after it', 0, [removes('b'), acknowledges('x')]],
  ['has acknowledged before its source lost its disk', 32, [acknowledges('x'), losesDisk('b')]],
  ['has acknowledged while its source was rebuilding', 0, [losesDisk('b'), acknowledges('x')]],
  ['has lost its own disk since', 0, [acknowledges('x'), losesDisk('x')]],
  ['is being removed', 0, [acknowledges('x'), removes('x')]],
])('a new replica that %s has %i partitions', (_, count, steps) => {
  expect(handedOverAfter(...steps)).toBe(count)
})

test('a partition that was bound for another member meanwhile does not count', () => {
  const count = handedOverAfter(acknowledges('x'), joins('y'), removes('y'))
  expect(count).toBeGreaterThan(0)
  expect(count).toBeLessThan(32)
})
