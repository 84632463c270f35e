// A bucket with values=memory keeps a rollback possible, although the older release does not know the setting.

import { expect, test } from 'vitest'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { configure, keyUrl, send, storedTexts } from './stored-values.ts'

const WITHIN = { timeout: 180_000 }

test('a node of 0.2.0 serves the bucket, and has the setting again after its upgrade', WITHIN, async ({ skip }) => {
  const { commit } = releaseOf('0.2.0')
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  await using cluster = await Cluster.start({ nodes: 2, args: ['--partitions', '8'] })
  const [kept, rolledBack] = [cluster.node(0), cluster.node(1)]
  const restart = async (main: string): Promise<void> => {
    await rolledBack.terminate()
    rolledBack.main = main
    await cluster.startNodes([rolledBack])
    await cluster.whole(WITHIN.timeout)
  }
  await configure(kept.url, 'files', { values: 'memory' })

  await restart(release.main)
  for (const { url, name } of [kept, rolledBack]) await send('PUT', `${keyUrl(url, 'files', 'k')}?w=all`, name)
  expect(await storedTexts(rolledBack.url, 'files', 'k')).toEqual([kept.name, rolledBack.name])
  // This makes the older node store its table without the setting.
  await configure(rolledBack.url, 'other', { r: 1 })

  await restart(kept.main)
  for (const node of [kept, rolledBack])
    await expect.poll(() => cluster.json(node, '/v1/buckets/files'), WITHIN).toMatchObject({ values: 'memory' })
})
