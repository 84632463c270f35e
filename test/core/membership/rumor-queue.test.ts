import { describe, expect, test } from 'vitest'
import type { Rumor } from '../../../src/core/membership/failure-detector.ts'
import { RumorQueue, retransmitLimit } from '../../../src/core/membership/rumor-queue.ts'

function rumor(member: string, incarnation = 0): Rumor {
  return { member, liveness: 'alive', incarnation, confirmers: [] }
}

describe('the rumor queue', () => {
  test('sends each rumor exactly as often as the retransmit limit, however many are queued', () => {
    const queue = new RumorQueue()
    for (let i = 0; i < 20; i++) queue.put(rumor(`node-${i}`))
    const reported = new Map<string, number>()
    for (let rumors = queue.next(100); rumors.length > 0; rumors = queue.next(100))
      for (const { member } of rumors) reported.set(member, (reported.get(member) ?? 0) + 1)
    expect([...reported.values()]).toEqual(Array(20).fill(retransmitLimit(100)))
    expect(queue.next(100)).toEqual([])
  })

  test('replaces a rumor with a later one about the same member, and restarts its count', () => {
    const queue = new RumorQueue()
    queue.put(rumor('a', 1))
    queue.next(2)
    queue.put(rumor('a', 2))
    const reported = Array.from({ length: 10 }, () => queue.next(2)).flat()
    expect(reported).toEqual(Array(retransmitLimit(2)).fill(rumor('a', 2)))
  })
})
