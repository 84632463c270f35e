// A replica that takes over a partition has no Merkle tree for it yet. Building that tree must not block the event
// loop.
import { expect, it, vi } from 'vitest'
import { PartitionIndexes } from '../../../src/dynamo/replica/partition-index.ts'
import { A, keyIn, version, write } from '../replica/memory-primary.ts'
import { syncingPrimaries } from './syncing-primaries.ts'

it('builds the tree of a newly received partition in time slices', async () => {
  const [x, y] = await syncingPrimaries(['x', 'y', 'z'])
  let counter = 0
  for (let i = 0; i < 4000; i++) {
    const key = keyIn(x!.clusterView, i)
    await x!.receive(key, write(version({ actor: A, counter: ++counter }, `v${i}`)))
  }
  const longest: number[] = []
  const prepare = PartitionIndexes.prototype.prepare
  vi.spyOn(PartitionIndexes.prototype, 'prepare').mockImplementation(function (
    this: PartitionIndexes,
    partition,
    records,
  ) {
    const isBuilt = prepare.call(this, partition, 0)
    const held = y!.indexes === this ? y!.storage.memtable.count(partition) : 0
    if (!isBuilt && records === Infinity) longest.push(held)
    return prepare.call(this, partition, records)
  })
  await y!.bootstrap.begin('epoch')
  await y!.antiEntropy.round('x')
  expect(Math.max(0, ...longest)).toBeLessThanOrEqual(256)
})
