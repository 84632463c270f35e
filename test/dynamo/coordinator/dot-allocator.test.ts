// No dot is allocated twice, and refused writes leave only a few gaps per actor.

import { expect, test } from 'vitest'
import { formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { epochOf } from '../../../src/core/causality/actor.ts'
import { DotAllocator } from '../../../src/dynamo/coordinator/write/dot-allocator.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'

const HERE = 16
const ELSEWHERE = 32
const inFirstEpoch = (): DotAllocator => new DotAllocator(new SeededRandom(1), () => 1)

test('each partition has its own counter', () => {
  const dotAllocator = inFirstEpoch()
  const dot = dotAllocator.next(HERE)
  dotAllocator.abandon(HERE, dot)
  expect(dotAllocator.next(ELSEWHERE)).toEqual({ ...dot, counter: 1 })
  expect(dotAllocator.next(HERE)).toEqual({ ...dot, counter: 2 })
})

test('when every other write is refused, dots stay unique and no actor has many gaps', () => {
  const dotAllocator = inFirstEpoch()
  const all = new Set<string>()
  const clock = DotSet.empty()
  for (let i = 0; i < 1000; i++) {
    const [refused, taken] = [dotAllocator.next(HERE), dotAllocator.next(HERE)]
    dotAllocator.abandon(HERE, refused)
    clock.add(taken)
    all.add(formatDot(refused)).add(formatDot(taken))
  }
  expect(all.size).toBe(2000)
  for (const actor of clock.actors()) expect(clock.of(actor).length / 2).toBeLessThanOrEqual(9)
})

test('consecutive abandoned dots count as one gap', () => {
  const dotAllocator = inFirstEpoch()
  const first = dotAllocator.next(HERE)
  for (let i = 0; i < 1000; i++) dotAllocator.abandon(HERE, dotAllocator.next(HERE))
  expect(dotAllocator.next(HERE)).toEqual({ ...first, counter: 1002 })
})

test('a new epoch starts a new actor, and the old one is never resumed', () => {
  let epoch = 1
  const dotAllocator = new DotAllocator(new SeededRandom(1), () => epoch)
  const before = dotAllocator.next(HERE)
  epoch = 0x12
  const after = dotAllocator.next(HERE)
  expect([epochOf(before.actor), epochOf(after.actor), after.counter]).toEqual([1, 0x12, 1])
  dotAllocator.abandon(HERE, before)
  expect(dotAllocator.next(HERE)).toEqual({ ...after, counter: 2 })
  expect(before.actor < after.actor).toBe(true)
})
