// G14 for the changes that wait for a slow disk. The WAL logs a changed record whole, so beside a large sibling even a
// delete adds much.

import { expect, test } from 'vitest'
import { BUCKET, KEY, nodeOf, Scenario } from '../scenario.ts'

const LIMIT = 100_000
const LARGE = 'v'.repeat(5000)

test.each(['puts', 'deletes'])('%s fill the queue of a slow disk only to its limit', async (kind) => {
  const scenario = await Scenario.begin({
    nodes: 3,
    bucket: { durability: 'memory' },
    limits: { pendingBytesMax: LIMIT },
  })
  const { cluster, r0: slow, r1 } = scenario
  const { storage } = slow.node!.components!
  await scenario.write(r1, LARGE)
  const contexts = []
  for (let i = 0; i < 60; i++) contexts.push(await scenario.write(r1, `sibling ${i}`, { w: 'all' }))
  await scenario.until(() => storage.status.stats.pendingBytes === 0)

  const { faults } = slow.disk
  slow.disk.faults = { ...faults, walMs: 3000 }
  let peak = 0
  for (const context of contexts) {
    const options = { bucket: BUCKET, key: KEY, context, timeoutMs: 4000 }
    if (kind === 'puts') await scenario.write(r1, 'new', { context })
    else await cluster.time.runToCompletion(nodeOf(r1).coordinator.delete(options))
    peak = Math.max(peak, storage.status.stats.pendingBytes)
  }
  expect(peak).toBeGreaterThan(LIMIT)
  expect(peak).toBeLessThan(1.4 * LIMIT)

  slow.disk.faults = faults
  await scenario.until(() => !storage.space.isFull)
  const values = await scenario.shows(slow, { r: 'all' })
  expect(new Set(values)).toEqual(new Set(kind === 'puts' ? ['new', LARGE] : [LARGE]))
})
