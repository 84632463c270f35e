// A write that a full replica keeps from its quorum is refused before any other replica stores it.

import { describe, expect, test } from 'vitest'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import { MIB, Scenario } from '../scenario.ts'

const VALUE = 'v'.repeat(1000)

describe.each([5, 3])('a write that needs a full replica while another of %i nodes is down', (nodes) => {
  test.each(['lww', 'siblings', 'atomic'] as const)('is refused definitely in a %s bucket', async (conflict) => {
    const scenario = await Scenario.begin({ nodes, bucket: { conflict, sloppy: nodes === 3 } })
    const { r0, r1, r2, f, cluster } = scenario
    await scenario.write(r0, VALUE.repeat(5), { w: 'all' })
    // An atomic write waits only for a majority.
    await cluster.time.runFor(1000)
    await scenario.fill(r1)
    await scenario.kill(r2)
    const refused = { type: 'storage-full', outcome: 'not-applied' }
    for (const through of nodes === 3 ? [r1, r0] : [r1, r0, f]) {
      // A node learns that a peer is full from its first refusal.
      if (through !== r1) await scenario.put(through, VALUE)
      expect(await scenario.put(through, 'refused')).toMatchObject(refused)
    }
    expect(await scenario.shows(r0)).not.toContain('refused')
    expect(await scenario.delete(r0)).toMatchObject({ type: 'deleted' })
    await cluster.time.runFor(1000)
    expect(await scenario.put(r0, 'accepted')).toMatchObject({ type: 'stored' })
  })
})

describe.each([0, 1, 2])('when only primary replica %i has space, a write is storage-full', (spared) => {
  test.each([
    ['lww', 'memory'],
    ['lww', 'disk'],
    ['atomic', 'memory'],
    ['atomic', 'disk'],
  ] as const)('in an %s bucket that lacks %s, and reads still work', async (conflict, lacks) => {
    const scenario = await Scenario.begin({ nodes: 4, bucket: { conflict, sloppy: false } })
    const { r0, r1, r2, f, cluster } = scenario
    await scenario.write(r0, VALUE.repeat(5), { w: 'all' })
    const full = [r0, r1, r2].toSpliced(spared, 1)
    if (lacks === 'memory') await scenario.fill(...full)
    // These disks still take small values, so their nodes do not count themselves as full.
    else for (const { disk } of full) disk.faults = { ...NO_DISK_FAULTS, capacityBytes: MIB }
    await cluster.time.runFor(2000)
    for (const through of [r0, r1, r2, f]) {
      expect(await scenario.put(through, VALUE.repeat(400), { w: 'all' })).toMatchObject({ type: 'storage-full' })
      expect(await scenario.get(through)).toMatchObject({ type: 'found' })
    }
  })
})
