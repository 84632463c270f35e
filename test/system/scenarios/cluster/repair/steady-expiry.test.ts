// Replicas purge at different moments. Anti-entropy must not take that for damage, and must still find real damage.

import { expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'

const SHORT = { ttlMs: 500 }
const componentsOf = (host: Host) => host.node!.components!

function totalsOf({ cluster }: Scenario): { repaired: number; treeRequests: number; records: number } {
  const totals = { repaired: 0, treeRequests: 0, records: 0 }
  for (const { repairScheduler, links, storage } of cluster.hosts.map(componentsOf)) {
    totals.repaired += repairScheduler.status().keysRepaired
    totals.treeRequests += links.counters.sent.get('request.tree')?.frames ?? 0
    totals.records += storage.memtable.usageOf(BUCKET).keys
  }
  return totals
}

async function loseKeyAt(scenario: Scenario, host: Host): Promise<() => boolean> {
  await scenario.cluster.time.runFor(50)
  const { storage, replica, clusterView } = componentsOf(host)
  const partition = clusterView().ring.partitionIdOf(BUCKET, KEY, 3)
  replica.maintenance.remove(partition, storage.memtable.get(partition, BUCKET, KEY)!)
  return () => storage.memtable.has(partition, BUCKET, KEY)
}

/** Writes ten short-lived keys a second. */
async function churn(scenario: Scenario, seconds: number): Promise<void> {
  const { time } = scenario.cluster
  for (let i = 0; i < 10 * seconds; i++) {
    await scenario.write(scenario.r0, 'brief', SHORT, `at ${time.now}`)
    await time.runFor(100)
  }
}

test.each(['siblings', 'lww', 'atomic', 'counter'] as const)(
  'in mode %s, expiry and deletes count as no repair, and cause few tree walks',
  async (conflict) => {
    const scenario = await Scenario.begin({ nodes: 3, partitions: 32, bucket: { conflict } })
    const { r0, cluster } = scenario
    const keys = 400
    for (let i = 0; i < keys; i++) {
      const key = `k${i}`
      const expiry = i % 2 === 0 ? SHORT : {}
      if (conflict === 'counter') {
        const increment = { bucket: BUCKET, key, by: 1n, timeoutMs: 4000, ...expiry }
        await cluster.time.runToCompletion(nodeOf(r0).coordinator.increment(increment))
      } else await scenario.write(r0, 'brief', expiry, key)
      if (expiry !== SHORT) await scenario.delete(r0, key)
      await cluster.time.runFor(30)
    }
    // A deleted counter keeps a record for a day.
    await scenario.until(() => totalsOf(scenario).records <= (conflict === 'counter' ? 3 * (keys / 2) : 0))
    expect(totalsOf(scenario).repaired).toBe(0)
    expect(totalsOf(scenario).treeRequests).toBeLessThan(keys / 2)
  },
)

test.each([
  { what: 'without an expiry returns within two rounds', options: {}, seconds: 4 },
  { what: 'with an expiry returns at the next full comparison', options: { ttlMs: 3_600_000 }, seconds: 19 },
])('while its partition keeps purging, a lost value $what', async ({ options, seconds }) => {
  const scenario = await Scenario.begin({ nodes: 3, partitions: 1 })
  await scenario.write(scenario.r0, 'boiling', { w: 3, ...options })
  await churn(scenario, 5)
  for (const host of scenario.cluster.hosts) {
    const isRestored = await loseKeyAt(scenario, host)
    await churn(scenario, seconds)
    expect(isRestored()).toBe(true)
    expect([...componentsOf(host).antiEntropy.treeWalks.values()]).toMatchObject([{ repaired: 1 }])
  }
})

test('a repair on request restores a lost value with an expiry at once', async () => {
  const scenario = await Scenario.begin({ nodes: 3, partitions: 1 })
  await scenario.write(scenario.r0, 'boiling', { w: 3, ttlMs: 3_600_000 })
  await churn(scenario, 5)
  const isRestored = await loseKeyAt(scenario, scenario.r1)
  await scenario.cluster.time.runToCompletion(nodeOf(scenario.r1).repairNow())
  expect(isRestored()).toBe(true)
})

test('a delete that a replica has missed counts as a repair', async () => {
  const scenario = await Scenario.begin({ nodes: 3, bucket: { sloppy: false } })
  await scenario.write(scenario.r0, 'boiling', { w: 3 })
  await scenario.cutOff(scenario.r2)
  await scenario.delete(scenario.r0)
  await scenario.cluster.time.runFor(5000)
  for (const { storage } of scenario.cluster.hosts.map(componentsOf))
    for (const hint of storage.hints.all()) storage.hints.remove(hint)
  await scenario.reunite()
  await scenario.until(() => totalsOf(scenario).records === 0)
  expect(totalsOf(scenario).repaired).toBe(1)
})
