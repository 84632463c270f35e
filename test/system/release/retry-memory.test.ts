// Numbered writes count once through every node, across an upgrade from 0.5.0 and a rollback to it.

import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { MAIN } from '../../../scripts/harness/node-process.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { numberedKeyOf } from '../../../src/dynamo/coordinator/write/idempotency.ts'

const WITHIN = { timeout: 300_000 }

test(
  'a numbered write counts once in a mixed cluster, after the upgrade and after a rollback',
  WITHIN,
  async ({ skip }) => {
    const { commit } = releaseOf('0.5.0')
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
    using release = checkOut(commit)
    await using cluster = await Cluster.prepare({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
    const last = cluster.node(2)
    const runLastAs = async (main: string): Promise<void> => {
      await last.terminate()
      last.main = main
      await cluster.startNodes([last])
      await cluster.whole(WITHIN.timeout)
    }
    last.main = release.main
    await cluster.startNodes(cluster.nodes)
    await cluster.whole(WITHIN.timeout)
    await cluster.configure('b', { conflict: 'atomic' })

    /** Sends the write through each of the nodes in turn, and returns the distinct sums or error codes. */
    const send = async (number: number, nodes = cluster.nodes): Promise<unknown[]> => {
      const headers = { 'idempotency-key': `"${numberedKeyOf({ client: '0123456789abcdef', number, floor: number })}"` }
      const answers = new Set()
      for (const { url } of nodes) {
        const response = await fetch(`${url}/v1/kv/b/visits/increment?timeout=60s`, { method: 'POST', headers })
        const { value, code } = (await response.json()) as { value?: number; code?: string }
        answers.add(value ?? code)
      }
      return [...answers]
    }
    expect([await send(1), await send(2), await send(1)]).toEqual([[1], [2], [1]])

    await runLastAs(MAIN)
    expect([await send(2), await send(3), await send(4)]).toEqual([[2], [3], [4]])
    expect(await send(3)).toEqual(['retry-too-old'])

    await runLastAs(release.main)
    expect([await send(4), await send(5, cluster.nodes.toReversed())]).toEqual([[4], [5]])
    await using db = await connect(last.url, { discover: false, timeout: '60s' })
    expect(await db.bucket('b').increment('visits')).toBe(6)
  },
)
