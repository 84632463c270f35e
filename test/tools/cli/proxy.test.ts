// Commands with --proxy, and the TLS options of their agent with and without it.

import { execFile } from 'node:child_process'
import { createServer as createHttpServer, type RequestListener } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { createServer } from 'node:net'
import { join } from 'node:path'
import tls from 'node:tls'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { WholeClusterClient } from '../../../src/tools/cli/connection/node-client.ts'
import { createClient } from '../../../src/clients/client/index.ts'
import { fingerprintOf } from '../../../src/clients/client/routing/probes.ts'
import { ClusterAgent } from '../../../src/tools/command/agent.ts'
import type { Credentials } from '../../../src/tools/command/credentials.ts'
import { issue, type KeyPair, newAuthority } from '../../../scripts/harness/certificates.ts'
import { forwardProxy } from '../../helpers/forward-proxy.ts'
import { peerPortUrl } from '../../helpers/other-ports.ts'
import { closedPort, listen } from '../../helpers/servers.ts'
import { servedNode } from '../transfer/served-node.ts'
import {
  fakeCluster,
  fakeNode,
  httpServer,
  pageOfLines,
  type Ran,
  type Reply,
  runCli,
  saying,
  type Seen,
} from './fake-node.ts'
import { scratchDirectory } from './started-node.ts'

const MAIN = join(import.meta.dirname, '../../../src/main.ts')
const PASSWORD = 'hunter2'
const withLogin = (url: string, login = `me:${PASSWORD}`): string => url.replace('://', `://${login}@`)
const cli = (line: string, env: Record<string, string> = {}): Promise<Ran> =>
  runCli(line.split(' '), { env, stdin: '{"key":"imported"}\n' })

/** One for each way in which a command reaches a cluster. */
const linesFor = (url: string): string[] => [
  ...['get b k', 'watch b k', 'lock b k -- true', 'export - --bucket b'].map((line) => `--url ${url} ${line}`),
  `bench --keys 1 --concurrency 1 --url ${url}`,
  `mirror --from ${url} --to ${url} --bucket b`,
]

async function expectAllToFail(url: string, proxy: string, message: string): Promise<void> {
  for (const line of linesFor(url)) {
    const ran = await cli(line, { QUORATE_PROXY: proxy })
    expect(ran, line).toEqual({ status: 1, stdout: '', stderr: saying(message) })
    expect(ran.stderr).not.toContain(PASSWORD)
  }
}

test('every command goes through the proxy, with its credentials', async () => {
  const [{ url }, proxy] = await Promise.all([servedNode(), forwardProxy({ credentials: 'me:p@ss/%zz' })])
  const backup = join(scratchDirectory(), 'backup.gz')
  const lines = [
    ...['bucket b changesSeconds=60', 'bucket locks conflict=atomic', 'put b a/../k v', 'get b a/../k', 'keys b'],
    ...['watch b a/../k --limit 1', 'lock locks k -- true', 'cluster', 'ring', 'hints', 'hot-keys', 'repair'],
    'callers',
    ...['import - --bucket b', 'export - --bucket b', `backup ${backup}`, 'delete b imported', `restore ${backup}`],
    'bench --duration 0.1 --keys 1 --concurrency 1',
  ]
  for (const line of lines) {
    proxy.seen.length = 0
    const ran = await cli(`--url ${url} --proxy ${withLogin(proxy.url, 'me:p@ss%2F%zz')} ${line}`)
    expect(ran, line).toMatchObject({ status: 0 })
    expect(proxy.seen, line).not.toEqual([])
  }
})

test('a mirror copies and follows through the proxy, with 20 kB of headers', async () => {
  const proxy = await forwardProxy({ credentials: `me:${PASSWORD}` })
  const [source, target] = await Promise.all([servedNode(), servedNode()])
  await using from = createClient(source.url)
  await using to = createClient(target.url)
  await from.createBucket('b', { changesSeconds: 3600 })
  const described = { meta: { note: 'm'.repeat(5000) }, contentType: `text/plain; a=${'t'.repeat(15_000)}` }
  await from.bucket('b').set('a/../%2F', 'first', described)
  await from.bucket('b').set('gone', 'soon')
  const mirror = `mirror --from ${source.url} --to ${target.url} --bucket b --once --proxy ${withLogin(proxy.url)}`
  expect(await cli(mirror)).toMatchObject({ status: 0, stdout: saying('2 written') })
  await from.bucket('b').delete('gone')
  expect(await cli(mirror)).toMatchObject({ status: 0, stdout: saying('1 deleted') })
  expect((await to.bucket('b').getEntry('a/../%2F')).siblings).toMatchObject([{ value: 'first', ...described }])
  expect(proxy.seen).toContainEqual(saying(`${source.url}/v1/changes/b`))
  expect(proxy.seen).toContainEqual(saying(`${target.url}/v1/batch`))
  for (const flags of ['', ` --proxy ${withLogin(proxy.url)}`])
    expect(await cli(`get b a/../%2F --url ${target.url}${flags}`)).toMatchObject({ stdout: saying('first') })
})

