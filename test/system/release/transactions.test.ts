// Transactions wait for the last node of 0.3.0 to be upgraded, and a node can be rolled back once no lock remains.

import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { jsonBody } from '../../../scripts/harness/http-client.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { connect } from '../../../src/clients/client/index.ts'

const WITHIN = { timeout: 180_000 }

test(
  'beside a node of 0.3.0 a transaction is refused, and what earlier ones wrote stays readable',
  WITHIN,
  async ({ skip }) => {
    const { commit } = releaseOf('0.3.0')
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
    using release = checkOut(commit)
    await using cluster = await Cluster.start({ nodes: 2, args: ['--partitions', '8'] })
    const [kept, rolledBack] = [cluster.node(0), cluster.node(1)]
    await cluster.configure('b', { conflict: 'atomic' })
    const keys = ['x', 'y']
    const through = async ({ url }: typeof kept, action: 'read' | 'increment'): Promise<unknown> => {
      await using db = await connect(url, { discover: false, timeout: '60s' })
      const bucket = db.bucket('b')
      return await (action === 'read'
        ? bucket.getMany(keys)
        : bucket.transaction((tx) => keys.map((key) => tx.increment(key))))
    }
    await through(kept, 'increment')
    // A write waits for the key's lock, and with two nodes it reaches both.
    for (const key of keys) await cluster.call(kept, 'POST', `/v1/kv/b/${key}/touch?ttl=1h&timeout=60s`)

    await rolledBack.terminate()
    rolledBack.main = release.main
    await cluster.startNodes([rolledBack])
    await cluster.whole(WITHIN.timeout)
    const ops = keys.map((key) => ({ op: 'delete', key }))
    const { body } = await cluster.http.call(kept.url, 'POST', '/v1/transactions/b', jsonBody({ ops }))
    expect(JSON.parse(body.toString())).toMatchObject({
      status: 409,
      code: 'upgrade-required',
      members: [rolledBack.name],
    })
    for (const node of cluster.nodes) {
      const refusal = { name: 'ConflictError', code: 'upgrade-required', outcome: 'not-applied' }
      await expect(through(node, 'increment')).rejects.toMatchObject(refusal)
      expect(await through(node, 'read')).toEqual([1, 1])
    }
  },
)
