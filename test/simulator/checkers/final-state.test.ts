// Tests the checks that run after all faults have ended: every acknowledged write is present or superseded, and nothing
// superseded is returned.

import { describe, expect, test } from 'vitest'
import type { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Failure } from '../../../src/dynamo/coordinator/operations.ts'
import { checkFinalRead, checkStored } from '../../../src/simulator/checkers/final-state.ts'
import { Observation } from '../../../src/simulator/evidence/observation.ts'
import { quorumNotMet, readOf } from './outcomes.ts'
import { contentOf, Scene, type SceneOptions, type StagedWrite } from './scene.ts'

const STARTED = 1000

async function scene(options: SceneOptions = {}): Promise<Scene> {
  const made = await Scene.open(options)
  await made.world.cluster.time.runFor(STARTED)
  return made
}

function runChecker(of: Scene, shows: readonly StagedWrite[], seen?: DotSet | null): string[] {
  const before = of.found.length
  const { outcome } = readOf(of, { shows, ...(seen !== undefined && { seen }) })
  checkFinalRead(of.world, of.key, 'node-0', STARTED, outcome)
  return of.guarantees.slice(before)
}

describe('the final read passes', () => {
  test('if it returns the acknowledged write or its successor', async () => {
    const of = await scene()
    const a = of.write('a')
    const b = of.write('b', { on: [a] })
    expect(runChecker(of, [b])).toEqual([])
  })

  test('whether or not a write with an unknown outcome was applied', async () => {
    const of = await scene()
    const a = of.write('a')
    const b = of.write('b', { on: [a], fate: 'unknown' })
    expect(runChecker(of, [a])).toEqual([])
    expect(runChecker(of, [b])).toEqual([])
  })

  test('whether or not a delete with an unknown outcome was applied', async () => {
    const of = await scene()
    const a = of.write('a')
    of.write('d', { on: [a], kind: 'delete', fate: 'unknown' })
    expect(runChecker(of, [a])).toEqual([])
    expect(runChecker(of, [])).toEqual([])
  })

  test('if an expired value is absent', async () => {
    const of = await scene()
    of.write('a', { ttlMs: 1050 })
    expect(runChecker(of, [])).toEqual([])
  })

  test('if it finds nothing and no write was acknowledged', async () => {
    const of = await scene()
    of.write('a', { fate: 'void' })
    expect(runChecker(of, [])).toEqual([])
  })

  test('whatever it returns after a disk was rolled back', async () => {
    const of = await scene()
    of.write('a')
    of.world.disksTrusted = false
    expect(runChecker(of, [])).toEqual([])
  })
})

describe('the final read is reported', () => {
  test('G2: a value is missing although no write had seen it', async () => {
    const of = await scene()
    of.write('a')
    expect(runChecker(of, [])).toEqual(['G2'])
    expect(runChecker(of, [of.write('b')])).toEqual(['G2'])
  })

  test('G1: a value and its unacknowledged successor are both missing', async () => {
    const of = await scene()
    const a = of.write('a')
    of.write('b', { on: [a], fate: 'unknown' })
    expect(runChecker(of, [])).toEqual(['G1'])
  })

  test('G1 and G2: a chain of acknowledged writes is missing', async () => {
    const of = await scene()
    of.write('b', { on: [of.write('a')] })
    expect(runChecker(of, [])).toEqual(['G1', 'G2'])
  })

  test('G2: a value is missing before its expiry', async () => {
    const of = await scene()
    of.write('a', { ttlMs: STARTED + 101 })
    expect(runChecker(of, [])).toEqual(['G2'])
  })

  test('G4: a value is returned although its delete was acknowledged', async () => {
    const of = await scene()
    const a = of.write('a')
    of.write('d', { kind: 'delete', on: [a] })
    expect(runChecker(of, [a])).toEqual(['G4'])
  })

  test('G4: an overwritten value is returned instead of its acknowledged successor', async () => {
    const of = await scene()
    const a = of.write('a')
    of.write('b', { on: [a] })
    expect(runChecker(of, [a])).toEqual(['G2', 'G4'])
  })

  test('G6: a superseded value is returned with its successor, even an unacknowledged one', async () => {
    const of = await scene()
    const a = of.write('a')
    const b = of.write('b', { on: [a], fate: 'unknown' })
    expect(runChecker(of, [a, b])).toEqual(['G6'])
  })

  test('G4: the losing value is returned in an lww bucket', async () => {
    const of = await scene({ bucket: { conflict: 'lww' } })
    const a = of.write('a', { timestamp: 1 })
    const b = of.write('b', { timestamp: 2 })
    expect(runChecker(of, [b])).toEqual([])
    expect(runChecker(of, [a])).toEqual(['G2', 'G4'])
  })

  test('G11: a read fails', async () => {
    const of = await scene()
    const failure: Failure = quorumNotMet(of, 'read')
    checkFinalRead(of.world, of.key, 'node-0', STARTED, failure)
    expect(of.guarantees).toEqual(['G11'])
  })
})

describe('the check of stored versions', () => {
  test('passes if every version is intact and was written by a client', async () => {
    const of = await Scene.open()
    await of.store(of.write('a'), of.primaries)
    await of.store(of.write('b', { fate: 'unknown' }), of.primaries.slice(1))
    checkStored(of.world, new Observation(of.world))
    expect(of.found).toEqual([])
  })

  test.for([
    ['G10', (of: Scene): StagedWrite => of.write('a', { fate: 'void' })],
    ['G13', (of: Scene): StagedWrite => changed(of, 'c9-9')],
  ] as const)('%s: reports a refused or unknown version with the replica that holds it', async ([guarantee, make]) => {
    const of = await Scene.open()
    const [, , third] = of.primaries
    if (third) await of.store(make(of), [third])
    checkStored(of.world, new Observation(of.world))
    expect(of.guarantees).toEqual([guarantee])
    expect(of.found[0]?.what).toContain(third?.name)
  })

  test('G3: two replicas hold different values for one dot', async () => {
    const of = await Scene.open()
    const [first, second] = of.primaries
    const staged = of.write('a')
    of.write('b')
    if (first) await of.store(staged, [first])
    if (second) await of.store({ ...staged, version: { ...staged.version, content: contentOf(of.key, 'b') } }, [second])
    checkStored(of.world, new Observation(of.world))
    expect(of.guarantees).toEqual(['G3'])
  })

  test('skips hosts that are down', async () => {
    const of = await Scene.open()
    await of.store(of.write('a', { fate: 'void' }), of.primaries.slice(0, 1))
    for (const host of of.primaries) host.node = null
    checkStored(of.world, new Observation(of.world))
    expect(of.found).toEqual([])
  })
})

function changed(of: Scene, id: string): StagedWrite {
  const staged = of.write('a')
  return { ...staged, version: { ...staged.version, content: contentOf(of.key, id) } }
}
