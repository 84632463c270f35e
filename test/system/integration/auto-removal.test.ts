// Five real nodes under load replace a dead host by a new one, without a command.

import { expect, test } from 'vitest'
import { CHANGED_WITHIN_MS, Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { kvPath } from '../../../scripts/harness/http-client.ts'
import type { ClusterStatus, Overview, RingStatus } from '../../../src/support/schemas/status.ts'

const ARGS = ['--partitions', '32', '--remove-after', '5s', '--hosts-min', '5', ...SLOW_FAILURE_DETECTION]
const MODES = ['siblings', 'lww', 'atomic']
const WAIT = { timeout: CHANGED_WITHIN_MS, interval: 200 }

test('a new host replaces a dead one, and every write has three replicas again', { timeout: 600_000 }, async () => {
  await using cluster = await Cluster.start({ nodes: 5, args: ARGS })
  for (const conflict of MODES) await cluster.configure(conflict, { conflict })
  const sent = new Map<string, boolean>()
  let isLoaded = true
  const writers = MODES.map(async (bucket) => {
    for (let i = 0; isLoaded; i++) {
      const [path, { url }] = [kvPath(bucket, `key-${i}`), cluster.node(i % cluster.nodes.length)]
      const answer = await cluster.http.tryCall(url, 'PUT', path, { body: path })
      sent.set(path, answer !== null && answer.status < 300)
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  })
  try {
    await expect.poll(() => sent.size, WAIT).toBeGreaterThan(100)
    await cluster.node(0).kill()
    cluster.nodes = cluster.nodes.slice(1)
    for (const node of cluster.nodes)
      await expect
        .poll(async () => (await cluster.json<ClusterStatus>(node, '/v1/cluster')).removals, WAIT)
        .toMatchObject([
          { host: 'node-0', remainingMs: 0, obstacle: expect.stringContaining('--hosts-min is 5') as unknown },
        ])
    const guest = await cluster.guest()
    await cluster.startNodes([guest], ...ARGS)
    cluster.nodes = [...cluster.nodes, guest]
    await cluster.untilStable()
  } finally {
    isLoaded = false
    await Promise.all(writers)
  }

  const asked = cluster.node(2)
  const { members, preferenceLists } = await cluster.json<RingStatus>(asked, '/v1/ring')
  expect(members.map(({ name }) => name).sort()).toEqual(cluster.nodes.map(({ name }) => name).sort())
  expect(preferenceLists.map((list) => new Set(list).size)).toEqual(Array(32).fill(3))
  const overview = () => cluster.json<Overview>(asked, '/v1/overview')
  expect(JSON.stringify((await overview()).events)).toContain('The automatic removal of node-0 began')

  // The copies are counted before any read can repair them, and once the old replicas have dropped theirs.
  const acknowledged = [...sent.keys()].filter((path) => sent.get(path))
  expect(acknowledged.length).toBeGreaterThan(sent.size / 2)
  await expect
    .poll(async () => (await overview()).reports.reduce((sum, { vitals }) => sum + (vitals?.keys ?? NaN), 0), WAIT)
    .toSatisfy((copies: number) => copies >= 3 * acknowledged.length && copies <= 3 * sent.size)
  for (const path of acknowledged)
    await expect.poll(async () => (await cluster.call(asked, 'GET', `${path}?r=all`)).body.toString(), WAIT).toBe(path)
})
