// Anti-entropy syncs between primary replicas, including writes and failures in the middle of a sync.

import { expect, test, vi } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { ClusterView } from '../../../src/core/membership/cluster-view.ts'
import type { AttemptToken } from '../../../src/core/at-most-once/tokens.ts'
import { LEAVES } from '../../../src/core/merkle/merkle-tree.ts'
import { keyHash, leafOfHash } from '../../../src/core/ring/key-hash.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import type { SyncReply } from '../../../src/support/protocol/repair-messages.ts'
import { putOver } from '../../core/causality/model-replica.ts'
import { A, B, keyIn, PARTITIONS, version, write } from '../replica/memory-primary.ts'
import { syncingPrimaries } from './syncing-primaries.ts'
import { keyedToken } from '../../core/at-most-once/keyed-token.ts'

const NAMES = ['x', 'y', 'z']

/** Two keys of one partition in different leaves of its tree. */
function keysTogether(clusterView: ClusterView): [KeyName, KeyName] {
  const leafOf = ({ bucket, key }: KeyName): number => leafOfHash(keyHash(bucket, key), PARTITIONS, LEAVES)
  const first = keyIn(clusterView, 0)
  for (let i = 1; ; i++) {
    const other = keyIn(clusterView, i)
    if (other.partition === first.partition && leafOf(other) !== leafOf(first)) return [first, other]
  }
}

test('a bootstrapping replica does not keep an obsolete version that arrives during the tree walk', async () => {
  const [, y, z] = await syncingPrimaries(NAMES)
  const [key, other] = keysTogether(y!.clusterView)
  const d0 = { actor: A, counter: 1 }
  const e0 = { actor: A, counter: 2 }
  // At z, d0 and e0 were superseded long ago and their records stripped or purged. Only the clock still covers them.
  z!.replica.sync.joinClock(key.partition, DotSet.of(d0, e0))
  await z!.receive(key, write(version({ actor: B, counter: 1 }, 'new')))
  await y!.bootstrap.begin('epoch')
  z!.onRequest = async (request) => {
    if (request.type !== 'exchange') return
    // An old hint with e0 forces a tree walk. During the walk, another with d0 arrives in a different leaf.
    if (request.leaves === null) await y!.receive(other, write(version(e0, 'stray')))
    else await y!.receive(key, write(version(d0, 'old')))
  }
  for (const peer of ['x', 'z', 'x']) await y!.antiEntropy.round(peer)
  expect(y!.bootstrap.isActive).toBe(false)
  expect(await y!.texts(other)).toEqual([])
  expect(await y!.texts(key)).toEqual(['new'])
})

test('a replica keeps bootstrapping while its disk has no room to drop an obsolete sibling', async () => {
  const [x, y, z] = await syncingPrimaries(NAMES)
  const key = keyIn(y!.clusterView, 0)
  const purged = { actor: A, counter: 1 }
  for (const peer of [x!, z!]) peer.replica.sync.joinClock(key.partition, DotSet.of(purged))
  await y!.bootstrap.begin('epoch')
  await y!.receive(key, write(version(purged, 'old')))
  await y!.receive(key, write(version({ actor: B, counter: 1 }, 'new')))

  const full = vi.spyOn(y!.storage.space, 'fitsOnDisk').mockReturnValue(false)
  for (const peer of ['x', 'z']) await expect(y!.antiEntropy.round(peer)).rejects.toThrow('no disk space')
  expect(y!.replica.isBootstrapping(key.partition)).toBe(true)

  full.mockRestore()
  for (const peer of ['x', 'z']) await y!.antiEntropy.round(peer)
  expect(y!.bootstrap.isActive).toBe(false)
  expect(await y!.texts(key)).toEqual(['new'])
})

// A bootstrapping peer returns an empty page, which looks like the end of the sync.
test('a sync fails if the peer loses its storage between two pages', async () => {
  const [x, y] = await syncingPrimaries(NAMES)
  const keys = keysTogether(y!.clusterView)
  for (const [i, key] of keys.entries())
    await x!.receive(key, write(version({ actor: A, counter: i + 1 }, 'x'.repeat(70_000))))
  x!.onRequest = async (request) => {
    if (request.type === 'exchange' && request.cursor !== null) await x!.bootstrap.begin('a new storage')
  }
  await expect(y!.antiEntropy.round('x')).rejects.toThrow('has lost')
  for (const [i, key] of keys.entries()) {
    const isClaimed = y!.storage.clockOf(key.partition).has({ actor: A, counter: i + 1 })
    expect(isClaimed).toBe((await y!.texts(key)).length > 0)
  }
})

