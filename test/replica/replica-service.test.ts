// The door of a replica: what was built on another basis leaves no trace.

import { expect, test } from 'vitest'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import { lastActorOf, actorOf } from '../../src/core/causality/actor.ts'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { NOT_FINALIZED } from '../../src/core/membership/cluster-view.ts'
import { epochBoundsIn } from '../../src/core/membership/actor-epochs.ts'
import { ReplicaService } from '../../src/replica/replica-service.ts'
import type { KeyName, WriteResult } from '../../src/replica/replica.ts'
import { A, keyIn, memoryPrimaries, version, write } from './memory-primary.ts'

const keyState = write(version({ actor: A, counter: 1 }, 'value'))

async function written(asker: string, settingsVersion: number, place: (key: KeyName) => KeyName): Promise<WriteResult> {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'], { bucket: DEFAULT_BUCKET, version: settingsVersion })
  const { clusterView, replica, storage } = primary!
  const service = new ReplicaService({ clusterView: () => clusterView, replica, storage, serving: () => true })
  const basis = { membersDigest: clusterView.membersDigest, settingsVersion }
  const key = place(keyIn(clusterView, 1))
  const result = await service.write(asker, key, keyState, basis, { intent: 'client', durable: false })
  expect(storage.memtable.totalKeys).toBe(result.type === 'refused' ? 0 : 1)
  return result
}

async function asked(settingsVersion: number, place: (key: KeyName) => KeyName = (key) => key): Promise<string> {
  const result = await written('y', settingsVersion, place)
  return result.type === 'refused' ? result.reason : result.type
}

test('a write on the settings in force is taken', async () => expect(await asked(7)).toBe('written'))

test('while the settings are being settled, two nodes that both wait for the result agree on nothing', async () =>
  expect(await asked(NOT_FINALIZED)).toBe('stale-settings'))

// By a write-back, say: then only the hint brings what was replaced in it.
test('what was merged away in a hint counts as received, also where the rest of it came before', async () => {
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

test('a key that does not belong to the partition is not taken into it', async () =>
  expect(await asked(7, (key) => ({ ...key, partition: key.partition ^ 16 }))).toBe('not-home'))

test('a partition that does not exist is refused like any other', async () =>
  expect(await asked(7, (key) => ({ ...key, partition: 16 * 1000 + 3 }))).toBe('not-home'))

test.each([
  ['x', 'itself', true],
  ['y', 'another home', false],
  ['w', 'no home', true],
])('asked by %s, %s, it tells its context: %s', async (asker, _, reported) => {
  const result = await written(asker, 7, (key) => key)
  expect(result.type === 'written' && result.context !== null).toBe(reported)
})

test.each([
  // In era 9: what of eras before is news from a client, or from who heals, and what is known already.
  [9, 'written', 'written', 'written'],
  [8, 'written', 'written', 'written'],
  [7, 'too-late', 'written', 'written'],
  [6, 'too-late', 'too-late', 'written'],
  // A new disk takes it with the rest; any other has it closed.
  [5, 'too-late', 'written', 'written'],
] as const)(
  'a write of era %i: of a client %s, healing %s, known %s',
  async (epoch, ofClient, repairOptions, known) => {
    const dot = { actor: actorOf(epoch, Buffer.alloc(8, 1)), counter: 1 }
    const outcome = async (intent: 'client' | 'repair', isKnown: boolean): Promise<string> => {
      const [primary] = await memoryPrimaries(['x', 'y', 'z'])
      const { replica, storage } = primary!
      const directory = { ...primary!.clusterView, epochBounds: epochBoundsIn(9) }
      const service = new ReplicaService({ clusterView: () => directory, replica, storage, serving: () => true })
      const key = keyIn(directory, 1)
      if (isKnown) replica.joinClock(key.partition, DotSet.of(dot))
      const basis = { membersDigest: directory.membersDigest, settingsVersion: 0 }
      const options = { intent, durable: false }
      const result = await service.write('y', key, write(version(dot, 'late')), basis, options)
      if (intent === 'client') {
        const held = await service.hint(key, write(version(dot, 'late')), basis, 'y', options)
        expect(held.type === 'refused' ? held.reason : 'written').toBe(ofClient)
      }
      return result.type === 'refused' ? result.reason : result.type
    }
    expect(await outcome('client', false)).toBe(ofClient)
    expect(await outcome('repair', false)).toBe(repairOptions)
    expect(await outcome('repair', true)).toBe(known)
  },
)

test('a home that has not heard that lives are closed lacks nothing of them', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  const context = DotSet.retiredUpTo(lastActorOf(3))
  expect(primary!.replica.missing(key, context).isEmpty).toBe(true)
  context.add({ actor: A, counter: 1 })
  expect(primary!.replica.missing(key, context).equals(DotSet.of({ actor: A, counter: 1 }))).toBe(true)
})
