// The progress that `cluster --wait` and the console show for a joining node.

import { expect, test } from 'vitest'
import { Scenario } from './scenario.ts'

test('the share of partitions that have arrived rises with the data, and never falls', async () => {
  const scenario = await Scenario.begin({ nodes: 3, partitions: 128 })
  const { r0, cluster } = scenario
  for (let i = 0; i < 600; i++) await scenario.write(r0, 'v', {}, `key ${i}`)
  const joining = cluster.add()
  for (const { name } of cluster.hosts) cluster.network.setDelay(name, joining.name, 20)
  cluster.start(joining)
  await scenario.until(() => joining.serving)
  const seen: { share: number; keys: number }[] = []
  await scenario.until(() => {
    const { open, done, keys } = joining.node!.components!.repairScheduler.progress
    seen.push({ share: done / (open + done), keys })
    return open === 0
  })
  const shares = seen.map(({ share }) => share)
  expect(shares).toEqual(shares.toSorted((a, b) => a - b))
  expect(new Set(shares).size).toBeGreaterThan(4)
  for (const { share, keys } of seen) expect(Math.abs(share - keys / seen.at(-1)!.keys)).toBeLessThan(0.3)
})
