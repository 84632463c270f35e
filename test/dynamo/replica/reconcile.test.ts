// How a Merkle tree walk reconciles a record on which two complete primary replicas differ.

import { expect, test } from 'vitest'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { A, B, keyIn, memoryPrimaries, NOW_MS, version, write } from './memory-primary.ts'
import { keyedToken } from '../../core/at-most-once/keyed-token.ts'

const d0 = { actor: A, counter: 1 }
const d1 = { actor: B, counter: 1 }

test('a version that the clock covers and the peer still holds was lost locally, and is restored', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  primary!.replica.sync.joinClock(key.partition, DotSet.of(d0))
  const keyState = write(version(d0, 'value'))
  expect(primary!.replica.sync.reconcile(key, keyState, DotSet.of(d0), 'siblings', false)).toBe(true)
  expect(await primary!.texts(key)).toEqual(['value'])
})

test('a version is not restored from a peer with an older clock, because it may have been purged since', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  // While the peer's page was in transit, the tombstone d1 replaced d0, reached every primary and was purged.
  primary!.replica.sync.joinClock(key.partition, DotSet.of(d0, d1))
  const keyState = write(version(d0, 'deleted'))
  expect(primary!.replica.sync.reconcile(key, keyState, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(await primary!.texts(key)).toEqual([])
})

test('a stub from the peer removes the versions that it has seen', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  await primary!.receive(key, write(version(d0, 'superseded')))
  const stub = { versions: [], seen: DotSet.of(d0, d1), tokenTombstones: [] }
  primary!.replica.sync.reconcile(key, stub, DotSet.of(d0, d1), 'siblings', false)
  expect(await primary!.texts(key)).toEqual([])
})

test('a live version is never dropped because a complete peer has no record of it', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  await primary!.receive(key, write(version(d0, 'value')))
  const nothing = { versions: [], seen: DotSet.empty(), tokenTombstones: [] }
  expect(primary!.replica.sync.reconcile(key, nothing, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(await primary!.texts(key)).toEqual(['value'])
})

test('a replica that has purged a write learns its token tombstone from the peer', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  primary!.replica.sync.joinClock(key.partition, DotSet.of(d0))
  const mark = {
    id: '7777777777777777',
    kind: 'keyed' as const,
    fingerprint: '11111111',
    replaces: false,
    supersedesDuplicates: true,
  }
  const token = { ...mark, dot: d0, timestamp: hybridFromMs(NOW_MS) }
  const stub = { versions: [], seen: DotSet.of(d0), tokenTombstones: [token] }
  const forgotten = { ...token, id: '8888888888888888', timestamp: hybridFromMs(NOW_MS - 25 * 3600 * 1000) }
  const old = { ...stub, tokenTombstones: [forgotten] }
  expect(primary!.replica.sync.reconcile(key, old, DotSet.of(d0), 'siblings', false)).toBe(false)
  expect(primary!.replica.sync.reconcile(key, stub, DotSet.of(d0), 'siblings', false)).toBe(true)
  expect(primary!.replica.sync.reconcile(key, stub, DotSet.of(d0), 'siblings', false)).toBe(false)
  const { keyState } = await primary!.replica.localRead(key, false)
  expect(keyState?.tokenTombstones).toEqual([token])
})

test('an expired token tombstone is not accepted from a peer', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  const latest = write(version(d1, 'latest'), DotSet.of(d0))
  await primary!.receive(key, latest)
  const of = { kind: 'keyed' as const, fingerprint: '11111111', replaces: false, supersedesDuplicates: true, dot: d0 }
  const forgotten = { ...of, id: '7777777777777777', timestamp: hybridFromMs(NOW_MS - 25 * 3600 * 1000) }
  const kept = { ...of, id: '8888888888888888', timestamp: hybridFromMs(NOW_MS - 23 * 3600 * 1000) }
  const options = { intent: 'repair', conflict: 'siblings', durable: false, returnContext: true } as const
  const before = primary!.storage.lastLsn
  await primary!.replica.write(key, { ...latest, tokenTombstones: [forgotten] }, options)
  primary!.replica.sync.merge(key, { ...latest, tokenTombstones: [forgotten] }, undefined, 'siblings')
  expect(primary!.storage.lastLsn).toBe(before)
  await primary!.replica.write(key, { ...latest, tokenTombstones: [forgotten, kept] }, options)
  expect((await primary!.replica.localRead(key, false)).keyState?.tokenTombstones).toEqual([kept])
})

