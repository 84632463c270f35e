// Members that have just been cut off still count as reachable. A write with several steps must still reach fallbacks.

import { expect, test } from 'vitest'
import { Scenario } from './scenario.ts'

test.each(['siblings', 'lww'] as const)(
  'an idempotent write in %s reaches fallbacks within a timeout of a few round trips',
  async (conflict) => {
    const scenario = await Scenario.begin({ nodes: 6, bucket: { conflict } })
    const { cluster, r0, r1, r2, f, last } = scenario
    await scenario.write(last, 'old', { w: 'all' })
    await cluster.time.runFor(3000)
    for (const { name } of cluster.hosts) cluster.network.setDelay(last.name, name, 10)
    for (const { name } of [r0, r1, r2, f]) cluster.network.cut(last.name, name)
    const outcome = await scenario.put(last, 'new', { idempotencyKey: 'once', timeoutMs: 80 })
    expect(outcome).toMatchObject({ type: 'stored', receipt: { guarantee: 'sloppy', hinted: 2 } })
  },
)

test('members that were silent during one write make no later write sloppy', async () => {
  const scenario = await Scenario.begin()
  const { cluster, r0, r1, r2, last } = scenario
  await scenario.write(last, 'old', { w: 'all' })
  for (const { name } of [r0, r1, r2]) cluster.network.setDelay(last.name, name, 30)
  const within = async (timeoutMs: number): Promise<string> =>
    (await scenario.put(last, 'new', { idempotencyKey: `${timeoutMs}`, timeoutMs })).receipt.guarantee
  expect([await within(40), await within(4000)]).toEqual(['sloppy', 'strict'])
})
