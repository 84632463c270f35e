// Tests the purge checker (G4): a replica must not purge a tombstone or an expired version that another primary replica
// has not received.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { noteExpiryTombstones } from '../../../src/simulator/checkers/causality/expiry.ts'
import { PurgeChecker } from '../../../src/simulator/checkers/replication/purge.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { writeOf } from './outcomes.ts'
import { forget, Scene, type StagedWrite, type WriteSpec } from './scene.ts'

/** Stores a value on all three replicas, and the purgeable version that supersedes it on the first `at` of them. */
async function reported(
  how: WriteSpec,
  at: number,
): Promise<{ scene: Scene; checker: PurgeChecker; purgeable: StagedWrite }> {
  const scene = await Scene.open()
  const value = scene.write('a')
  await scene.store(value, scene.primaries)
  const purgeable = scene.write('d', { on: [value], ...how })
  await scene.store(purgeable, scene.primaries.slice(0, at))
  const checker = new PurgeChecker(scene.world)
  checker.note(writeOf(scene, purgeable, { deleted: how.kind === 'delete' }))
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
  return { scene, checker, purgeable }
}

for (const how of [{ kind: 'delete' }, { ttlMs: 10 }] as const) {
  const what = 'kind' in how ? 'a tombstone' : 'an expired version'
  test(`G4: ${what} is purged while one replica lacks it`, async () => {
    const { scene, checker } = await reported(how, 2)
    forget(scene, scene.primaries[0] as Host)
    checker.tick(true)
    expect(scene.guarantees).toEqual(['G4'])
  })

  test(`${what} that all replicas have may be purged`, async () => {
    const { scene, checker } = await reported(how, 3)
    forget(scene, scene.primaries[0] as Host)
    checker.tick(true)
    expect(scene.guarantees).toEqual([])
  })
}

test('an attempt of an idempotent write may disappear, because a token tombstone can discard it', async () => {
  const { scene, checker } = await reported({ ttlMs: 10, hasToken: true }, 2)
  forget(scene, scene.primaries[0] as Host)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('a tombstone that was superseded does not count as purged', async () => {
  const { scene, checker, purgeable } = await reported({ kind: 'delete' }, 2)
  await scene.store(scene.write('b', { on: [purgeable] }), scene.primaries.slice(0, 1))
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('nothing is checked while lost data is awaiting repair', async () => {
  const { scene, checker } = await reported({ kind: 'delete' }, 2)
  forget(scene, scene.primaries[0] as Host)
  checker.tick(false)
  expect(scene.guarantees).toEqual([])
})

test('G4: in lww, only the attempts that the replica has received can explain a missing tombstone', async () => {
  const scene = await Scene.open({ bucket: { conflict: 'lww', durability: 'memory' } })
  const [first] = scene.primaries as [Host]
  const early = scene.write('a', { hasToken: true, timestamp: 1 })
  scene.write('a', { again: early, timestamp: 9, fate: 'unknown' })
  const tombstone = scene.write('d', { kind: 'delete', timestamp: 5 })
  for (const staged of [early, tombstone]) await scene.store(staged, [first])
  const checker = new PurgeChecker(scene.world)
  checker.note(writeOf(scene, tombstone, { deleted: true }))
  forget(scene, first)
  checker.tick(true)
  expect(scene.guarantees).toEqual(['G4'])
})

test.for([
  ['this version', true, []],
  ['another version', false, ['G4']],
] as const)('a version with a TTL is missing beside the expiry tombstone of %s', async ([, isOwn, violated]) => {
  const { scene, checker, purgeable } = await reported({ ttlMs: 10 }, 2)
  const [first] = scene.primaries as [Host]
  const dot = { actor: purgeable.version.dot.actor, counter: 99 }
  const version = { ...purgeable.version, dot, expiresAtMs: null, content: null }
  const seen = DotSet.of(dot, ...(isOwn ? [purgeable.version.dot] : []))
  noteExpiryTombstones(scene.key, { versions: [version], seen, tokenTombstones: [] })
  await scene.store({ ...purgeable, version, seen }, [first])
  forget(scene, first)
  checker.tick(true)
  expect(scene.guarantees).toEqual(violated)
})
