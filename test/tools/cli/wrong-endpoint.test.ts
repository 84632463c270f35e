// A command that is pointed at anything but a node's client port fails at once and says what it found.

import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { peerPortUrl, redisPortUrl } from '../../helpers/other-ports.ts'
import { fakeCluster, fakeNode, httpServer, runCli, saying, type Reply } from './fake-node.ts'

const COMMANDS = [
  ...['get b k', 'put b k v', 'delete b k', 'keys b', 'bucket', 'bucket b n=1', 'ring', 'ring b k', 'hints', 'repair'],
  ...['cluster', 'cluster leave', 'cluster leave a', 'cluster remove a', 'import - --bucket b'],
  ...['export --bucket b', 'backup -'],
]

async function expectAllToFail(url: string, message: string): Promise<void> {
  for (const line of COMMANDS) {
    const ran = await runCli([...line.split(' '), '--url', url], { stdin: '{"key":"k"}\n', stdinStaysOpen: true })
    expect(ran, line).toEqual({ status: 1, stdout: '', stderr: saying(message) })
  }
}

async function closedPort(): Promise<string> {
  const server = await httpServer(() => ({ status: 200 }))
  await server.close()
  return server.url
}

test('a closed port', async () => {
  await expectAllToFail(await closedPort(), 'connection refused')
})

test('a peer port', async () => {
  await expectAllToFail(await peerPortUrl(), 'is the peer port of a Quorate node')
})

test('a Redis port', async () => {
  await expectAllToFail(await redisPortUrl(), 'is the Redis port of a Quorate node')
})

test.each<Reply>([
  { status: 200, body: '<html>It works</html>' },
  { status: 200, body: { ok: true } },
  // These have fields that a node sends too.
  { status: 200, body: { id: 'x', members: [null], keys: [{ kid: 'a' }], reports: [1], partitions: 1, rounds: 1 } },
  { status: 200, body: { members: 3, findings: null, keys: 'a', more: true, buckets: {}, n: 'one' } },
  { status: 200, body: { buckets: [{ name: 'photos' }], keys: [{ kid: 'a' }], more: false } },
  { status: 204 },
  { status: 301, headers: { location: '/login' } },
  { status: 404, body: { code: 'not-found' } },
])('another HTTP server that answers $status', async (reply) => {
  const server = await httpServer(() => reply)
  onTestFinished(() => server.close())
  await expectAllToFail(server.url, `is not a Quorate node: it answered ${reply.status}`)
})

test('a server of another protocol', async () => {
  const server = createServer((socket) =>
    socket.on('error', () => {}).once('data', () => socket.end('-ERR unknown\r\n')),
  )
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  await expectAllToFail(`127.0.0.1:${typeof address === 'object' ? address?.port : 0}`, 'does not answer in HTTP')
})

test('an https URL of a node', async () => {
  const node = await fakeNode(() => ({ status: 200 }))
  onTestFinished(() => node.close())
  await expectAllToFail(node.url.replace('http', 'https'), 'does not speak TLS')
})

test('import goes on while one of its nodes answers, and names the others', async () => {
  const node = await fakeCluster(() => ({ status: 201 }))
  onTestFinished(() => node.close())
  const closed = await closedPort()
  const ran = await runCli(['import', '-', '--bucket', 'b', '--key-position', '--url', `${closed}, ${node.url}`], {
    stdin: '[1,2,3]',
  })
  expect(ran).toEqual({
    status: 0,
    stdout: saying('3 of 3 items'),
    stderr: saying(`warning: no node serves at ${closed}`),
  })
})

test('import retries a proxy behind which a node has answered before', async () => {
  const node = await fakeCluster(() => ({ status: 502 }))
  onTestFinished(() => node.close())
  const flags = ['--bucket', 'b', '--concurrency', '1', '--retry-for', '200ms', '--failures-max', '1', '--json']
  const { status, stdout } = await runCli(['import', '-', '--key-position', ...flags, '--url', node.url], {
    stdin: '[1,2,3,4]',
  })
  expect(status).toBe(1)
  expect(JSON.parse(stdout)).toMatchObject({
    failed: 1,
    retries: expect.toSatisfy((count: number) => count > 0) as unknown,
  })
})

test('import does not blame the node for an item that no request can carry', async () => {
  const node = await fakeCluster(() => ({ status: 201 }))
  onTestFinished(() => node.close())
  const stdin = '{"key":"\\ud800"}\n{"key":"k","text":"t","contentType":"a\\nb"}\n'
  const { stdout, stderr } = await runCli(['import', '-', '--bucket', 'b', '--json', '--url', node.url], { stdin })
  expect(JSON.parse(stdout)).toMatchObject({ failed: 2, retries: 0 })
  expect(stderr).toMatch(/unpaired surrogate[^]*content type/)
})
