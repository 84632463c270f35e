// A replica with a full disk cannot make a merged write durable. Requests that wait for it must time out, and all
// others must still be served.

import { expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { NO_DISK_FAULTS } from '../../../../../src/simulator/machines/simulated-disk.ts'
import { Scenario } from '../scenario.ts'

const REPAIR = { antiEntropy: false, handoff: false, readAllRate: 1 }
const KITCHEN = { bucket: 'kitchen', key: 'kettle', timeoutMs: 300, r: 2 } as const

const uncoalesced = (host: Host) => host.node!.components!.keyCoordinator

/** Returns a cluster in which read repair has merged the key on r0, which cannot write it to disk. */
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

// A link has a limited number of slots for inbound requests, and stops reading when they are all taken.
test('peer reads that wait for the disk release their link slots when they time out', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, r1, cluster } = scenario
  const gets = Array.from({ length: 200 }, () => uncoalesced(r1).get(KITCHEN))
  const places = (): number => r0.node?.components?.links.status().reduce((sum, { inbound }) => sum + inbound, 0) ?? 0
  await scenario.until(() => places() >= 200)
  for (const { type } of await cluster.time.runToCompletion(Promise.all(gets))) expect(type).toBe('found')
  await scenario.until(() => places() === 0)
  expect(r0.node?.components?.replica.waits.count).toBe(0)
  expect(r0.node?.components?.links.counters.handlerErrors).toBe(0)
  expect(await scenario.shows(r1, { r: 3, timeoutMs: 2000 }, 'other')).toEqual(['calm'])
})

test('local reads that time out leave no waiters behind', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, cluster } = scenario
  // Wait for the read repair to time out first.
  await scenario.until(() => r0.node?.components?.replica.waits.count === 0)
  const gets = Array.from({ length: 200 }, () => uncoalesced(r0).get({ ...KITCHEN, r: 3 }))
  await scenario.until(() => r0.node?.components?.replica.waits.count === 200)
  for (const { type } of await cluster.time.runToCompletion(Promise.all(gets))) expect(type).toBe('quorum-not-met')
  await scenario.until(() => r0.node?.components?.replica.waits.count === 0)
})

test('the replica recovers when space is freed', async () => {
  const scenario = await unsyncedAtR0()
  const { r0, r1 } = scenario
  await scenario.shows(r1, { r: 2 })
  r0.disk.faults = NO_DISK_FAULTS
  await scenario.until(() => r0.node?.components?.storage.isSynced(r0.node.components.storage.lastLsn) === true)
  expect(await scenario.shows(r0, { r: 3 })).toEqual(['late'])
})
