// Fifteen replicas of one key diverge, each up to the sibling byte limit. Their union is larger than a frame for three replicas.

import { expect, test } from 'vitest'
import { REPLICAS_MAX } from '../../../src/core/ring/partition.ts'
import { frameBounds } from '../../../src/link/settings.ts'
import type { Healing } from '../../../src/node/options.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { MIB, nodeOf, Story } from './story.ts'

const SIBLING_BYTES_MAX = 1.75 * MIB
const UNION_BYTES = REPLICAS_MAX * SIBLING_BYTES_MAX
const NO_HEALING = { readRepair: false, handoff: false, antiEntropy: false, readAllRate: 0 }
const OPTIONS = { timeout: 300_000 }

const bytesOn = ({ node }: Host): number => node?.rooms?.storage.memtable.totalBytes ?? 0

async function diverge(healing: Partial<Healing>, siblingBytesMax = SIBLING_BYTES_MAX): Promise<Story> {
  const story = await Story.begin({
    nodes: REPLICAS_MAX,
    partitions: 2,
    memory: true,
    bucket: { n: REPLICAS_MAX },
    healing: { ...NO_HEALING, ...healing },
    limits: { siblingBytesMax, partBytes: 128 << 10 },
    timings: { healingBudgetMs: 5000 },
  })
  const { hosts, network, time } = story.cluster
  for (const a of hosts) for (const b of hosts) if (a !== b) network.cut(a.name, b.name)
  await story.until(() => hosts.every(({ node }) => node?.rooms?.links.members.length === 0))
  for (const host of hosts) await story.write(host, host.name.padEnd(siblingBytesMax), { w: 1 })
  await time.runFor(1000)
  await story.reunite()
  return story
}

async function readAllAndResolve(story: Story): Promise<void> {
  const read = await story.get(story.r1, { r: 'all' })
  expect(read.type === 'found' ? read.versions.length : read).toBe(REPLICAS_MAX)
  await story.write(story.r2, 'resolved', { w: 'all', context: read.type === 'found' ? read.context : 'latest' })
  expect(await story.shows(story.last, { r: 'all' })).toEqual(['resolved'])
}

test('a read returns all siblings, read repair spreads them, and a write resolves them', OPTIONS, async () => {
  expect(UNION_BYTES).toBeGreaterThan(frameBounds(SIBLING_BYTES_MAX).frameBytesMax)
  const story = await diverge({ readRepair: true })
  expect((await story.get(story.r0, { r: 'all' })).type).toBe('found')
  await story.until(() => story.cluster.hosts.every((host) => bytesOn(host) > UNION_BYTES), 10_000)
  await readAllAndResolve(story)
})

test('anti-entropy alone brings all siblings to every replica', OPTIONS, async () => {
  const story = await diverge({ antiEntropy: true })
  await story.until(() => story.cluster.hosts.every((host) => bytesOn(host) > UNION_BYTES), 30_000)
  expect(nodeOf(story.r0).repairStatus().lastError).toBeNull()
})

test('hints beyond what a replica takes wait, and drain once a write resolves the siblings', OPTIONS, async () => {
  const siblingBytesMax = 40_000
  const story = await diverge({ handoff: true }, siblingBytesMax)
  await story.until(() => story.cluster.hosts.every((host) => bytesOn(host) > 4 * siblingBytesMax))
  expect(story.hints(story.r0)).toBeGreaterThan(0)
  await readAllAndResolve(story)
  await story.untilNoHints()
  expect(await story.shows(story.r0, { r: 'all' })).toEqual(['resolved'])
})
