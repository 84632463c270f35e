// Tests the checkers of G18: in a bucket with eviction a miss is allowed, and an older value is not.

import { expect, test } from 'vitest'
import { checkNoOutdatedCopy } from '../../../src/simulator/checkers/caches/eviction.ts'
import { Scenario } from './key-scenario.ts'
import { Scene } from './scene.ts'

const bucket = { conflict: 'lww', eviction: true } as const

test.each(['put', 'delete'] as const)(
  'after a strict %s, a strict read may miss but not show what it replaced',
  async (kind) => {
    const scenario = await Scenario.begin({ bucket })
    const older = scenario.write('a')
    scenario.write('b', { kind })
    expect(scenario.read([])).toEqual([])
    expect(new Set(scenario.read([older]))).toEqual(new Set(['G18']))
  },
)

test('after repair, a replica may lack a key but not keep an outdated version', async () => {
  const scene = await Scene.open({ bucket })
  await scene.store(scene.write('a'), scene.primaries.slice(0, 1))
  checkNoOutdatedCopy(scene.world, scene.key)
  expect(scene.guarantees).toEqual([])
  scene.write('b')
  checkNoOutdatedCopy(scene.world, scene.key)
  expect(scene.guarantees).toEqual(['G18'])
})
