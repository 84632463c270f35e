// A reported loss names the buckets that may lack keys, and advises a restore of only those.

import { expect, test } from 'vitest'
import { ALL_BUCKETS, type MayName, textOf } from '../../../../../src/core/findings.ts'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import { MIB, nodeOf, Scenario } from '../scenario.ts'

/** Configures the buckets among four members, of which `disks` then lose theirs. */
async function lose(disks: number, buckets: Readonly<Record<string, Partial<BucketSettings>>>) {
  const s = await Scenario.begin({ nodes: 4 })
  const { time, hosts } = s.cluster
  const node = nodeOf(hosts[3])
  const configure = (name: string, settings: Partial<BucketSettings>) =>
    time.runToCompletion(node.putBucket(name, settings))
  for (const [name, settings] of Object.entries(buckets)) await configure(name, settings)
  const lost = hosts.slice(0, disks)
  await s.kill(...lost)
  for (const { disk } of lost) disk.wipe()
  await s.restart(...lost)
  await s.untilFull(...lost)
  const report = async (mayName: MayName = ALL_BUCKETS) => {
    const status = await time.runToCompletion(node.status.pollCluster(mayName))
    const text = textOf(status.findings.find(({ code }) => code === 'keys-lost')!)
    return { status, text, buckets: status.losses?.[0]?.buckets, restore: /"(quorate restore [^"]*)"/.exec(text)?.[1] }
  }
  return { time, node, configure, report }
}

test('the advice spares buckets with another copy, caches, memory buckets and newer buckets', async () => {
  const { time, node, configure, report } = await lose(1, {
    single: { n: 1 },
    "it's $ingle!": { n: 1 },
    triple: { n: 3, conflict: 'lww' },
    cache: { n: 1, conflict: 'lww', eviction: true, maxBytes: MIB },
    memory: { n: 1, durability: 'memory' },
  })
  await configure('newer', { n: 1 })
  const { text, buckets, restore } = await report()
  expect(buckets).toEqual(["it's $ingle!", 'single'])
  expect(restore).toBe(String.raw`quorate restore FILE --bucket 'it'\''s $ingle!' --bucket single`)
  expect(text).toMatch(/Stop the applications.*Restore.*quorate repair --accept-loss/)
  expect(text).not.toContain('without settings')

  const limited = await report((bucket) => bucket === 'single')
  expect(limited).toMatchObject({ buckets: ['single'], restore: undefined })
  expect(JSON.stringify(limited.status)).not.toContain('ingle!')

  for (const bucket of buckets!) await time.runToCompletion(node.clearBucket(bucket))
  expect(await report()).toMatchObject({ buckets: [], restore: undefined })
})

test('a loss with the default n takes in the buckets without settings, and everything only if none is spared', async () => {
  const { configure, report } = await lose(3, { triple: { conflict: 'lww' } })
  expect((await report()).restore).toBe('quorate restore FILE')
  await configure('newer', { conflict: 'lww' })
  const { text, restore } = await report()
  expect(restore).toBe('quorate restore FILE --bucket triple')
  expect(text).toMatch(/all buckets without settings.*--bucket for each/)
})

test('of many buckets, the finding names some and the loss lists all', async () => {
  const { report } = await lose(1, Object.fromEntries(Array.from({ length: 22 }, (_, at) => [`b${at}`, { n: 1 }])))
  const { text, buckets } = await report()
  expect(buckets).toHaveLength(22)
  expect(text).toMatch(/2 more.*--bucket for each/)
})
