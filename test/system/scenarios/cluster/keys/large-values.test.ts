// Values of the largest configurable size can be written, read, synced and kept as siblings.

import { describe, expect, test } from 'vitest'
import { frameBounds } from '../../../../../src/dynamo/link/settings.ts'
import { PART } from '../../../../../src/support/protocol/messages.ts'
import { MIB, Scenario } from '../scenario.ts'

describe('large values', () => {
  // A record that fits in no frame would block every anti-entropy sync with its replica.
  test('anti-entropy delivers two siblings of the maximum size to a replica that missed both', async () => {
    const repairOptions = { readRepair: false, handoff: false, readAllRate: 0 }
    const scenario = await Scenario.begin({ repairOptions, limits: { siblingBytesMax: 32 * MIB } })
    const { r0, r1, r2 } = scenario
    await scenario.cutOff(r2)
    await scenario.write(r0, 'a'.repeat(16 * MIB), { sloppy: false })
    await scenario.write(r1, 'b'.repeat(16 * MIB), { sloppy: false })
    await scenario.reunite()
    await scenario.until(() => (r2.node?.components?.storage.memtable.totalBytes ?? 0) > 32 * MIB)
    const shown = await scenario.shows(r2, { r: 3 })
    expect(shown?.map((text) => `${text[0]}${text.length}`)).toEqual([`a${16 * MIB}`, `b${16 * MIB}`])
  })

  // A record that outgrew every frame would prevent its partition from being rebuilt.
  test('hints that would make a record too large for a frame wait until its siblings are resolved', async () => {
    const siblingBytesMax = 40_000
    const scenario = await Scenario.begin({ limits: { siblingBytesMax } })
    const { r0, f, last } = scenario
    const bytes = (): number => r0.node?.components?.storage.memtable.totalBytes ?? 0
    const acknowledged: string[] = []
    for (let round = 0; round < 7; round++) {
      await scenario.cutOff(f, last)
      for (let i = 0; i < 4; i++) {
        const value = `${round}${i}${'x'.repeat(9990)}`
        if ((await scenario.put(f, value)).type === 'stored') acknowledged.push(value)
      }
      await scenario.reunite()
      await scenario.cluster.time.runFor(3000)
      expect(bytes()).toBeLessThan(5 * siblingBytesMax)
    }
    const atPrimary = (await scenario.shows(r0, { r: 3, sloppy: false })) ?? []
    const waiting = acknowledged.filter((value) => !atPrimary.includes(value))
    expect(waiting.length).toBeGreaterThan(0)
    const found = await scenario.get(r0, { r: 3, sloppy: false })
    await scenario.write(r0, 'resolved', { context: found.type === 'found' ? found.context : 'latest' })
    await scenario.untilNoHints()
    expect(await scenario.shows(r0, { r: 3 })).toEqual([...waiting, 'resolved'])
  })

  test('a write that needs a paused replica waits although the send queue to it is full', async () => {
    const timings = { heartbeatMs: 1000, failureTimeoutMs: 6000 }
    const limits = { siblingBytesMax: MIB }
    const scenario = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' }, timings, limits })
    const { r0, r1 } = scenario
    const value = 'v'.repeat(MIB)
    r1.process?.pause(1000)
    for (let i = 0; i < 40; i++) await scenario.write(r0, value)
    expect(await scenario.put(r0, value, { w: 'all', timeoutMs: 100 })).toMatchObject({ type: 'quorum-not-met' })
    expect(await scenario.put(r0, value, { w: 'all' })).toMatchObject({ type: 'stored', receipt: { replied: 3 } })
  })

  test('ordinary frames hold the siblings of three replicas, oversize frames those of fifteen', () => {
    expect(frameBounds(1).frameBytesMax).toBe(24 * MIB)
    expect(frameBounds(4 * MIB).frameBytesMax).toBe((12 * 4 + 4) * MIB)
    expect(frameBounds(4 * MIB).oversizeFrameBytesMax).toBe((60 * 4 + 20) * MIB)
    expect(frameBounds(32 * MIB).oversizeFrameBytesMax).toBeLessThan(PART)
    expect(frameBounds(32 * MIB).pendingBytesMax).toBeGreaterThan(frameBounds(32 * MIB).frameBytesMax)
  })
})
