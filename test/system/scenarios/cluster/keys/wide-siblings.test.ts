// Fifteen replicas of one key diverge, each up to the sibling byte limit. Their union is larger than a frame for three
// replicas.

import { expect, test } from 'vitest'
import { REPLICAS_MAX } from '../../../../../src/core/ring/partition.ts'
import { frameBounds } from '../../../../../src/dynamo/link/settings.ts'
import type { RepairOptions } from '../../../../../src/server/node/options.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { MIB, nodeOf, Scenario } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const SIBLING_BYTES_MAX = 1.75 * MIB
const UNION_BYTES = REPLICAS_MAX * SIBLING_BYTES_MAX
const NO_REPAIR = { readRepair: false, handoff: false, antiEntropy: false, readAllRate: 0 }

const bytesOn = ({ node }: Host): number => node?.components?.storage.memtable.totalBytes ?? 0

async function diverge(repairOptions: Partial<RepairOptions>, siblingBytesMax = SIBLING_BYTES_MAX): Promise<Scenario> {
  const scenario = await Scenario.begin({
    nodes: REPLICAS_MAX,
    partitions: 2,
    memory: true,
    bucket: { n: REPLICAS_MAX },
    repairOptions: { ...NO_REPAIR, ...repairOptions },
    limits: { siblingBytesMax, partBytes: 128 << 10 },
    timings: { repairBudgetMs: 5000 },
  })
  const { hosts, network, time } = scenario.cluster
  for (const a of hosts) for (const b of hosts) if (a !== b) network.cut(a.name, b.name)
  await scenario.until(() => hosts.every(({ node }) => node?.components?.links.members.length === 0))
  for (const host of hosts) await scenario.write(host, host.name.padEnd(siblingBytesMax), { w: 1 })
  await time.runFor(1000)
  await scenario.reunite()
  return scenario
}

async function readAllAndResolve(scenario: Scenario): Promise<void> {
  const read = await scenario.get(scenario.r1, { r: 'all' })
  expect(read.type === 'found' ? read.versions.length : read).toBe(REPLICAS_MAX)
  await scenario.write(scenario.r2, 'resolved', { w: 'all', context: read.type === 'found' ? read.context : 'latest' })
  expect(await scenario.shows(scenario.last, { r: 'all' })).toEqual(['resolved'])
}

if (IS_RELEASE)
  test('a read returns all siblings, read repair spreads them, and a write resolves them', async () => {
    expect(UNION_BYTES).toBeGreaterThan(frameBounds(SIBLING_BYTES_MAX).frameBytesMax)
    const scenario = await diverge({ readRepair: true })
    expect((await scenario.get(scenario.r0, { r: 'all' })).type).toBe('found')
    await scenario.until(() => scenario.cluster.hosts.every((host) => bytesOn(host) > UNION_BYTES), 10_000)
    await readAllAndResolve(scenario)
  })

if (IS_RELEASE)
  test('anti-entropy alone brings all siblings to every replica', async () => {
    const scenario = await diverge({ antiEntropy: true })
    await scenario.until(() => scenario.cluster.hosts.every((host) => bytesOn(host) > UNION_BYTES), 30_000)
    expect(nodeOf(scenario.r0).status.repair().lastError).toBeNull()
  })

test('hints beyond what a replica takes wait, and drain once a write resolves the siblings', async () => {
  const siblingBytesMax = 40_000
  const scenario = await diverge({ handoff: true }, siblingBytesMax)
  await scenario.until(() => scenario.cluster.hosts.every((host) => bytesOn(host) > 4 * siblingBytesMax))
  expect(scenario.hints(scenario.r0)).toBeGreaterThan(0)
  await readAllAndResolve(scenario)
  await scenario.untilNoHints()
  expect(await scenario.shows(scenario.r0, { r: 'all' })).toEqual(['resolved'])
})
