// A home whose disk has no room cannot sync what it merged: whoever waits for that gives up in time, and everybody else is served.

import { expect, test } from 'vitest'
import { NO_DISK_FAULTS } from '../../../src/simulator/simulated-disk.ts'
import { nodeOf, Scenario } from './scenario.ts'

const REPAIR = { antiEntropy: false, handoff: false, readAllRate: 1 }
const KITCHEN = { bucket: 'kitchen', key: 'kettle', timeoutMs: 300, r: 2 } as const

/** r0 has merged the key, by a read's repair, and cannot sync it. */
async function unsyncedAtR0(): Promise<Scenario> {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: REPAIR })
  const { r0, r1 } = scenario
  await scenario.write(r1, 'calm', { w: 3 }, 'other')
  await scenario.cutOff(r0)
  await scenario.write(r1, 'late')
  await scenario.reunite()
  r0.disk.faults = { ...NO_DISK_FAULTS, capacityBytes: r0.disk.usedBytes }
  await scenario.shows(r1, { r: 2 })
  await scenario.until(() => scenario.records(r0) === 2)
  return scenario
}

// Found by a review: each took one of the places that its link has for requests under way, and for good; then the link read no more.
test('reads of others that wait for the disk give their places up when their time is over', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, r1, cluster } = scenario
  const gets = Array.from({ length: 200 }, () => nodeOf(r1).coordinator.get(KITCHEN))
  const places = (): number => r0.node?.components?.links.status().reduce((sum, { inbound }) => sum + inbound, 0) ?? 0
  await scenario.until(() => places() >= 200)
  for (const { type } of await cluster.time.runToCompletion(Promise.all(gets))) expect(type).toBe('found')
  await scenario.until(() => places() === 0)
  expect(r0.node?.components?.replica.waits.count).toBe(0)
  expect(r0.node?.components?.links.counters.handlerErrors).toBe(0)
  expect(await scenario.shows(r1, { r: 3, timeoutMs: 2000 }, 'other')).toEqual(['calm'])
})

test('reads through the node itself leave nothing behind', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, cluster } = scenario
  // The repair has a time of its own.
  await scenario.until(() => r0.node?.components?.replica.waits.count === 0)
  const gets = Array.from({ length: 200 }, () => nodeOf(r0).coordinator.get({ ...KITCHEN, r: 3 }))
  await scenario.until(() => r0.node?.components?.replica.waits.count === 200)
  for (const { type } of await cluster.time.runToCompletion(Promise.all(gets))) expect(type).toBe('quorum-not-met')
  await scenario.until(() => r0.node?.components?.replica.waits.count === 0)
})

test('when there is room again, all is as it was', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, r1 } = scenario
  await scenario.shows(r1, { r: 2 })
  r0.disk.faults = NO_DISK_FAULTS
  await scenario.until(() => r0.node?.components?.storage.isSynced(r0.node.components.storage.lastLsn) === true)
  expect(await scenario.shows(r0, { r: 3 })).toEqual(['late'])
})
