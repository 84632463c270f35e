// The progress that `cluster --wait` and the console show for a joining node.

import { expect, test } from 'vitest'
import { Scenario } from '../scenario.ts'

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

test.each(['join', 'leave'])('a %s says for which member or link it waits, and what to do', async (type) => {
  const scenario = await Scenario.begin({ nodes: 4 })
  const { r0, r1, r2, f, cluster } = scenario
  const warnings = async () => {
    await cluster.time.runFor(3000)
    return (await cluster.time.runToCompletion(r0.node!.status.transfers())).warnings
  }
  await scenario.kill(r1)
  if (type === 'join') cluster.start(cluster.add())
  else {
    const leave = r0.node!.changeMembers([{ type: 'leave', name: f.name }], true)
    expect(await cluster.time.runToCompletion(leave)).toMatchObject({ plan: { warnings: { length: 1 } } })
  }
  expect(await warnings()).toEqual([expect.stringMatching(`waiting for ${r1.name}. .*cluster remove ${r1.name}`)])
  cluster.network.cut(r1.name, r2.name)
  cluster.start(r1)
  expect(await warnings()).toContain(
    `A membership change is waiting for the link from ${r2.name} to ${r1.name}. Repair the network between them.`,
  )
  await scenario.reunite()
  expect(await warnings()).toEqual([])
})
