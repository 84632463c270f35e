// Tests the copies checker (G1): W hosts hold a write from its acknowledgement on, and a replica whose clock covers the
// write holds it or a successor.

import { describe, expect, test } from 'vitest'
import { Copies } from '../../../src/simulator/checkers/replication/copies.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { writeOf } from './outcomes.ts'
import { forget, Scene, type SceneOptions, type StagedWrite } from './scene.ts'

interface Watch {
  readonly scene: Scene
  readonly copies: Copies
  readonly staged: StagedWrite
  readonly primaries: readonly [Host, Host, Host]
}

/** Sets up a write that was acknowledged with W = 2 and is held by two of three replicas, and runs the checker once. */
async function acknowledged(options: SceneOptions = {}): Promise<Watch> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const staged = scene.write('a')
  const primaries = scene.primaries as [Host, Host, Host]
  await scene.store(staged, primaries.slice(0, 2))
  const copies = new Copies(scene.world)
  copies.note(writeOf(scene, staged))
  copies.tick(true)
  expect(scene.guarantees).toEqual([])
  return { scene, copies, staged, primaries }
}

/** Simulates a restart after which `host` has the data of `from`. */
function restart(scene: Scene, host: Host, from: Host): void {
  host.starts++
  scene.components(host.name).storage = scene.components(from.name).storage
}

describe('copies', () => {
  test('G1: a replica has lost the write in a restart', async () => {
    const { scene, copies, primaries } = await acknowledged()
    restart(scene, primaries[1], primaries[2])
    copies.tick(true)
    copies.tick(true)
    expect(scene.guarantees).toEqual(['G1'])
  })

  test('nothing is checked while lost data is awaiting repair', async () => {
    const { scene, copies, primaries } = await acknowledged()
    restart(scene, primaries[1], primaries[2])
    copies.tick(false)
    expect(scene.guarantees).toEqual([])
  })

  test('a hint counts as a copy', async () => {
    const { scene, copies, primaries, staged } = await acknowledged()
    const fallback = scene.world.cluster.hosts.find((host) => !primaries.includes(host)) as Host
    const keyState = { versions: [staged.version], seen: staged.seen, tokenTombstones: [] }
    scene.components(fallback.name).storage.hints.add(primaries[2].name, scene.key, 'siblings', keyState)
    restart(scene, primaries[1], primaries[2])
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('a replica that is down still counts as holding its data', async () => {
    const { scene, copies, primaries } = await acknowledged()
    primaries[1].departed.push({ storage: scene.components(primaries[1].name).storage, at: 5, dataLosses: 0 })
    primaries[1].node = null
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('a bucket with memory durability is checked unless a lost copy awaits repair', async () => {
    const { scene, copies, primaries } = await acknowledged({ bucket: { durability: 'memory' } })
    restart(scene, primaries[1], primaries[2])
    copies.tick(false)
    expect(scene.guarantees).toEqual([])
    copies.tick(true)
    expect(scene.guarantees).toEqual(['G1'])
  })
})

describe('a dot in a partition clock', () => {
  test('G1: the replica holds neither the write nor a successor', async () => {
    const { scene, copies, primaries } = await acknowledged()
    forget(scene, primaries[0])
    primaries[0].starts++
    copies.tick(true)
    expect(scene.found.map(({ what }) => what)).toEqual([expect.stringContaining(`${primaries[0].name} has `)])
  })

  test('passes if the replica holds only a successor', async () => {
    const { scene, copies, primaries, staged } = await acknowledged()
    await scene.store(scene.write('b', { on: [staged] }), primaries)
    primaries[0].starts++
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('passes on a bootstrapping replica that has not received the record yet', async () => {
    const { scene, copies, primaries } = await acknowledged()
    forget(scene, primaries[0])
    scene.components(primaries[0].name).bootstrap = { isActive: true, isBootstrapping: () => true }
    primaries[0].starts++
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })
})