test('HTTP_PROXY and its kin are ignored, and an empty --proxy overrides QUORATE_PROXY', async () => {
  const [node, proxy] = await Promise.all([fakeNode(() => ({ status: 200, body: 'v' })), forwardProxy()])
  onTestFinished(() => node.close())
  const names = ['HTTP_PROXY', 'http_proxy', 'HTTPS_PROXY', 'ALL_PROXY']
  const env = {
    ...process.env,
    ...Object.fromEntries(names.map((name) => [name, proxy.url])),
    NO_PROXY: '',
    no_proxy: '',
  }
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, 'get', 'b', 'k', '--url', node.url], { env })
  expect(stdout).toContain('v')
  expect(await cli(`get b k --url ${node.url} --proxy=`, { QUORATE_PROXY: proxy.url })).toMatchObject({ status: 0 })
  expect(proxy.seen).toEqual([])
})

test('an export retries a node that the proxy reports as down with 500', async () => {
  const failures: Reply[] = [{ status: 500, body: 'Unable to connect' }]
  const answer = ({ url }: Seen): Reply => {
    if (!url.startsWith('/v1/kv/b/')) return pageOfLines({ keys: ['k'] })
    return failures.pop() ?? { status: 200, headers: { 'content-type': 'text/plain' }, body: 'the value' }
  }
  const [node, proxy] = await Promise.all([fakeCluster(answer), forwardProxy()])
  onTestFinished(() => node.close())
  const ran = await cli(`export - --bucket b --quiet --url ${node.url} --proxy ${proxy.url}`)
  expect(ran).toEqual({ status: 0, stdout: saying('the value'), stderr: '' })
})

describe('an error names the proxy, and never its password', () => {
  test.each(['http', 'https'])('if it is down, for an %s node', async (scheme) => {
    const [node, proxy] = [`${scheme}://127.0.0.1:${await closedPort()}`, `http://127.0.0.1:${await closedPort()}`]
    await expectAllToFail(node, withLogin(proxy), `cannot reach the proxy ${proxy}: connection refused; check --proxy`)
  })

  test.each(['http', 'https'])('if it refuses the password, for an %s node', async (scheme) => {
    const { url } = await forwardProxy({ credentials: 'me:other' })
    const message = `through the proxy ${url}: the proxy asks for a valid user name and password`
    await expectAllToFail(`${scheme}://127.0.0.1:${await closedPort()}`, withLogin(url), message)
  })

  test('if it refuses the password with 401', async () => {
    const proxy = await httpServer(() => ({ status: 401 }))
    onTestFinished(() => proxy.close())
    const node = `http://127.0.0.1:${await closedPort()}`
    await expectAllToFail(node, withLogin(proxy.url), 'check the user name and password in --proxy')
  })

  test('if it refuses tunnels', async () => {
    const { url } = await forwardProxy({ refusesTunnels: true })
    const message = `through the proxy ${url}: the proxy answered 403 to the request for a tunnel`
    await expectAllToFail(`https://127.0.0.1:${await closedPort()}`, withLogin(url), message)
  })

  test('if it does not speak HTTP', async () => {
    const port = await listen(createServer((socket) => socket.once('data', () => socket.end('-ERR unknown\r\n'))))
    const url = `http://127.0.0.1:${port}`
    await expectAllToFail(`http://127.0.0.1:${await closedPort()}`, withLogin(url), `through the proxy ${url}: `)
  })

  test('if its certificate is not trusted, although --tls-ca trusts it for nodes', async () => {
    const authority = await newAuthority()
    const { url } = await forwardProxy({ tls: await issue(authority) })
    const env = { QUORATE_PROXY: withLogin(url), QUORATE_TLS_CA: authority.cert }
    const { stderr } = await cli(`get b k --url 127.0.0.1:${await closedPort()}`, env)
    expect(stderr).toContain(`cannot reach the proxy ${url}: its certificate is not trusted`)
  })

  test('if it finds no node', async () => {
    const [{ url }, node] = [await forwardProxy(), `http://127.0.0.1:${await closedPort()}`]
    const stderr = saying(`the proxy ${url} answered 503 "Unable to connect" for ${node}`)
    expect(await cli(`get b k --url ${node} --proxy ${url}`)).toEqual({ status: 1, stdout: '', stderr })
  })

  test.each([
    [`get b k --proxy socks5://me:${PASSWORD}@127.0.0.1`, 2, 'the scheme must be http or https'],
    [`get b k --proxy http://me:1/${PASSWORD}@127.0.0.1`, 2, 'percent-encode'],
    [`get b k --proxy http://me:${PASSWORD}@127.0.0.1:port`, 2, '--proxy is not the URL of a proxy'],
    ['get b k --proxy 3128', 2, 'write http://host:port'],
    [`get b k --proxi=http://me:${PASSWORD}@127.0.0.1`, 2, 'unknown option'],
    [`get b k --proxi=me:${PASSWORD}@127.0.0.1:3128`, 2, 'unknown option'],
    [`get b k --proxy ftp://a --proxy ftp://me:${PASSWORD}@b`, 2, '--proxy is given more than once'],
  ])('in "%s"', async (line, status, message) => {
    const ran = await cli(`${line} --url 127.0.0.1:${await closedPort()}`)
    expect(ran).toEqual({ status, stdout: '', stderr: saying(message) })
    expect(ran.stderr).not.toContain(PASSWORD)
  })
})

