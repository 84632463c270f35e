// A replacement that a node of 0.4.0 has accepted can be cancelled once the last node is upgraded, and not before.

import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { jsonBody } from '../../../scripts/harness/http-client.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'

const WITHIN = { timeout: 300_000 }

test('cancelling a replacement waits for the last node of 0.4.0, and ends the way back', WITHIN, async ({ skip }) => {
  const { commit } = releaseOf('0.4.0')
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  const [upgraded, last] = [cluster.node(0), cluster.node(2)]
  last.main = release.main
  await cluster.startNodes(cluster.nodes)
  await cluster.whole(WITHIN.timeout)
  const path = '/v1/cluster/members/node-1/replace'
  const pendingOn = async (node: typeof last): Promise<number> =>
    (await cluster.json<{ replacements: unknown[] }>(node, '/v1/cluster')).replacements.length
  await cluster.call(last, 'POST', path, jsonBody({ with: 'awaited' }))
  await expect.poll(() => pendingOn(upgraded)).toBe(1)

  const { body } = await cluster.http.call(upgraded.url, 'DELETE', path)
  expect(JSON.parse(body.toString())).toMatchObject({ status: 409, code: 'upgrade-required', members: [last.name] })

  await last.terminate()
  last.main = MAIN
  await cluster.startNodes([last])
  await cluster.whole(WITHIN.timeout)
  await cluster.call(upgraded, 'DELETE', path)
  for (const node of cluster.nodes) await expect.poll(() => pendingOn(node)).toBe(0)

  // The release must not serve from a member table that it cannot read, nor spoil the directory for the next start.
  await last.terminate()
  last.main = release.main
  await expect(cluster.startNodes([last])).rejects.toThrow('places keys differently')
  expect(last.exit?.code).toBe(1)
  last.main = MAIN
  await cluster.startNodes([last])
  expect(await pendingOn(last)).toBe(0)
})
