// A hint leaves its stand-in only when the home knows what it held.

import { expect, test } from 'vitest'
import { HintsKept } from '../../../src/simulator/checkers/hints.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { Scene, type SceneOptions, type Reported } from './scene.ts'

interface Held {
  readonly scene: Scene
  readonly checker: HintsKept
  readonly fallback: Host
  readonly primary: Host
  readonly reported: Reported
}

async function held(options: SceneOptions = {}): Promise<Held> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const reported = scene.write('a')
  const [primary] = scene.primaries as [Host]
  const fallback = scene.world.cluster.hosts.find((host) => !scene.primaries.includes(host)) as Host
  hold(scene, reported, fallback, primary)
  const checker = new HintsKept(scene.world)
  checker.tick(true)
  return { scene, checker, fallback, primary, reported }
}

function hold(scene: Scene, { version, seen }: Reported, fallback: Host, primary: Host): void {
  const keyState = { versions: [version], seen, tokenTombstones: [] }
  scene.components(fallback.name).storage.hints.add(primary.name, scene.key, 'siblings', keyState)
}

function release(scene: Scene, fallback: Host): void {
  scene.components(fallback.name).storage.hints.restoreRemoval((scene.primaries[0] as Host).name, scene.key)
}

test('it was delivered before it left', async () => {
  const { scene, checker, fallback, primary, reported } = await held()
  await scene.store(reported, [primary])
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('G1: it left, and its home has never heard of it', async () => {
  const { scene, checker, fallback } = await held()
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual(['G1'])
})

test('the home may know it by one that superseded it, and be down by now', async () => {
  const { scene, checker, fallback, primary, reported } = await held()
  await scene.store(scene.write('b', { on: [reported] }), [primary])
  primary.departed.push({ storage: scene.components(primary.name).storage, at: 5, dataLosses: 0 })
  primary.node = null
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test.each([
  { isReported: true, found: [] },
  { isReported: false, found: ['G5'] },
])('overwritten while it waited; its home is told so: $isTold', async ({ isReported, found }) => {
  const { scene, checker, fallback, primary, reported } = await held()
  const later = scene.write('b', { on: [reported] })
  hold(scene, later, fallback, primary)
  checker.tick(true)
  await scene.store(later, [primary])
  if (isReported) scene.components(primary.name).storage.joinClock(scene.key.partition, reported.seen)
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual(found)
})

test('another write joins it, and both are still there', async () => {
  const { scene, checker, fallback, primary } = await held()
  hold(scene, scene.write('b'), fallback, primary)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('G1: another write took its place', async () => {
  const { scene, checker, fallback, primary } = await held()
  release(scene, fallback)
  hold(scene, scene.write('b'), fallback, primary)
  checker.tick(true)
  expect(scene.guarantees).toEqual(['G1'])
})

test('whom it was for is no home any more: it has gone on to those that are', async () => {
  const { scene, checker, fallback, reported } = await held()
  const other = scene.world.cluster.hosts.find((host) => host !== fallback && !scene.primaries.includes(host)) as Host
  hold(scene, reported, fallback, other)
  checker.tick(true)
  scene.components(fallback.name).storage.hints.restoreRemoval(other.name, scene.key)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('while something destroyed is not repaired nothing is expected, and what held before is forgotten', async () => {
  const { scene, checker, fallback } = await held()
  checker.tick(false)
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('a crash takes what was not synced, and only that', async () => {
  for (const isSynced of [true, false]) {
    const { scene, checker, fallback } = await held()
    const { storage } = scene.components(fallback.name)
    fallback.departed.push({
      storage: { syncedLsn: isSynced ? storage.lastLsn : 0 } as typeof storage,
      at: 5,
      dataLosses: 0,
    })
    fallback.starts++
    release(scene, fallback)
    checker.tick(true)
    expect(scene.guarantees).toEqual(isSynced ? ['G1'] : [])
  }
})
