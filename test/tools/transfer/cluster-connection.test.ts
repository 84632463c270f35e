// What the transfer commands' connection sends.

import { expect, onTestFinished, test } from 'vitest'
import { ClusterConnection } from '../../../src/tools/transfer/cluster-connection.ts'
import { fakeCluster } from '../cli/fake-node.ts'

test('a request with a JSON body keeps its condition', async () => {
  const node = await fakeCluster(() => ({ status: 404 }))
  onTestFinished(() => node.close())
  await using connection = await ClusterConnection.open([node.url], {}, Infinity, () => {})
  await connection.ask({ method: 'PUT', path: '/v1/buckets/b', headers: { 'if-none-match': '*' }, json: { n: 1 } })
  const { headers } = node.seen.find(({ method }) => method === 'PUT')!
  expect(headers).toMatchObject({ 'if-none-match': '*', 'content-type': 'application/json' })
})
