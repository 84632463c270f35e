// A failure that lies in the node or in a proxy is retried, and never costs an export a key.

import { expect, onTestFinished, test } from 'vitest'
import { fakeCluster, problem, type Reply, runCli, saying, type Seen } from '../cli/fake-node.ts'

test.each<[string, Reply]>([
  ['one of its nodes has moved to TLS', problem(400, 'tls-required')],
  ['a node is overloaded', problem(429, 'overloaded')],
  ['a proxy has lost its node', { status: 502, body: 'Bad Gateway' }],
])('an export reads a key again if %s', async (_, failure) => {
  const failures = [failure]
  const answer = ({ url }: Seen): Reply => {
    if (!url.startsWith('/v1/kv/notes/')) return { status: 200, body: { keys: ['k'], more: false } }
    return failures.pop() ?? { status: 200, headers: { 'content-type': 'text/plain' }, body: 'the value' }
  }
  const nodes = await Promise.all([fakeCluster(answer), fakeCluster(answer)])
  for (const node of nodes) onTestFinished(() => node.close())
  const urls = nodes.map(({ url }) => url).join()
  const ran = await runCli(['export', '-', '--bucket', 'notes', '--quiet', '--url', urls])
  expect(ran).toEqual({ status: 0, stdout: saying('the value'), stderr: '' })
})