test('a peer port is recognized through a proxy', async () => {
  await expectAllToFail(await peerPortUrl(), (await forwardProxy()).url, 'is the peer port of a Quorate node')
})

describe.each([false, true])('TLS (through a proxy: %s)', (isProxied) => {
  const proxyUrl = async (): Promise<string> => (isProxied ? (await forwardProxy()).url : '')
  const certificateFor = (authority: KeyPair, name: string): Promise<KeyPair> =>
    issue(authority, { extensions: [{ name: 'subjectAltName', altNames: [{ type: 2, value: name }] }] })

  test('--tls-ca and --tls-name decide about the certificate, and the token arrives', async () => {
    const authority = await newAuthority()
    const server = createSecureServer(await certificateFor(authority, 'db.example'), ({ headers }, response) =>
      response.writeHead(200, { 'quorate-receipt': 'ring=1' }).end(headers.authorization),
    )
    const get = `get b k --token secret --url https://127.0.0.1:${await listen(server)}`
    const untrusting = { QUORATE_PROXY: await proxyUrl() }
    const env = { ...untrusting, QUORATE_TLS_CA: authority.cert }
    expect(await cli(`${get} --tls-name db.example`, env)).toMatchObject({ stdout: saying('Bearer secret') })
    expect((await cli(`${get} --tls-name other.example`, env)).stderr).toContain('is not valid for 127.0.0.1')
    expect((await cli(`${get} --tls-name db.example`, untrusting)).stderr).toContain(
      'name the certificate of its issuer',
    )
  })

  test('with --tls-ca and a plain URL, a member is followed to HTTPS, and may have the name of a given host', async () => {
    const authority = await newAuthority()
    const members: object[] = []
    const body = { id: 'cluster', clusterFingerprint: fingerprintOf('cluster'), node: 'moved', members }
    const respond: RequestListener = (_request, response) => response.end(JSON.stringify(body))
    const seed = `http://localhost:${await listen(createHttpServer(respond))}`
    const port = await listen(createSecureServer(await certificateFor(authority, 'localhost'), respond))
    const moved = `https://127.0.0.1:${port}`
    members.push({ name: 'moved', clientAddress: `127.0.0.1:${port}`, clientUrl: moved })
    const origin = await proxyUrl()
    const credentials: Credentials = {
      ca: authority.cert,
      ...(isProxied && { proxy: { origin, authorization: null } }),
    }
    await using cluster = new WholeClusterClient([seed], credentials)
    expect((await cluster.client.request('GET', '/healthz', { node: 'moved' })).url).toBe(moved)
  })

  test('closing the agent ends a connection whose handshake gets no answer', async () => {
    const url = `https://127.0.0.1:${await listen(createServer())}`
    const origin = await proxyUrl()
    const connecting = vi.spyOn(tls, 'connect')
    const agent = new ClusterAgent([url], isProxied ? { proxy: { origin, authorization: null } } : {})
    await using db = createClient(url, { ...agent.options, discover: false })
    const asking = db.request('GET', '/').catch((error: unknown) => error)
    await expect.poll(() => connecting).toHaveBeenCalled()
    await agent[Symbol.asyncDispose]()
    expect(connecting.mock.results).toMatchObject([{ value: { destroyed: true } }])
    expect(await asking).toMatchObject({ name: 'UnavailableError' })
  })
})

test.each(['--help', 'get --help', 'import --help', 'mirror --help', 'start --help'])(
  '"quorate %s" does not load undici',
  async (line) => {
    const hook = `import { registerHooks } from 'node:module'
      registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) })`
    const flag = `--import=data:text/javascript,${encodeURIComponent(hook)}`
    const { stderr } = await promisify(execFile)(process.execPath, [flag, MAIN, ...line.split(' ')])
    expect(stderr).toContain('/commander')
    expect(stderr).not.toContain('/undici')
  },
)
