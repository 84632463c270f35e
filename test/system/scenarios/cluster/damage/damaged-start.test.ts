// A sole member starts on damaged files only with consent, and no start removes a file that it did not write.

import { expect, test } from 'vitest'
import { HEADER_BYTES } from '../../../../../src/dynamo/storage/format/file-header.ts'
import { runLoneNode } from '../../../../../scripts/simulator/damage/lone-node.ts'
import { DamagedCluster } from './damaged-cluster.ts'
import { configure } from '../scenario.ts'

async function loneNode(settings: Parameters<typeof DamagedCluster.begin>[1] = {}): Promise<DamagedCluster> {
  const cluster = await DamagedCluster.begin(1, { conflict: 'lww', ...settings })
  for (const key of 'abc') {
    await cluster.put(key, `note ${key}`)
    await cluster.pass(1500)
  }
  return cluster
}

/** Returns the id of the damage. */
async function expectRefusal(cluster: DamagedCluster, cause: RegExp): Promise<string> {
  const { first } = cluster
  const before = first.disk.image()
  await cluster.restart(first)
  expect(first.fatal).toMatch(cause)
  expect(first.disk.image()).toEqual(before)
  return /--accept-loss (\w+)/.exec(first.fatal!)![1]!
}

test('a read error changes nothing, and all keys are there once it has passed', async () => {
  const cluster = await loneNode({ values: 'disk' })
  const { first } = cluster
  await cluster.stop(first)
  first.disk.restore(new Map(first.disk.image()).set('checkpoint-00000009.tmp', Buffer.alloc(9)))
  first.disk.failReadsOf(() => true)
  await expectRefusal(cluster, /log-\d+: unreadable: .*EIO/)
  first.disk.failReadsOf(() => false)
  await cluster.restart(first)
  for (const key of 'abc') expect(await cluster.get(key)).toBe(`note ${key}`)
})

test('consent keeps the intact records, and accepts no later damage', async () => {
  const cluster = await loneNode()
  const { first } = cluster
  await cluster.corrupt('note b')
  configure(first, { acceptLoss: ['unknown'], join: ['gone:7481'], expect: null })
  const id = await expectRefusal(cluster, /log-\d+: batches/)
  configure(first, { acceptLoss: ['unknown', id] })
  await cluster.restart(first)
  expect(first.node?.components?.storage.recovery.isLossAccepted).toBe(true)
  expect([await cluster.get('a'), await cluster.get('b'), await cluster.get('c')]).toEqual([
    'note a',
    'not-found',
    'note c',
  ])
  expect(first.disk.names()).toContainEqual(expect.stringMatching(/^quarantine-log-/))
  await cluster.put('b', 'note b')
  await cluster.corrupt('note b')
  expect(await expectRefusal(cluster, /log-\d+: batches/)).not.toBe(id)
})

test.each([/^manifest/, /^log-0+1$/, /^log-/, /^(log|manifest|checkpoint)/])(
  'the loss of %s is detected, and consent removes no values',
  async (lost) => {
    const cluster = await loneNode({ values: 'disk' })
    const { first } = cluster
    await cluster.stop(first)
    const values = first.disk.image().get('values-00000001')
    expect(values).toBeDefined()
    for (const name of first.disk.names()) if (lost.test(name)) first.disk.lose(name)
    configure(first, { acceptLoss: [await expectRefusal(cluster, /is missing/)] })
    await cluster.restart(first)
    await cluster.restart(first)
    expect(first.serving).toBe(true)
    const image = first.disk.image()
    expect(image.get('values-00000001') ?? image.get('quarantine-values-00000001')).toEqual(values)
  },
)

test('a cache needs no consent, unless the node has other keys too', async () => {
  const cluster = await loneNode({ eviction: true, durability: 'memory' })
  await cluster.corrupt('note b')
  await cluster.restart(cluster.first)
  expect(await cluster.get('b')).toBe('not-found')
  await cluster.put('k', 'lasting', 'other')
  await cluster.put('b', 'note b')
  await cluster.corrupt('note b')
  await expectRefusal(cluster, /log-\d+/)
})

test('if the damage hides the members, a node has peers only with --join', async () => {
  const cluster = await DamagedCluster.begin(3, {})
  const { first } = cluster
  await cluster.put('a', 'note a')
  await cluster.stop(first)
  for (const name of first.disk.names()) if (name !== 'manifest') first.disk.lose(name)
  first.disk.restore(new Map([['manifest', first.disk.image().get('manifest')!.subarray(0, HEADER_BYTES)]]))
  configure(first, { join: [], expect: 1 })
  await expectRefusal(cluster, /start with --join/)
  configure(first, { join: ['node-1:7481'], expect: null })
  await cluster.restart(first)
  expect(first.node?.components?.storage.memtable.totalKeys).toBe(1)
})

test('a start removes its own temporary files, and no others', async () => {
  const cluster = await loneNode()
  const { first } = cluster
  await cluster.stop(first)
  const own = ['manifest.tmp', 'checkpoint-00000009.tmp', 'set-aside-b-0123abcd.jsonl.tmp']
  const foreign = ['notes.tmp', 'log-1.tmp', 'damage-in-roof', 'values-1', 'set-aside-mine.tmp']
  const added = [...own, ...foreign]
  first.disk.restore(new Map([...first.disk.image(), ...added.map((name) => [name, Buffer.from(name)] as const)]))
  await cluster.restart(first)
  expect(added.filter((name) => first.disk.names().includes(name))).toEqual(foreign)
})

test('a foreign file with the name of a segment is not taken for a torn one', async () => {
  const cluster = await loneNode()
  await cluster.stop(cluster.first)
  cluster.first.disk.restore(new Map(cluster.first.disk.image()).set('log-20260101', Buffer.from('a diary')))
  await expectRefusal(cluster, /log-20260101/)
})

test.each([1, 2, 3, 4, 5, 6])('random damage is never silent: seed %i', async (seed) => {
  const { violations, refusals } = await runLoneNode(seed)
  expect(violations).toEqual([])
  expect(refusals).toBeGreaterThan(0)
})
