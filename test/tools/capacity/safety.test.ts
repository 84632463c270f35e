import { describe, expect, it } from 'vitest'
import { copiesFor, copiesLeft, ringMembersOf, keepsQuorums, type Safety } from '../../../src/tools/capacity/safety.ts'
import { placementOf } from '../../../src/core/ring/placement.ts'

const safe = (loseNodes: number, loseZones: number, more: Partial<Safety> = {}): Safety => ({
  ...{ loseNodes, loseZones, r: 'quorum', w: 'quorum' },
  ...more,
})

describe('copies', () => {
  it('are one more than twice the nodes that may be lost', () => {
    expect([0, 1, 2, 3, 7].map((nodes) => copiesFor(1, safe(nodes, 0)))).toEqual([1, 3, 5, 7, 15])
  })

  it('tolerate the loss of one zone out of three, but never out of two', () => {
    expect(copiesFor(3, safe(0, 1))).toBe(3)
    expect(copiesFor(3, safe(2, 1))).toBe(5)
    expect(copiesFor(5, safe(0, 2))).toBe(5)
    expect(copiesFor(2, safe(0, 1))).toBeNull()
    expect(copiesFor(1, safe(0, 1))).toBeNull()
    expect(copiesFor(4, safe(0, 2))).toBeNull()
  })

  it('are fewer if one reply is enough, even with two zones', () => {
    const one = { r: 'one', w: 'one' } as const
    expect(copiesFor(1, safe(1, 0, one))).toBe(2)
    expect(copiesFor(2, safe(1, 1, one))).toBe(2)
  })

  it('cover a numeric quorum', () => {
    expect(copiesFor(1, safe(0, 0, { w: 3 }))).toBe(3)
    expect(copiesFor(1, safe(1, 0, { w: 3 }))).toBe(4)
  })
})

describe('a loss', () => {
  // Checked against a real placement, for every partition and every choice of failed nodes or zones.
  it.each([
    [6, 3, 3],
    [6, 3, 5],
    [7, 3, 5],
    [5, 2, 3],
    [9, 4, 5],
  ])('leaves the predicted number of copies: %i nodes, %i zones, n=%i', (nodes, zones, copies) => {
    const ringMembers = ringMembersOf(nodes, zones)
    const primaries = placementOf([{ ringMembers }], 256, copies)
    const leastLeft = (isLost: (member: number) => boolean): number =>
      Math.min(...primaries.map((members) => members.filter((member) => !isLost(member)).length))
    const zoneNames = [...new Set(ringMembers.map(({ zone }) => zone))]
    const ofZones = zoneNames.map((zone) => leastLeft((member) => ringMembers[member]?.zone === zone))
    expect(copiesLeft(ringMembers, copies, safe(0, 1))).toBe(Math.min(...ofZones))
    const ofPairs = ringMembers.flatMap((_, a) =>
      ringMembers.map((__, b) => leastLeft((member) => member === a || member === b)),
    )
    expect(copiesLeft(ringMembers, copies, safe(2, 0))).toBe(Math.min(...ofPairs))
  })

  it('of all nodes or zones leaves no copy', () => {
    expect(copiesLeft(ringMembersOf(3, 3), 3, safe(5, 0))).toBe(0)
    expect(copiesLeft(ringMembersOf(3, 3), 3, safe(0, 3))).toBe(0)
    expect(keepsQuorums(ringMembersOf(3, 3), 3, safe(0, 3))).toBe(false)
  })
})
