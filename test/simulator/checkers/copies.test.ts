// From the acknowledgement on, W hosts hold a write, and a home that counts it among what it received can show for it.

import { describe, expect, test } from 'vitest'
import { Copies } from '../../../src/simulator/checkers/copies.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { writeOf } from './outcomes.ts'
import { forget, Scene, type SceneOptions, type Reported } from './scene.ts'

interface Watch {
  readonly scene: Scene
  readonly copies: Copies
  readonly reported: Reported
  readonly primaries: readonly [Host, Host, Host]
}

/** Acknowledged at W = 2, held by two of three homes, and looked at once. */
async function acknowledged(options: SceneOptions = {}): Promise<Watch> {
  const scene = await Scene.open({ nodes: 5, ...options })
  const reported = scene.write('a')
  const primaries = scene.primaries as [Host, Host, Host]
  await scene.store(reported, primaries.slice(0, 2))
  const copies = new Copies(scene.world)
  copies.note(writeOf(scene, reported))
  copies.tick(true)
  expect(scene.guarantees).toEqual([])
  return { scene, copies, reported, primaries }
}

/** As it is after a restart: with what is in the scene's storage of another host. */
function restart(scene: Scene, host: Host, from: Host): void {
  host.starts++
  scene.components(host.name).storage = scene.components(from.name).storage
}

describe('copies', () => {
  test('G1: a restarted home no longer knows it', async () => {
    const { scene, copies, primaries } = await acknowledged()
    restart(scene, primaries[1], primaries[2])
    copies.tick(true)
    copies.tick(true)
    expect(scene.guarantees).toEqual(['G1'])
  })

  test('nothing is expected while something destroyed is not repaired', async () => {
    const { scene, copies, primaries } = await acknowledged()
    restart(scene, primaries[1], primaries[2])
    copies.tick(false)
    expect(scene.guarantees).toEqual([])
  })

  test('a hint takes the place of a copy', async () => {
    const { scene, copies, primaries, reported } = await acknowledged()
    const fallback = scene.world.cluster.hosts.find((host) => !primaries.includes(host)) as Host
    const keyState = { versions: [reported.version], seen: reported.seen, tokenTombstones: [] }
    scene.components(fallback.name).storage.hints.add(primaries[2].name, scene.key, 'siblings', keyState)
    restart(scene, primaries[1], primaries[2])
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('a home that is down still has what it had', async () => {
    const { scene, copies, primaries } = await acknowledged()
    primaries[1].departed.push({ storage: scene.components(primaries[1].name).storage, at: 5, dataLosses: 0 })
    primaries[1].node = null
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('of a bucket in memory nothing is expected where nodes have disks', async () => {
    const { scene, copies, primaries } = await acknowledged({ bucket: { durability: 'memory' } })
    restart(scene, primaries[1], primaries[2])
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })
})

describe('what a clock claims', () => {
  test('G1: the dot is there, and neither the write nor one over it', async () => {
    const { scene, copies, primaries } = await acknowledged()
    forget(scene, primaries[0])
    primaries[0].starts++
    copies.tick(true)
    expect(scene.found.map(({ what }) => what)).toEqual([expect.stringContaining(`${primaries[0].name} counts`)])
  })

  test('one over it may be all that is there', async () => {
    const { scene, copies, primaries, reported } = await acknowledged()
    await scene.store(scene.write('b', { on: [reported] }), primaries)
    primaries[0].starts++
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })

  test('a home that is being filled may be told of what is still to come', async () => {
    const { scene, copies, primaries } = await acknowledged()
    forget(scene, primaries[0])
    scene.components(primaries[0].name).bootstrap = { isActive: true, isBootstrapping: () => true }
    primaries[0].starts++
    copies.tick(true)
    expect(scene.guarantees).toEqual([])
  })
})
