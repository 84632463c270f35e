// Tests the convergence checker (G5), which describes what keeps a cluster from having converged after all faults end.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { findDivergence, findUncoveredPast } from '../../../src/simulator/checkers/replication/convergence.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/machines/simulated-process.ts'
import { OTHER_ACTOR, Scene, type SceneOptions, type StagedWrite } from './scene.ts'

type Stage = (scene: Scene, staged: StagedWrite, primaries: readonly [Host, Host, Host]) => void | Promise<void>

/** Stores one write on all primary replicas, runs `stage`, and returns the difference that the checker finds. */
async function differs(stage: Stage, whole = true, options: SceneOptions = {}): Promise<string | null> {
  const scene = await Scene.open({ nodes: 4, ...options })
  const staged = scene.write('a')
  await scene.store(staged, scene.primaries)
  await stage(scene, staged, scene.primaries as [Host, Host, Host])
  return findDivergence(scene.world, whole)
}

test('finds no difference between equal replicas', async () => expect(await differs(() => {})).toBeNull())
test('finds no difference when writes arrived in different orders', async () =>
  expect(
    await differs(async (scene, staged, [first, second, third]) => {
      const [b, c] = [scene.write('b', { on: [staged] }), scene.write('c', { ttlMs: 5000 })]
      for (const one of [b, c]) await scene.store(one, [first])
      for (const one of [c, b]) await scene.store(one, [second, third])
    }),
  ).toBeNull())

test('reports a host that is not serving', async () =>
  expect(await differs(({ world }) => void (world.cluster.hosts[2]!.serving = false))).toMatch(
    /^node-2 does not serve/,
  ))
test('reports a missing ring', async () =>
  expect(await differs((scene) => void (scene.components('node-0').membership.ring = null))).toBe('no ring'))
test('reports a host without storage', async () =>
  expect(await differs(({ world }) => void (world.cluster.hosts[3]!.node = null))).toBe('node-3 has no storage'))
test('reports a bootstrapping node', async () =>
  expect(
    await differs(
      (scene) => void (scene.components('node-1').bootstrap = { isActive: true, isBootstrapping: () => false }),
    ),
  ).toBe('node-1 is bootstrapping'))
test('reports a missing link', async () =>
  expect(
    await differs((scene) => void (scene.components('node-1').links.reachable = (member) => member !== 'node-2')),
  ).toBe('node-1 has no link to node-2'))

test('reports an undelivered hint', async () =>
  expect(
    await differs((scene, { version, seen }) => {
      const keyState = { versions: [version], seen, tokenTombstones: [] }
      scene.components('node-3').storage.hints.add('node-0', scene.key, 'siblings', keyState)
    }),
  ).toBe('node-3 holds 1 hint, for node-0 b/k'))

test('reports data on a node that is not a primary replica', async () =>
  expect(
    await differs(async (scene, staged, primaries) => {
      await scene.store(
        staged,
        scene.world.cluster.hosts.filter((host) => !primaries.includes(host)),
      )
    }),
  ).toMatch(/^node-\d holds data of partition \d+, of which it is not a primary$/))

test('reports a version that one replica lacks', async () => {
  const lacking: Stage = (scene, _staged, [first, second]) => scene.store(scene.write('b'), [first, second])
  expect(await differs(lacking)).toMatch(/^partition \d+: node-\d holds/)
  expect(await differs(lacking, false)).toMatch(/^partition \d+: node-\d holds/)
})

test('reports a tombstone that one replica lacks', async () =>
  expect(
    await differs((scene, staged, [, second, third]) =>
      scene.store(scene.write('d', { kind: 'delete', on: [staged] }), [second, third]),
    ),
  ).toMatch(/†/))

test('reports different expiry times', async () =>
  expect(
    await differs(async (scene, _staged, [first, second, third]) => {
      const b = scene.write('b', { ttlMs: 5000 })
      await scene.store(b, [first, second])
      await scene.store({ ...b, version: { ...b.version, expiresAtMs: 6000 } }, [third])
    }),
  ).toMatch(/@5000.*@6000/))

test('reports different clocks, in a full comparison only', async () => {
  const ahead: Stage = (scene, _staged, [first]) =>
    void scene
      .components(first.name)
      .storage.joinClock(scene.key.partition, DotSet.of({ actor: OTHER_ACTOR, counter: 1 }))
  expect(await differs(ahead)).toMatch(/^partition \d+: node-\d holds/)
  expect(await differs(ahead, false)).toBeNull()
})

test('reports different token tombstones, in a full comparison only', async () => {
  const token = {
    id: '1111111111111111',
    kind: 'keyed' as const,
    fingerprint: 'aaaaaaaa',
    timestamp: hybridFromMs(WALL_EPOCH_MS),
    replaces: false,
    supersedesDuplicates: true,
  }
  const hasToken: Stage = async (scene, _staged, [first, second, third]) => {
    const b = scene.write('b')
    await scene.store(b, [first, second])
    await scene.store(b, [third], [{ ...token, dot: { actor: OTHER_ACTOR, counter: 1 } }])
  }
  expect(await differs(hasToken)).toMatch(/1111111111111111@/)
  expect(await differs(hasToken, false)).toBeNull()
})

test('reports a Merkle tree that does not match the data, in a full comparison only', async () => {
  const stale: Stage = (scene, _staged, [first]) => {
    const { indexes } = scene.components(first.name)
    indexes.tree(scene.key.partition).update(0, null, { hi: 1, lo: 2 })
  }
  expect(await differs(stale)).toMatch(/^partition \d+: the tree of node-\d says/)
  expect(await differs(stale, false)).toBeNull()
})

test('reports a superseded dot in a record that no partition clock covers', async () => {
  const scene = await Scene.open({ nodes: 4 })
  const lost = scene.write('a')
  await scene.store(scene.write('b', { on: [lost] }), scene.primaries)
  expect(findDivergence(scene.world, true)).toBeNull()
  expect(findUncoveredPast(scene.world)).toMatch(
    /^node-\d keeps in the past of b\/k dots that no primary has received: \{aaaa:1\}$/,
  )
  await scene.store(lost, scene.primaries)
  expect(findUncoveredPast(scene.world)).toBeNull()
})
