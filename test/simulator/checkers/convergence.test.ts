// What keeps a healed cluster from being one: each of it is named, and nothing else.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { whatDiffers, whatStays } from '../../../src/simulator/checkers/convergence.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/simulated-process.ts'
import { OTHER_ACTOR, Scene, type SceneOptions, type Reported } from './scene.ts'

type Stage = (scene: Scene, reported: Reported, primaries: readonly [Host, Host, Host]) => void | Promise<void>

/** What differs after one write is at all homes, and then something happened. */
async function differs(stage: Stage, whole = true, options: SceneOptions = {}): Promise<string | null> {
  const scene = await Scene.open({ nodes: 4, ...options })
  const reported = scene.write('a')
  await scene.store(reported, scene.primaries)
  await stage(scene, reported, scene.primaries as [Host, Host, Host])
  return whatDiffers(scene.world, whole)
}

test('nothing', async () => expect(await differs(() => {})).toBeNull())
test('nothing, where many writes came in different orders', async () =>
  expect(
    await differs(async (scene, reported, [first, second, third]) => {
      const [b, c] = [scene.write('b', { on: [reported] }), scene.write('c', { ttlMs: 5000 })]
      for (const one of [b, c]) await scene.store(one, [first])
      for (const one of [c, b]) await scene.store(one, [second, third])
    }),
  ).toBeNull())

test('a host that does not serve', async () =>
  expect(await differs(({ world }) => void (world.cluster.hosts[2]!.serving = false))).toMatch(
    /^node-2 does not serve/,
  ))
test('no ring', async () =>
  expect(await differs((scene) => void (scene.components('node-0').membership.ring = null))).toBe('no ring'))
test('a host without a storage', async () =>
  expect(await differs(({ world }) => void (world.cluster.hosts[3]!.node = null))).toBe('node-3 has no storage'))
test('a storage that is being filled', async () =>
  expect(
    await differs(
      (scene) => void (scene.components('node-1').bootstrap = { isActive: true, isBootstrapping: () => false }),
    ),
  ).toBe('node-1 is filling'))
test('a missing link', async () =>
  expect(
    await differs((scene) => void (scene.components('node-1').links.reachable = (member) => member !== 'node-2')),
  ).toBe('node-1 has no link to node-2'))

test('a hint', async () =>
  expect(
    await differs((scene, { version, seen }) => {
      const keyState = { versions: [version], seen, tokenTombstones: [] }
      scene.components('node-3').storage.hints.add('node-0', scene.key, 'siblings', keyState)
    }),
  ).toBe('node-3 holds 1 hints, for node-0 b/k'))

test('data at a node that is no home', async () =>
  expect(
    await differs(async (scene, reported, primaries) => {
      await scene.store(
        reported,
        scene.world.cluster.hosts.filter((host) => !primaries.includes(host)),
      )
    }),
  ).toMatch(/^node-\d holds data of partition \d+, of which it is no home$/))

test('a version that one home lacks', async () => {
  const lacking: Stage = (scene, _reported, [first, second]) => scene.store(scene.write('b'), [first, second])
  expect(await differs(lacking)).toMatch(/^partition \d+: node-\d holds/)
  expect(await differs(lacking, false)).toMatch(/^partition \d+: node-\d holds/)
})

test('a deletion that one home lacks', async () =>
  expect(
    await differs((scene, reported, [, second, third]) =>
      scene.store(scene.write('d', { kind: 'delete', on: [reported] }), [second, third]),
    ),
  ).toMatch(/†/))

test('a deadline that is another', async () =>
  expect(
    await differs(async (scene, _reported, [first, second, third]) => {
      const b = scene.write('b', { ttlMs: 5000 })
      await scene.store(b, [first, second])
      await scene.store({ ...b, version: { ...b.version, expiresAtMs: 6000 } }, [third])
    }),
  ).toMatch(/@5000.*@6000/))

test('clocks, where they are compared', async () => {
  const ahead: Stage = (scene, _reported, [first]) =>
    void scene
      .components(first.name)
      .storage.joinClock(scene.key.partition, DotSet.of({ actor: OTHER_ACTOR, counter: 1 }))
  expect(await differs(ahead)).toMatch(/^partition \d+: node-\d holds/)
  expect(await differs(ahead, false)).toBeNull()
})

test('dead tags, where they are compared', async () => {
  const token = {
    id: '1111111111111111',
    fingerprint: 'aaaaaaaa',
    timestamp: hybridFromMs(WALL_EPOCH_MS),
    replaces: false,
    supersedesDuplicates: true,
  }
  const hasToken: Stage = async (scene, _reported, [first, second, third]) => {
    const b = scene.write('b')
    await scene.store(b, [first, second])
    await scene.store(b, [third], [{ ...token, dot: { actor: OTHER_ACTOR, counter: 1 } }])
  }
  expect(await differs(hasToken)).toMatch(/1111111111111111@/)
  expect(await differs(hasToken, false)).toBeNull()
})

test('a tree that does not say what the data does, where they are compared', async () => {
  const stale: Stage = (scene, _reported, [first]) => {
    const { indexes } = scene.components(first.name)
    indexes.tree(scene.key.partition).update(0, null, { hi: 1, lo: 2 })
  }
  expect(await differs(stale)).toMatch(/^partition \d+: the tree of node-\d says/)
  expect(await differs(stale, false)).toBeNull()
})

test('a past that no clock covers', async () => {
  const scene = await Scene.open({ nodes: 4 })
  const lost = scene.write('a')
  await scene.store(scene.write('b', { on: [lost] }), scene.primaries)
  expect(whatDiffers(scene.world, true)).toBeNull()
  expect(whatStays(scene.world)).toMatch(/^node-\d keeps in the past of b\/k what no home has received: \{aaaa:1\}$/)
  await scene.store(lost, scene.primaries)
  expect(whatStays(scene.world)).toBeNull()
})
