import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../../../src/core/membership/bucket-settings.ts'
import { singleCopyFindings } from '../../../../src/server/node/status/single-copies.ts'
import { serve } from '../../../clients/client/served-node.ts'
import { runCli, saying } from '../../../tools/cli/fake-node.ts'
import { startCluster } from '../../http/in-memory-node.ts'

test('the warning needs three hosts, not three processes, and names at most twenty buckets', () => {
  const entry = { settings: { ...DEFAULT_BUCKET, n: 1 }, generation: 0, revision: 1 }
  const buckets = new Map(Array.from({ length: 23 }, (_, at) => [`b${10 + at}`, entry]))
  const on = (...hosts: number[]): string[] =>
    singleCopyFindings(
      hosts.map((host, at) => ({ name: `m${at}`, peerAddress: `10.0.0.${host}:${7481 + at}` })),
      buckets,
      () => true,
    ).map(({ message }) => message)
  expect(on(1, 1, 2, 2)).toEqual([])
  expect(on(1, 1, 2, 3)).toEqual([saying(/"b29" and 3 more have .* 3 hosts/)])
})

test('the status names the durable buckets with n=1 that the token may know of, until they are deleted', async () => {
  const { admin, accept, port } = await serve('siblings', (await startCluster())[0])
  for (const [name, settings] of Object.entries({ a: {}, b: {}, c: { n: 2 }, d: { durability: 'memory' } } as const))
    await admin.createBucket(name, { n: 1, ...settings })
  const seenWith = async (scope: string, path = '/v1/cluster'): Promise<unknown> => {
    accept(['admin'], [scope])
    return (await admin.request('GET', path)).json()
  }
  const both = { warnings: [saying('buckets "a", "b" have only one copy')] }
  expect(await seenWith('read:c')).toMatchObject({ warnings: [] })
  expect(await seenWith('read:b')).toMatchObject({ warnings: [saying('bucket "b" has')] })
  expect(await seenWith('monitor', '/v1/overview')).toMatchObject({ cluster: both })
  expect(await seenWith('admin')).toMatchObject(both)
  const ran = await runCli(['cluster', '--url', `127.0.0.1:${port}`, '--token', 'admin'])
  expect(ran).toMatchObject({ status: 0, stderr: saying(/"a", "b" .*mirror --bucket NAME --into NEW/) })
  await expect(admin.createBucket('a', { n: 3 })).rejects.toThrow('mirror --bucket NAME --into NEW')
  for (const name of ['a', 'b']) await admin.deleteBucket(name)
  expect(await seenWith('admin')).toMatchObject({ warnings: [] })
})
