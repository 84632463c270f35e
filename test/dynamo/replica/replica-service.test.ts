// Admission to a replica: a request built on other settings, another placement or an old actor is refused and changes
// nothing.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { lastActorOf, actorOf } from '../../../src/core/causality/actor.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { NOT_FINALIZED } from '../../../src/core/membership/cluster-view.ts'
import { epochBoundsIn } from '../../../src/core/membership/actor-epochs.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import { ReplicaService } from '../../../src/dynamo/replica/replica-service.ts'
import type { WriteResult } from '../../../src/dynamo/replica/replica.ts'
import { A, keyIn, memoryPrimaries, version, write } from './memory-primary.ts'

const keyState = write(version({ actor: A, counter: 1 }, 'value'))

async function written(asker: string, settingsVersion: number, place: (key: KeyName) => KeyName): Promise<WriteResult> {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'], { bucket: DEFAULT_BUCKET, version: settingsVersion })
  const { clusterView, replica, storage } = primary!
  const service = new ReplicaService({ clusterView: () => clusterView, replica, storage, serving: () => true })
  const configVersion = { membersDigest: clusterView.membersDigest, settingsVersion }
  const key = place(keyIn(clusterView, 1))
  const result = await service.write(asker, key, keyState, configVersion, { intent: 'client', durable: false })
  expect(storage.memtable.totalKeys).toBe(result.type === 'refused' ? 0 : 1)
  return result
}

async function asked(settingsVersion: number, place: (key: KeyName) => KeyName = (key) => key): Promise<string> {
  const result = await written('y', settingsVersion, place)
  return result.type === 'refused' ? result.reason : result.type
}

test('a write under the current settings is accepted', async () => expect(await asked(7)).toBe('written'))

test('a write is refused while the bucket is being finalized, even if both nodes are in that state', async () =>
  expect(await asked(NOT_FINALIZED)).toBe('stale-settings'))

// The key state may have arrived earlier through a write-back. Only the hint carries the dots that were merged away.
test('dots merged away in a hint count as received, even if its key state arrived earlier', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const { clusterView, replica, storage } = primary!
  const key = keyIn(clusterView, 1)
  const gone = DotSet.of({ actor: A, counter: 1 })
  const later = write(version({ actor: A, counter: 2 }, 'value'), gone)
  const options = { intent: 'handoff', conflict: 'siblings', durable: false, returnContext: false } as const
  await replica.write(key, later, options)
  expect(storage.clockOf(key.partition).toString()).toBe('{aaaa:2}')
  await replica.write(key, later, { ...options, mergedAway: gone })
  expect(storage.clockOf(key.partition).toString()).toBe('{aaaa:1-2}')
})

test('a key that does not belong to the partition is refused', async () =>
  expect(await asked(7, (key) => ({ ...key, partition: key.partition ^ 16 }))).toBe('not-home'))

test('a partition that does not exist is refused like any other', async () =>
  expect(await asked(7, (key) => ({ ...key, partition: 16 * 1000 + 3 }))).toBe('not-home'))

test.each([
  ['x', 'itself', true],
  ['y', 'another primary', false],
  ['w', 'a non-primary', true],
])('when asked by %s (%s), the replica returns its context: %s', async (asker, _, reported) => {
  const result = await written(asker, 7, (key) => key)
  expect(result.type === 'written' && result.context !== null).toBe(reported)
})

test.each([
  // The current epoch is 9. Columns: the write's epoch, and the outcome of a client write, a new repair write and a
  // known one.
  [9, 'written', 'written', 'written'],
  [8, 'written', 'written', 'written'],
  [7, 'too-late', 'written', 'written'],
  [6, 'too-late', 'too-late', 'written'],
  // A new disk accepts the write during its rebuild. Every other replica has retired the actor.
  [5, 'too-late', 'written', 'written'],
] as const)(
  'a write from epoch %i: client %s, repair %s, repair of a known dot %s',
  async (epoch, ofClient, repairOptions, known) => {
    const dot = { actor: actorOf(epoch, Buffer.alloc(8, 1)), counter: 1 }
    const outcome = async (intent: 'client' | 'repair', isKnown: boolean): Promise<string> => {
      const [primary] = await memoryPrimaries(['x', 'y', 'z'])
      const { replica, storage } = primary!
      const laterView = { ...primary!.clusterView, epochBounds: epochBoundsIn(9) }
      const service = new ReplicaService({ clusterView: () => laterView, replica, storage, serving: () => true })
      const key = keyIn(laterView, 1)
      if (isKnown) replica.sync.joinClock(key.partition, DotSet.of(dot))
      const configVersion = { membersDigest: laterView.membersDigest, settingsVersion: 0 }
      const options = { intent, durable: false }
      const result = await service.write('y', key, write(version(dot, 'late')), configVersion, options)
      if (intent === 'client') {
        const held = await service.hint(key, write(version(dot, 'late')), configVersion, 'y', options)
        expect(held.type === 'refused' ? held.reason : 'written').toBe(ofClient)
      }
      return result.type === 'refused' ? result.reason : result.type
    }
    expect(await outcome('client', false)).toBe(ofClient)
    expect(await outcome('repair', false)).toBe(repairOptions)
    expect(await outcome('repair', true)).toBe(known)
  },
)

test('dots of retired actors never count as missing, even before the replica learns of the retirement', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  const context = DotSet.retiredUpTo(lastActorOf(3))
  expect(primary!.replica.missing(key, context).isEmpty).toBe(true)
  context.add({ actor: A, counter: 1 })
  expect(primary!.replica.missing(key, context).equals(DotSet.of({ actor: A, counter: 1 }))).toBe(true)
})