test('a replica refuses versions that it lost as old, but records no token tombstone or stub for them', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  // Both attempts arrived, and then the record was lost from memory. A read finds them on other replicas and writes
  // them back.
  primary!.replica.sync.joinClock(key.partition, DotSet.of(d0, d1))
  const token = keyedToken('7777777777777777')
  const versions = [d0, d1].map((dot) => ({ ...version(dot, 'value'), token }))
  const of = {
    id: '8888888888888888',
    kind: 'keyed' as const,
    fingerprint: '11111111',
    replaces: false,
    supersedesDuplicates: true,
  }
  const older = { ...of, dot: { actor: A, counter: 7 }, timestamp: hybridFromMs(NOW_MS) }
  const keyState = { versions, seen: DotSet.of(d0, d1, older.dot), tokenTombstones: [older] }
  const options = { intent: 'repair', conflict: 'siblings', durable: false, returnContext: true } as const
  expect(await primary!.replica.write(key, keyState, options)).toMatchObject({ stored: false, refused: [d0, d1] })
  expect(await primary!.replica.localRead(key, false)).toMatchObject({ keyState: null, bootstrapping: false })
  expect(primary!.replica.sync.merge(key, keyState, keyState.seen, 'siblings').changed).toBe(false)
  // The Merkle tree walk can then tell the loss from a delete.
  expect(primary!.replica.sync.reconcile(key, keyState, keyState.seen, 'siblings', false)).toBe(true)
  expect(await primary!.texts(key)).toEqual(['value', 'value'])
})

// In `lww`, a late write survives on a replica that has purged a greater one, while replicas that had both dropped it.
test('a version that the local stub has not seen is restored too', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  primary!.replica.sync.joinClock(key.partition, DotSet.of(d0, d1))
  const of = {
    id: '7777777777777777',
    kind: 'keyed' as const,
    fingerprint: '11111111',
    replaces: false,
    supersedesDuplicates: false,
  }
  const stub = {
    versions: [],
    seen: DotSet.of(d1),
    tokenTombstones: [{ ...of, dot: d1, timestamp: hybridFromMs(NOW_MS) }],
  }
  expect(primary!.replica.sync.reconcile(key, stub, DotSet.of(d0, d1), 'lww', false)).toBe(true)
  const late = write(version(d0, 'late'))
  expect(primary!.replica.sync.reconcile(key, late, DotSet.of(d0, d1), 'lww', false)).toBe(true)
  expect(primary!.replica.sync.reconcile(key, late, DotSet.of(d0, d1), 'lww', false)).toBe(false)
  expect(await primary!.texts(key)).toEqual(['late'])
})

test('in lww, two replicas that each dropped the version of the other converge on the greater one', async () => {
  const primaries = (await memoryPrimaries(['x', 'y', 'z'])).slice(0, 2)
  const key = keyIn(primaries[0]!.clusterView, 1)
  const keyStates = [
    write(version(d0, 'less')),
    write({ ...version(d1, 'greater'), timestamp: hybridFromMs(NOW_MS + 1) }),
  ]
  for (const [i, primary] of primaries.entries()) {
    primary.replica.sync.merge(key, keyStates[i]!, undefined, 'lww')
    primary.replica.sync.joinClock(key.partition, DotSet.of(d0, d1))
  }
  for (const [i, primary] of primaries.entries())
    primary.replica.sync.reconcile(key, keyStates[1 - i]!, DotSet.of(d0, d1), 'lww', false)
  for (const primary of primaries) expect(await primary.texts(key)).toEqual(['greater'])
})
