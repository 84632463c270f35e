import { expect, test } from 'vitest'
import type { ClusterView } from '../../../src/core/membership/cluster-view.ts'
import { partitionId } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { LossTable, partitionsOf, SETTLED_LOSSES_MAX } from '../../../src/dynamo/cluster/disks/loss-table.ts'

const PARTITION = partitionId(3, 1)

function open(catalog = new Map<string, string>(), identity = 'first'): LossTable {
  let nowMs = 1
  const storage = {
    catalogText: (name: string) => catalog.get(name),
    catalogNames: (prefix: string) => [...catalog.keys()].filter((name) => name.startsWith(prefix)),
    setCatalog(name: string, bytes: Uint8Array | null): number {
      if (bytes === null) catalog.delete(name)
      else catalog.set(name, Buffer.from(bytes).toString())
      return 0
    },
  }
  return new LossTable({ storage, self: 'a', identity, nowMs: () => nowMs++ })
}

test('a loss gains partitions until it is settled, also across restarts', () => {
  const catalog = new Map<string, string>()
  open(catalog).record('damage', 'b', 'id', [PARTITION])
  open(catalog).record('damage', 'b', 'id', [1])
  const losses = open(catalog).open
  expect(losses.map(partitionsOf)).toEqual([[1, PARTITION]])
  open(catalog).settle(losses)
  open(catalog).merge(losses)
  expect(open(catalog)).toMatchObject({ open: [], hasLostPartitions: false })
})

test('acceptances of different partitions of a loss add up', () => {
  const left = open()
  const right = open()
  for (const [partition, table] of [left, right].entries()) {
    table.record('damage', 'b', 'id', [partition])
    table.settle(table.open)
    table.record('damage', 'b', 'id', [0, 1])
    expect(table.open.map(partitionsOf)).toEqual([[1 - partition]])
  }
  left.merge(right.all)
  expect(left).toMatchObject({ open: [], hasLostPartitions: false })
})

test('damage with consent is reported, but marks no partition', () => {
  const table = open()
  table.noteDamage('accepted')
  expect(table).toMatchObject({ open: [{ member: 'a' }], hasLostPartitions: false, isDamaged: false })
})

test.for([
  ['unreadable', 'a', false],
  ['unreadable', 'b', true],
  ['final', 'a', true],
] as const)('after %s damage and a whole read, a partition on %s is lost: %s', ([kind, owner, isLost]) => {
  const catalog = new Map<string, string>()
  const before = open(catalog)
  before.noteDamage(kind)
  before.record('damage', 'a', 'first', [PARTITION])
  before.noteRebuilt()
  const after = open(catalog, 'second')
  after.noteReadWhole()
  after.settleReadWhole({ self: 'a', ring: Ring.ofInitialLayout([owner], 8) } as ClusterView)
  expect(after.isLost(PARTITION)).toBe(isLost)
})

test('only the newest settled losses are kept, and a forgotten one is no news', () => {
  const table = open()
  for (let id = 0; id <= SETTLED_LOSSES_MAX; id++) table.record('damage', 'b', String(id), [PARTITION])
  const losses = table.open
  table.settle(losses)
  const { revision } = table
  table.settle(losses)
  expect([table.all.length, table.all.at(-1)?.id, table.revision]).toEqual([SETTLED_LOSSES_MAX, '1', revision])
})