test('versions superseded by an attempt that a token tombstone rejected are removed by a sync', async () => {
  const [x, y] = await syncingPrimaries(NAMES)
  const key = keyIn(x!.clusterView, 1)
  const token = keyedToken('7777777777777777')
  const first = { actor: A, counter: 1 }
  for (const primary of [x!, y!]) {
    await primary.receive(key, write(version(first, 'first', token)))
    await primary.receive(key, putOver(version({ actor: A, counter: 2 }, 'successor'), version(first, 'first', token)))
  }
  await y!.receive(key, write(version({ actor: B, counter: 1 }, 'gone')))
  await x!.receive(key, write(version({ actor: B, counter: 2 }, 'again', token), DotSet.of({ actor: B, counter: 1 })))
  await y!.antiEntropy.round('x')
  expect(await y!.texts(key)).toEqual(['successor'])
})

test('if no primary is complete, each merges the records of all others before it completes', async () => {
  const [x, y, z] = await syncingPrimaries(NAMES)
  const key = keyIn(x!.clusterView, 1)
  for (const primary of [x!, y!, z!]) await primary.bootstrap.begin('epoch')
  await x!.receive(key, write(version({ actor: A, counter: 1 }, 'at x alone')))
  await y!.antiEntropy.round('x')
  await y!.antiEntropy.round('z')
  expect(y!.replica.isBootstrapping(key.partition) ? ['bootstrapping'] : await y!.texts(key)).not.toEqual([])
  await y!.antiEntropy.round('x')
  await y!.antiEntropy.round('z')
  expect(y!.replica.isBootstrapping(key.partition)).toBe(false)
  expect(await y!.texts(key)).toEqual(['at x alone'])
})

test('a bootstrapping replica that omits a partition does not make its dots stable', async () => {
  const [x, y, z] = await syncingPrimaries(NAMES)
  const key = keyIn(x!.clusterView, 1)
  for (const primary of [x!, z!]) await primary.receive(key, write(version({ actor: A, counter: 1 }, 'value')))
  await y!.bootstrap.begin('epoch')
  await x!.antiEntropy.round('z')
  await x!.antiEntropy.round('y')
  const own = await x!.replica.sync.durableClock(key.partition)
  await x!.reported.witness(async () => true)
  expect(x!.reported.stable(key.partition, x!.clusterView, own)).toBeNull()
  await y!.antiEntropy.round('x')
  await y!.antiEntropy.round('z')
  await x!.antiEntropy.round('y')
  await x!.reported.witness(async () => true)
  expect(x!.reported.stable(key.partition, x!.clusterView, own)?.isEmpty).toBe(false)
})

test('a sync is refused for a storage that the member table does not list, or a partition that is not shared', async () => {
  const [x, y] = await syncingPrimaries(NAMES)
  const key = keyIn(x!.clusterView, 1)
  await x!.receive(key, write(version({ actor: A, counter: 1 }, 'value')))
  const clock = Buffer.of(0)
  const request = {
    type: 'exchange',
    partition: key.partition,
    clock,
    bootstrapping: true,
    syncId: '',
    cursor: null,
    bytesMax: 1000,
    leaves: null,
    syncDigest: '',
  } as const
  const asked = (storage: string, partition: number): Promise<number> =>
    x!.syncService.sync({ name: 'y', storage }, { ...request, partition }).then(({ records }) => records.length)
  expect(await asked(y!.storageId, key.partition)).toBe(1)
  await expect(asked('the next storage of y', key.partition)).rejects.toThrow('another storage')
  await expect(asked(y!.storageId, 16 * 1000 + 3)).rejects.toMatchObject({ code: 'refused' })
})

