// A group of transactions is one ordinary transaction, so the nodes of earlier releases commit it too.

import { expect, test } from 'vitest'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { connect } from '../../../src/clients/client/index.ts'

const CALLERS = 16

test.for(['0.4.0', '0.5.0'])(
  'contended transactions of one client each count once on a node of %s',
  { timeout: 180_000 },
  async (version, { skip }) => {
    const { commit } = releaseOf(version)
    const why = whyUnavailable(commit)
    if (why !== null) skip(why)
    using release = checkOut(commit)
    await using cluster = await Cluster.start({ nodes: 1, main: release.main, args: ['--partitions', '8'] })
    await using db = await connect(cluster.node(0).url, { timeout: '60s' })
    const bank = await db.atomic<number>('bank')
    const transfer = (at: number): Promise<number> =>
      bank.transaction(
        async (tx) => {
          const source = (await tx.get('source')) ?? 0
          tx.set('source', source - 1, { keepTtl: true, ttl: '1h' })
          tx.increment('target')
          return source
        },
        { idempotencyKey: `transfer-${at}` },
      )
    const transferAll = () => Promise.all(Array.from({ length: CALLERS }, (_, at) => transfer(at)))
    const seen = await transferAll()
    expect(new Set(seen).size).toBe(CALLERS)
    expect(await transferAll()).toEqual(seen)
    expect(await bank.getMany(['source', 'target'])).toEqual([-CALLERS, CALLERS])

    // The node refuses an expiry that has passed, so the client cancels the commit before it runs the function again.
    await bank.set('brief', 5, { ttl: '1s' })
    await bank.transaction(async (tx) => {
      tx.set('brief', ((await tx.get('brief')) ?? 0) + 1, { keepTtl: true })
      await expect.poll(() => bank.get('brief')).toBeUndefined()
    })
    expect(await bank.get('brief')).toBe(1)
  },
)
