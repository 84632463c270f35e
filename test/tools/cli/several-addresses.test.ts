// Every command takes the same list of addresses, unless it acts on the node that it asks.

import { expect, onTestFinished, test } from 'vitest'
import { serve } from '../../clients/client/served-node.ts'
import { type FakeNode, fakeNode, problem, type Ran, type Reply, runCli, saying, SILENCE } from './fake-node.ts'

async function answering(reply: Reply): Promise<FakeNode> {
  const node = await fakeNode(() => reply)
  onTestFinished(() => node.close())
  return node
}

async function stoppedNode(): Promise<FakeNode> {
  const node = await fakeNode(() => SILENCE)
  await node.close()
  return node
}

function cli(line: string, urls: readonly string[]): Promise<Ran> {
  return runCli(line.split(' '), { env: { QUORATE_URL: urls.join(), QUORATE_TOKEN: 'admin' } })
}

test('the commands that ask one node go on to the next if the first is down', async () => {
  const served = `127.0.0.1:${(await serve()).port}`
  const urls = [(await stoppedNode()).url, served]
  const onKeys = ['bucket b conflict=lww', 'put b k v', 'get b k', 'keys b', 'delete b k', 'ring b k']
  const onCluster = ['cluster', 'cluster plan --join new', 'hints', 'hot-keys', 'callers', 'repair --accept-loss']
  for (const line of [...onKeys, ...onCluster]) expect(await cli(line, urls), line).toMatchObject({ status: 0 })
  expect(await cli('repair --status', urls)).toMatchObject({ status: 0, stdout: saying(served) })
})

test.for([
  ['frozen', SILENCE],
  ['starting', problem(503, 'not-ready')],
  ['behind a gateway, and down', { status: 502 }],
] as const)('a node that is %s gets no write', async ([, reply]) => {
  const [first, { port, admin }] = await Promise.all([answering(reply), serve()])
  expect(await cli('put b k v', [first.url, `127.0.0.1:${port}`])).toMatchObject({ status: 0 })
  expect(await admin.bucket('b', { codec: 'text' }).get('k')).toBe('v')
  expect(first.seen.filter(({ url }) => url !== '/readyz')).toEqual([])
})

test('if no node is ready, one that answers gives its reason', async () => {
  const urls = [(await answering(problem(503, 'not-ready'))).url, (await stoppedNode()).url].toReversed()
  expect(await cli('get b k', urls)).toMatchObject({ status: 1, stderr: saying('about not-ready') })
})

test('if no node answers, the error names each', async () => {
  const urls = [(await stoppedNode()).url, (await stoppedNode()).url]
  const { status, stderr } = await cli('cluster', urls)
  expect(status).toBe(1)
  for (const url of urls) expect(stderr).toContain(`no node serves at ${url}`)
})

test.for(['repair', 'repair --wait', 'cluster leave'])('"%s" needs one address', async (line) => {
  const node = await answering({ status: 200 })
  const refusal = saying(/QUORATE_URL lists 2 nodes.*give --url that one address/)
  expect(await cli(line, [node.url, node.url])).toMatchObject({ status: 2, stderr: refusal })
  expect(node.seen).toEqual([])
})
