// The reserved mode of Redis database 0 does not keep a node from being rolled back to a release that lacks reservations.

import { expect, test } from 'vitest'
import { checkOut, whyUnavailable } from '../../../scripts/release/checkout.ts'
import { releaseOf } from '../../../scripts/release/releases.ts'
import { Cluster } from '../../../scripts/harness/cluster.ts'
import { keyUrl, send, storedTexts } from './stored-values.ts'

const WITHIN = { timeout: 180_000 }

test('beside a node of 0.2.0 the bucket is an unconfigured one, also after the upgrade', WITHIN, async ({ skip }) => {
  const { commit } = releaseOf('0.2.0')
  const why = whyUnavailable(commit)
  if (why !== null) skip(why)
  using release = checkOut(commit)
  await using cluster = await Cluster.start({ nodes: 2, args: ['--resp-port', '0', '--partitions', '8'] })
  const [kept, rolledBack] = [cluster.node(0), cluster.node(1)]
  const restart = async (main: string): Promise<void> => {
    await rolledBack.terminate()
    rolledBack.main = main
    await cluster.startNodes([rolledBack])
    await cluster.whole(WITHIN.timeout)
  }
  const settings = (): Promise<unknown> => cluster.json(kept, '/v1/buckets/redis-0')
  await expect.poll(settings, WITHIN).toMatchObject({ conflict: 'atomic' })

  await restart(release.main)
  await expect.poll(settings, WITHIN).toMatchObject({ conflict: 'siblings' })
  expect(await cluster.json(rolledBack, '/v1/buckets?all=true')).toMatchObject({ buckets: [] })
  await send('PUT', `${keyUrl(rolledBack.url, 'redis-0', 'k')}?w=all`, 'old')

  await restart(kept.main)
  expect(await storedTexts(rolledBack.url, 'redis-0', 'k')).toEqual(['old'])
  expect(await settings()).toMatchObject({ conflict: 'siblings' })
})
