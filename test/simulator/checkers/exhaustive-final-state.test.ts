// Compares the final-read checker with a direct definition on thousands of small causal graphs. Every acknowledged
// value must be returned or superseded, and no value may be returned that an acknowledged write had seen.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { expirySlackMs } from '../../../src/simulator/checkers/causality/expiry.ts'
import { checkFinalRead } from '../../../src/simulator/checkers/final-state.ts'
import type { ObservedRead } from '../../../src/simulator/evidence/observed-operation.ts'
import { everythingIn, hadSeen, shownBy } from './exhaustive-freshness.ts'
import { readOf } from './outcomes.ts'
import { Scene, seenOf, type StagedWrite } from './scene.ts'

const bits = fc.nat(63)

const writeArbitrary = fc.record({
  kind: fc.constantFrom<'put' | 'delete'>('put', 'put', 'put', 'put', 'delete'),
  fate: fc.constantFrom<'acknowledged' | 'unknown' | 'void'>('acknowledged', 'acknowledged', 'unknown', 'void'),
  /** A bit mask of the earlier writes that its client had seen. */
  on: bits,
  /** Whether the write has expired by the final read. */
  isShortLived: fc.nat(7).map((n) => n === 0),
})

const graph = fc.record({
  writes: fc.array(writeArbitrary, { minLength: 1, maxLength: 6 }),
  /** A bit mask of the writes that the read knows. If `honest`, it also knows all acknowledged writes. */
  knows: bits,
  honest: fc.boolean(),
  /** Whether the read also returns versions that it knows to be superseded. */
  careless: fc.nat(4).map((n) => n === 0),
})

const END_MS = 10_000

/** Applies the definition and returns the violated guarantees, sorted. */
function byDefinition(scene: Scene, read: ObservedRead): string[] {
  const { key } = scene
  const shown = shownBy(key, read)
  const included = everythingIn(key, read, expirySlackMs(scene.world))
  const acknowledged = key.writes.filter(({ fate }) => fate === 'acknowledged')
  const verdict: string[] = []
  for (const write of acknowledged) {
    // Only values that were acknowledged themselves must be included, not others that such a write had seen.
    if (write.kind === 'delete' || write.ttlMs !== null || included.has(write)) continue
    verdict.push(key.writes.some((other) => hadSeen(other, write)) ? 'G1' : 'G2')
  }
  for (const write of shown) {
    if (acknowledged.some((by) => hadSeen(by, write))) verdict.push('G4')
    for (const other of shown) if (hadSeen(other, write)) verdict.push('G6')
  }
  return verdict.sort()
}

test('the final-read checker agrees with the definition', async () => {
  const counts = new Map<string, number>()
  let [graphs, good] = [0, 0]
  await fc.assert(
    fc.property(graph, async ({ writes, knows, honest, careless }) => {
      const scene = await Scene.open({ nodes: 1 })
      await scene.world.cluster.time.runFor(END_MS)
      const reported: StagedWrite[] = []
      for (const { on, isShortLived, kind, fate } of writes) {
        const below = reported.filter((_, i) => (on >> i) % 2 === 1)
        const ttl = isShortLived && kind === 'put' ? { ttlMs: 1000 } : {}
        reported.push(scene.write(`w${reported.length}`, { kind, fate, on: below, ...ttl }))
      }
      const known = reported.filter((one, i) => (knows >> i) % 2 === 1 || (honest && one.write.fate === 'acknowledged'))
      const shows = known.filter(
        (one) =>
          one.version.content !== null &&
          (careless || !known.some((other) => other !== one && other.seen.has(one.version.dot))),
      )
      const read = readOf(scene, { shows, seen: seenOf(...known), startedAt: END_MS, endedAt: END_MS })
      checkFinalRead(scene.world, scene.key, 'node-0', END_MS, read.outcome)
      const expected = byDefinition(scene, read)
      expect(scene.guarantees.toSorted()).toEqual(expected)
      graphs++
      if (expected.length === 0) good++
      for (const guarantee of new Set(expected)) counts.set(guarantee, (counts.get(guarantee) ?? 0) + 1)
    }),
    { numRuns: 3000 },
  )
  expect(good / graphs).toBeGreaterThan(0.2)
  expect((graphs - good) / graphs).toBeGreaterThan(0.2)
  for (const guarantee of ['G1', 'G2', 'G4', 'G6'])
    expect(counts.get(guarantee) ?? 0, guarantee).toBeGreaterThan(graphs / 100)
})
