// Damage never changes a bucket's mode. The manifest has a second copy of the bucket table, and without either copy a
// bucket waits for its settings.

import { expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import { HEADER_BYTES, MANIFEST } from '../../../../../src/dynamo/storage/format/file-header.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, configure, nodeOf } from '../scenario.ts'
import { DamagedCluster } from './damaged-cluster.ts'

const FIRST_COPY = /^(log|checkpoint)-/
const BOTH_COPIES = /^(log-|checkpoint-|manifest)/

async function filled(nodes: number, settings: Partial<BucketSettings>): Promise<DamagedCluster> {
  const cluster = await DamagedCluster.begin(nodes, settings)
  await cluster.put('a', 'note a')
  await cluster.put('b', 'note b', 'plain')
  await cluster.pass(500)
  return cluster
}

/** Cuts the power, and corrupts each bucket table in these files that has this text. */
function corruptTables(cluster: DamagedCluster, host: Host, files: RegExp, text = '"conflict"'): void {
  cluster.crash(host, 'reset', true)
  const image = new Map(host.disk.image())
  for (const [name, bytes] of image) {
    const corrupted = Buffer.from(bytes).toString('latin1').replaceAll(text, text.toUpperCase())
    if (files.test(name)) image.set(name, Buffer.from(corrupted, 'latin1'))
  }
  host.disk.restore(image)
}

async function acceptLoss(cluster: DamagedCluster): Promise<void> {
  const { first } = cluster
  await cluster.restart(first)
  configure(first, { acceptLoss: [/--accept-loss (\w+)/.exec(first.fatal!)![1]!] })
  await cluster.restart(first)
}

async function supply(cluster: DamagedCluster, settings: Partial<BucketSettings>, bucket = BUCKET): Promise<string> {
  return (await cluster.time.runToCompletion(nodeOf(cluster.first).putBucket(bucket, settings))).type
}

test('a sole member keeps its buckets and its cluster without the log that had them', async () => {
  const cluster = await DamagedCluster.begin(1, { conflict: 'atomic', n: 1 })
  const { first } = cluster
  const facts = () => [nodeOf(first).status.cluster().id, nodeOf(first).listBuckets(), nodeOf(first).unknownModes()]
  await supply(cluster, { ttlSeconds: 3600 })
  const before = facts()
  cluster.crash(first, 'reset', true)
  for (const name of first.disk.names()) if (FIRST_COPY.test(name)) first.disk.lose(name)
  await acceptLoss(cluster)
  expect(facts()).toEqual(before)
  await cluster.restart(first)
  expect(facts()).toEqual(before)
})

test('damage to the second copy alone costs nothing, and a start repairs it', async () => {
  const cluster = await filled(1, { conflict: 'atomic' })
  corruptTables(cluster, cluster.first, /^manifest/)
  await cluster.restart(cluster.first)
  expect(await cluster.get('a')).toBe('note a')
  corruptTables(cluster, cluster.first, FIRST_COPY)
  await acceptLoss(cluster)
  expect([await cluster.get('a'), nodeOf(cluster.first).unknownModes()]).toEqual(['note a', []])
})

test.each([
  ['is current', 'note a'],
  ['is an earlier one', 'not-serving'],
  ['has no copy', 'not-serving'],
])('a bucket that was created again never gets its former mode, if the manifest %s', async (state, read) => {
  const cluster = await filled(1, { conflict: 'lww' })
  const { first } = cluster
  const earlier = first.disk.image().get(MANIFEST)!
  await cluster.restart(first)
  await cluster.time.runToCompletion(nodeOf(first).deleteBucket(BUCKET))
  await supply(cluster, { conflict: 'atomic' })
  await cluster.put('a', 'note a')
  corruptTables(cluster, first, /^log-0+2$/)
  const image = new Map(first.disk.image())
  if (state === 'is an earlier one') image.set(MANIFEST, earlier)
  if (state === 'has no copy') image.set(MANIFEST, image.get(MANIFEST)!.subarray(0, HEADER_BYTES))
  first.disk.restore(image)
  await acceptLoss(cluster)
  expect(await cluster.get('a')).toBe(read)
  expect(await supply(cluster, { conflict: 'atomic' })).toBe('ok')
  expect(await cluster.get('a')).toBe('note a')
})

test('without either copy, a bucket waits for settings that fit its keys', async () => {
  const cluster = await filled(1, { conflict: 'atomic', n: 1 })
  const { first, time } = cluster
  corruptTables(cluster, first, BOTH_COPIES)
  await acceptLoss(cluster)
  await time.runToCompletion(nodeOf(first).acceptLoss())
  await cluster.restart(first)
  const node = nodeOf(first)
  expect(node.unknownModes()).toEqual([BUCKET, 'plain'].sort())
  const reported = async (visible: string): Promise<string> =>
    JSON.stringify(await time.runToCompletion(node.status.pollCluster((bucket) => bucket === visible)))
  expect(await reported('plain')).toMatch(/"bucket-settings-lost".*not served: \\"plain\\", and 1 more/)
  expect(await reported('other')).toContain('some buckets are not served')
  for (const visible of ['plain', 'other']) expect(await reported(visible)).not.toContain(BUCKET)
  expect([await cluster.get('a'), await cluster.delete('a')]).toEqual(['not-serving', 'not-serving'])
  expect(await time.runToCompletion(node.clearBucket(BUCKET))).toMatchObject({ type: 'not-serving' })
  expect(await time.runToCompletion(node.prepareFirstWrite('plain', 'lww', 4000))).toMatchObject({
    type: 'not-serving',
  })
  for (const wrong of [{ w: 1 }, { conflict: 'lww' }, { conflict: 'set' }, { conflict: 'atomic', n: 3 }] as const)
    expect(await supply(cluster, wrong)).toBe('contradictory')
  expect(await supply(cluster, { conflict: 'atomic' }, 'plain')).toBe('contradictory')
  await cluster.put('c', 'note c', 'new')

  expect(await supply(cluster, { conflict: 'atomic' })).toBe('ok')
  await time.runToCompletion(node.deleteBucket('plain'))
  await cluster.restart(first)
  expect([await cluster.get('a'), nodeOf(first).unknownModes()]).toEqual(['note a', []])
})

test('a member without either copy waits for an intact peer', async () => {
  const cluster = await filled(3, { conflict: 'atomic' })
  const { first, hosts } = cluster
  for (const host of hosts) await cluster.stop(host)
  corruptTables(cluster, first, BOTH_COPIES)
  await cluster.tryRestart(first)
  expect(nodeOf(first).unknownModes()).toHaveLength(2)
  await cluster.restart(...hosts.slice(1))
  expect([await cluster.get('a'), nodeOf(first).unknownModes()]).toEqual(['note a', []])
})

test('members that have all lost both copies do not confirm the defaults to each other', async () => {
  const cluster = await filled(2, { conflict: 'atomic' })
  const { hosts } = cluster
  for (const host of hosts) corruptTables(cluster, host, BOTH_COPIES)
  await cluster.restart(...hosts)
  await cluster.pass(10_000)
  expect(await cluster.get('a')).toBe('not-serving')
  expect(await supply(cluster, { conflict: 'atomic' })).toBe('ok')
  expect(await cluster.get('a')).toBe('note a')
  expect(hosts.map((host) => nodeOf(host).unknownModes())).toEqual([['plain'], ['plain']])
})

test.each([
  ['one copy', FIRST_COPY, 'note a'],
  ['both copies', BOTH_COPIES, 'not-serving'],
])('a power cut in the start after the loss of %s changes no mode', async (_, files, read) => {
  for (let cutAt = 1, wasCut = true; wasCut; cutAt++) {
    const cluster = await filled(1, { conflict: 'atomic' })
    const { first } = cluster
    corruptTables(cluster, first, files)
    let syncs = 0
    first.disk.afterOperation = (what) => {
      if (what.startsWith('sync-directory') && ++syncs === cutAt) cluster.crash(first, 'reset', true)
    }
    await acceptLoss(cluster)
    wasCut = syncs >= cutAt
    first.disk.afterOperation = null
    await cluster.restart(first)
    if (!first.serving) await acceptLoss(cluster)
    expect(await cluster.get('a'), `sync ${cutAt}`).toBe(read)
  }
})

test('a disk without space for a new manifest deletes a bucket, and keeps no outdated copy', async () => {
  const cluster = await filled(1, { conflict: 'atomic' })
  const { disk } = cluster.first
  // The space runs out just as the manifest is written.
  disk.afterOperation = () => {
    const capacityBytes = disk.names().includes(`${MANIFEST}.tmp`) ? disk.usedBytes : Infinity
    disk.faults = { ...disk.faults, capacityBytes }
  }
  expect(await cluster.time.runToCompletion(nodeOf(cluster.first).deleteBucket(BUCKET))).toEqual({ type: 'deleted' })
  expect(disk.syncedImage().get(MANIFEST)).toHaveLength(HEADER_BYTES)
})
