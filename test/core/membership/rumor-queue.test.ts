import { describe, expect, test } from 'vitest'
import type { Rumor } from '../../../src/core/membership/failure-detector.ts'
import { RumorQueue, retransmitLimit } from '../../../src/core/membership/rumor-queue.ts'

function rumor(member: string, incarnation = 0): Rumor {
  return { member, liveness: 'alive', incarnation, confirmers: [] }
}

describe('the rumour mill', () => {
  test('tells each rumour so often and no more, however many there are', () => {
    const mill = new RumorQueue()
    for (let i = 0; i < 20; i++) mill.put(rumor(`node-${i}`))
    const reported = new Map<string, number>()
    while (!mill.isEmpty) for (const { member } of mill.next(100)) reported.set(member, (reported.get(member) ?? 0) + 1)
    expect([...reported.values()]).toEqual(Array(20).fill(retransmitLimit(100)))
    expect(mill.next(100)).toEqual([])
  })

  test('of what is said of one member only the latest is told, from the start', () => {
    const mill = new RumorQueue()
    mill.put(rumor('a', 1))
    mill.next(2)
    mill.put(rumor('a', 2))
    const reported = Array.from({ length: 10 }, () => mill.next(2)).flat()
    expect(reported).toEqual(Array(retransmitLimit(2)).fill(rumor('a', 2)))
  })
})
