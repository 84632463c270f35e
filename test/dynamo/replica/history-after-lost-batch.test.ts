// The converse of `claims-after-corruption.test.ts`: a record whose own WAL entry is intact keeps its whole causal
// history, whatever else was lost.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import type { KeyName } from '../../../src/core/ring/partition.ts'
import { CrashDisk } from '../storage/crash-disk.ts'
import { openStorage } from '../storage/fixture.ts'
import { bring, claims, logEnd, named, REPAIR, replicaOn, rotten } from './primary-on-disk.ts'
import { A, B, version, write } from './memory-primary.ts'

interface Write {
  readonly name: KeyName
  readonly dot: Dot
  readonly keyState: KeyState
}

/**
 * Writes to two keys by two actors, each blind or superseding the previous one. A random subset arrives, in random
 * order.
 */
const arrivals: fc.Arbitrary<Write[]> = fc
  .array(fc.record({ key: fc.constantFrom('k', 'l'), actor: fc.constantFrom(A, B), isBlind: fc.boolean() }), {
    minLength: 2,
    maxLength: 7,
  })
  .chain((puts) => {
    const contexts = new Map<string, DotSet | undefined>()
    const writes = puts.map(({ key, actor, isBlind }, i) => {
      const dot = { actor, counter: i + 1 }
      const keyState = write(version(dot, 'a value'), isBlind ? undefined : contexts.get(key))
      contexts.set(key, keyState.seen)
      return { name: named(key), dot, keyState }
    })
    return fc.shuffledSubarray(writes, { minLength: 2 })
  })

async function expectNothingForgotten(writes: readonly Write[], lost: number): Promise<void> {
  const disk = new CrashDisk()
  const storage = await openStorage(disk)
  const replica = replicaOn(storage)
  const batches = []
  for (const { name, keyState } of writes) {
    batches.push(logEnd(disk))
    await replica.write(name, keyState, REPAIR)
  }
  // Add a final batch, because corruption in the last one would count as a torn tail.
  await bring(replica, named('last'), 100)
  const { name: file, size } = batches[lost] as { name: string; size: number }
  const again = await openStorage(CrashDisk.of(rotten(disk.image(), file, size)))
  expect(again.recovery.corrupted).toHaveLength(1)
  await replicaOn(again).maintenance.rebuildAfterCorruption('epoch')
  for (const { name, dot } of writes) {
    const isIntact = writes.findLastIndex((other) => other.name.key === name.key) !== lost
    if (isIntact) expect(claims(again, name, dot), `${name.key}: ${dot.counter}`).toBe(claims(storage, name, dot))
  }
}

test('a write that arrived after its successor stays superseded', async () => {
  const [first, second, other] = [A, B, B].map((actor, i) => ({ actor, counter: i + 1 })) as [Dot, Dot, Dot]
  const writes = [
    { name: named('l'), dot: other, keyState: write(version(other, 'of another key')) },
    { name: named('k'), dot: second, keyState: write(version(second, 'second'), DotSet.of(first)) },
    { name: named('k'), dot: first, keyState: write(version(first, 'first')) },
  ]
  await expectNothingForgotten(writes, 0)
})

test('no history is forgotten, for any arrival order and any lost batch', async () => {
  await fc.assert(
    fc.property(arrivals, fc.nat(), (writes, at) => expectNothingForgotten(writes, at % writes.length)),
    { numRuns: 300 },
  )
})
