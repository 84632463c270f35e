// Tests the hint checker: a fallback drops a hint only after the target replica has received its writes.

import { expect, test } from 'vitest'
import { HintsKept } from '../../../src/simulator/checkers/replication/hints.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { Scene, type SceneOptions, type StagedWrite } from './scene.ts'

interface Held {
  readonly scene: Scene
  readonly checker: HintsKept
  readonly fallback: Host
  readonly primary: Host
  readonly staged: StagedWrite
}

async function held(options: SceneOptions = {}): Promise<Held> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const staged = scene.write('a')
  const [primary] = scene.primaries as [Host]
  const fallback = scene.world.cluster.hosts.find((host) => !scene.primaries.includes(host)) as Host
  hold(scene, staged, fallback, primary)
  const checker = new HintsKept(scene.world)
  checker.tick(true)
  return { scene, checker, fallback, primary, staged }
}

function hold(scene: Scene, { version, seen }: StagedWrite, fallback: Host, primary: Host): void {
  const keyState = { versions: [version], seen, tokenTombstones: [] }
  scene.components(fallback.name).storage.hints.add(primary.name, scene.key, 'siblings', keyState)
}

function release(scene: Scene, fallback: Host): void {
  scene.components(fallback.name).storage.hints.restoreRemoval((scene.primaries[0] as Host).name, scene.key)
}

test('a hint may be dropped after delivery', async () => {
  const { scene, checker, fallback, primary, staged } = await held()
  await scene.store(staged, [primary])
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('G1: a hint is dropped without being delivered', async () => {
  const { scene, checker, fallback } = await held()
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual(['G1'])
})

test('a hint may be dropped if its target has a successor, even if the target is down now', async () => {
  const { scene, checker, fallback, primary, staged } = await held()
  await scene.store(scene.write('b', { on: [staged] }), [primary])
  primary.departed.push({ storage: scene.components(primary.name).storage, at: 5, dataLosses: 0 })
  primary.node = null
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test.each([
  { isReported: true, found: [] },
  { isReported: false, found: ['G5'] },
])(
  'the dot of an overwritten hint must reach the clock of the target (reached: $isReported)',
  async ({ isReported, found }) => {
    const { scene, checker, fallback, primary, staged } = await held()
    const later = scene.write('b', { on: [staged] })
    hold(scene, later, fallback, primary)
    checker.tick(true)
    await scene.store(later, [primary])
    if (isReported) scene.components(primary.name).storage.joinClock(scene.key.partition, staged.seen)
    release(scene, fallback)
    checker.tick(true)
    expect(scene.guarantees).toEqual(found)
  },
)

test('a second write may be merged into a hint', async () => {
  const { scene, checker, fallback, primary } = await held()
  hold(scene, scene.write('b'), fallback, primary)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('G1: a second write replaces an undelivered hint', async () => {
  const { scene, checker, fallback, primary } = await held()
  release(scene, fallback)
  hold(scene, scene.write('b'), fallback, primary)
  checker.tick(true)
  expect(scene.guarantees).toEqual(['G1'])
})

test('a hint for a node that is no longer a primary replica may be dropped', async () => {
  const { scene, checker, fallback, staged } = await held()
  const other = scene.world.cluster.hosts.find((host) => host !== fallback && !scene.primaries.includes(host)) as Host
  hold(scene, staged, fallback, other)
  checker.tick(true)
  scene.components(fallback.name).storage.hints.restoreRemoval(other.name, scene.key)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('hints are not checked while lost data is awaiting repair, and earlier hints are forgotten', async () => {
  const { scene, checker, fallback } = await held()
  checker.tick(false)
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual([])
})

test('a crash may lose only hints that were not yet durable', async () => {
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

test.for([
  ['lacks the key', false, []],
  ['holds an older version', true, ['G1']],
] as const)('a hint is dropped whose target has a later eviction mark and %s', async ([, holdsOlder, violated]) => {
  const { scene, checker, fallback, primary } = await held({ bucket: { conflict: 'lww', eviction: true } })
  if (holdsOlder) await scene.store(scene.write('older', { timestamp: 0 }), [primary])
  const { evictor } = scene.components(primary.name).replica
  const buckets = new Map([[scene.key.bucket, scene.settings]])
  evictor.follow(() => buckets)
  evictor.of(scene.key.bucket)?.marks.cover(scene.key.partition, scene.write('later', { timestamp: 9 }).version)
  release(scene, fallback)
  checker.tick(true)
  expect(scene.guarantees).toEqual(violated)
})