test('records overwritten while a long page is read all arrive, and none is mistaken for superseded', async () => {
  const [x, y] = await syncingPrimaries(NAMES)
  const keys: KeyName[] = []
  for (let i = 0; keys.length < 1000; i++) {
    const key = keyIn(x!.clusterView, i)
    if (key.partition === keyIn(x!.clusterView, 0).partition) keys.push(key)
  }
  let counter = 0
  const last = new Map<KeyName, number>()
  const overwrite = async (key: KeyName): Promise<void> => {
    const before = last.get(key)
    const seen = before === undefined ? DotSet.empty() : DotSet.of({ actor: A, counter: before })
    last.set(key, ++counter)
    await x!.receive(key, write(version({ actor: A, counter }, `${key.key} ${counter}`), seen))
  }
  for (const key of keys) await overwrite(key)
  let isRunning = true
  let overwritten = 0
  const meddle = async (): Promise<void> => {
    while (isRunning) {
      for (const key of keys) await overwrite(key)
      overwritten++
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  const meddling = meddle()
  await y!.antiEntropy.round('x')
  isRunning = false
  await meddling
  // The test is only meaningful if the sync yielded to the writer.
  expect(overwritten).toBeGreaterThan(3)
  const behind = keys.filter((key) => !y!.storage.clockOf(key.partition).has({ actor: A, counter: last.get(key) ?? 0 }))
  for (const key of keys.filter((each) => !behind.includes(each)))
    expect(await y!.texts(key)).toEqual(await x!.texts(key))
  await y!.antiEntropy.round('x')
  for (const key of keys) expect(await y!.texts(key)).toEqual(await x!.texts(key))
})

test('a bootstrapping replica gets records with token tombstones once, and only the missing ones from the next peer', async () => {
  const [x, y, z] = await syncingPrimaries(NAMES)
  const token = (id: number): AttemptToken => ({
    id: `${id}`.padStart(16, '0'),
    kind: 'keyed' as const,
    fingerprint: '11111111',
    isProvisional: false,
    contextTimestamp: 0,
    replaces: false,
  })
  const keys = Array.from({ length: 100 }, (_, i) => keyIn(x!.clusterView, i)).filter(
    ({ partition }, _, [first]) => partition === first?.partition,
  )
  for (const [i, key] of keys.entries()) {
    const first = version({ actor: A, counter: 2 * i + 1 }, 'first', token(2 * i))
    const second = version({ actor: A, counter: 2 * i + 2 }, 'second', token(2 * i + 1))
    for (const primary of [x!, z!])
      for (const keyState of [write(first), putOver(second, first)]) await primary.receive(key, keyState)
  }
  const [late] = keys
  await z!.receive(late!, write(version({ actor: B, counter: 1 }, 'late')))
  await y!.bootstrap.begin('epoch')
  const sent = vi.spyOn(z!.syncService, 'sync')
  await y!.antiEntropy.round('x')
  await y!.antiEntropy.round('z')
  const replies = await Promise.all(sent.mock.results.map(({ value }) => value as Promise<SyncReply>))
  expect(y!.replica.isBootstrapping(late!.partition)).toBe(false)
  expect(replies.flatMap(({ records }) => records.map(({ key }) => key))).toEqual([late!.key])
})

test('a sync decodes only the records that the peer may lack, on every page', async () => {
  const [x, y] = await syncingPrimaries(NAMES, { partitions: 1 })
  const isLacking = (i: number): boolean => i % 400 === 0
  for (let i = 0; i < 2000; i++) {
    const keyState = write(version({ actor: A, counter: i + 1 }, isLacking(i) ? 'x'.repeat(40_000) : 'text'))
    for (const primary of isLacking(i) ? [x!] : [x!, y!]) await primary.receive(keyIn(x!.clusterView, i), keyState)
  }
  const { memtable } = x!.storage
  const scanMatching = memtable.scanMatching.bind(memtable)
  const decoded: string[] = []
  vi.spyOn(memtable, 'scanMatching').mockImplementation(function* (...args) {
    for (const entry of scanMatching(...args)) {
      if (entry) decoded.push(entry.key)
      yield entry
    }
  })
  expect((await y!.antiEntropy.round('x')).keysMerged).toBe(5)
  expect(decoded.sort()).toEqual(['k0', 'k1200', 'k1600', 'k400', 'k800'])
})
