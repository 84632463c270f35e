// Tests the loss accounting for `memory` durability: a process that ends loses its unsynced copy of a write.

import { expect, test } from 'vitest'
import { Losses } from '../../src/simulator/faults/losses.ts'
import type { Host } from '../../src/simulator/simulated-cluster.ts'
import { Scene, type StagedWrite } from './checkers/scene.ts'

interface Written {
  readonly scene: Scene
  readonly staged: StagedWrite
  readonly losses: Losses
  readonly end: (host: Host) => void
}

async function written(required: number, durability: 'memory' | 'durable' = 'memory'): Promise<Written> {
  const scene = await Scene.open({ disks: true, bucket: { durability } })
  const staged = scene.write('a', { required })
  await scene.store(staged, scene.primaries)
  const losses = new Losses(scene.world)
  scene.world.cluster.onEnd.push((host) => losses.processEnded(host))
  return { scene, staged, losses, end: (host) => scene.world.cluster.crash(host, 'reset', false) }
}

test('a W=1 acknowledgement is withdrawn when one process with an unsynced copy ends', async () => {
  const { scene, staged, losses, end } = await written(1)
  end(scene.primaries[0] as Host)
  expect(staged.write.fate).toBe('unknown')
  expect(scene.key.acknowledged.isEmpty).toBe(true)
  expect(losses.isWhole).toBe(false)
})

test('a W=2 acknowledgement holds until a second such process ends', async () => {
  const { scene, staged, end } = await written(2)
  const [first, second] = scene.primaries as [Host, Host]
  end(first)
  expect(staged.write.fate).toBe('acknowledged')
  expect(scene.key.suspended).toBe(false)
  end(second)
  expect(staged.write.fate).toBe('unknown')
  expect(scene.key.suspended).toBe(true)
})

test('a lost disk and a lost process add up', async () => {
  const { scene, losses, end } = await written(2)
  const [first, second] = scene.primaries as [Host, Host]
  losses.note(first.name)
  end(second)
  expect(scene.key.suspended).toBe(true)
})

test('a W=1 write that a strict read has shown must outlast one lost process', async () => {
  const { scene, staged, end } = await written(1)
  for (const set of [scene.key.strict, scene.key.reported]) set.add(staged.version.dot)
  end(scene.primaries[0] as Host)
  expect(staged.write.isIn(scene.key.strict)).toBe(true)
})

test('an acknowledgement is withdrawn if its copies were lost while the write was in progress', async () => {
  const { scene, staged, end } = await written(3)
  staged.write.open = 1
  end(scene.primaries[0] as Host)
  scene.key.noteAcknowledged(staged.write, staged.version.dot, 1, 1)
  expect(staged.write.fate).toBe('unknown')
})

test('a synced write or a write to a durable bucket is not counted as lost', async () => {
  for (const [durability, synced] of [['memory', true] as const, ['durable', false] as const]) {
    const { scene, staged, losses, end } = await written(1, durability)
    const { storage } = scene.components(scene.primaries[0]?.name ?? '')
    if (synced) await scene.world.cluster.time.runToCompletion(storage.synced(storage.lastLsn))
    end(scene.primaries[0] as Host)
    expect(staged.write.fate).toBe('acknowledged')
    expect(scene.key.suspended).toBe(false)
    expect(losses.isWhole).toBe(true)
  }
})
