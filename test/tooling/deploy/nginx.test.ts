// The shipped nginx configuration, with only its addresses and paths replaced, in front of nodes with tokens and TLS.

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { createServer, request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { formatAuthFile, hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { connect } from '../../../src/clients/client/index.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import { issue, type KeyPair, newAuthority } from '../../../scripts/harness/certificates.ts'
import { IS_RELEASE } from '../../suites.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const CONFIG = readFileSync(join(ROOT, 'scripts/deploy/nginx.conf'), 'utf8')
const STREAM_MODULE = 'usr/lib/nginx/modules/ngx_stream_module.so'
/** The nginx that `.ci/run` has unpacked, or else an installed one. */
const PREFIX = [join(ROOT, 'node_modules/.cache/nginx'), '/'].find((prefix) => existsSync(join(prefix, STREAM_MODULE)))
const NO_NGINX = ' (skipped: nginx is not installed; Debian, Ubuntu: packages nginx and libnginx-mod-stream)'
const TOKEN = 'secret'

interface Proxy extends AsyncDisposable {
  readonly port: number
  readonly redisPort: number
  /** The content of all its logs. */
  logs(): string
}

describe.skipIf(!PREFIX)(`nginx${PREFIX ? '' : NO_NGINX}`, () => {
  let folder: string
  let ca: string
  let pair: KeyPair
  let cluster: TestCluster
  let proxy: Proxy

  /** `upstreams` has the HTTP port and the Redis port that replace each of db1 to db3. */
  async function startProxy(upstreams: readonly { port: number; sparePort: number }[]): Promise<Proxy> {
    const port = await freeBasePort(1)
    const own = mkdtempSync(join(folder, 'nginx-'))
    chmodSync(own, 0o755)
    const temporary = ['client_body', 'proxy', 'fastcgi', 'scgi', 'uwsgi'].map((name) => `${name}_temp_path ${name};`)
    const config = CONFIG.replace(/^include .*/m, `load_module ${join(PREFIX ?? '', STREAM_MODULE)};`)
      .replace(/^(user|worker_processes|worker_rlimit_nofile) .*/gm, '')
      .replace(/\/run\/|\/var\/log\/nginx\//g, `${own}/`)
      .replace('http {', `http { ${temporary.join(' ')}`)
      .replaceAll('/etc/nginx/quorate', folder)
      .replace('listen 443', `listen 127.0.0.1:${port}`)
      .replace('listen 6379', `listen 127.0.0.1:${port + 1}`)
      .replace('proxy_ssl_name db1', 'proxy_ssl_name localhost')
      .replace(/db(\d):(\d+)/g, (_, number: string, was: string) => {
        const upstream = upstreams[Number(number) - 1]
        return `127.0.0.1:${was === '7480' ? upstream?.port : upstream?.sparePort}`
      })
    writeFileSync(join(own, 'nginx.conf'), config)
    const args = ['-p', own, '-c', 'nginx.conf', '-g', 'daemon off;']
    const nginx: ChildProcess = spawn(join(PREFIX ?? '', 'usr/sbin/nginx'), args, { stdio: ['ignore', 2, 2] })
    const exited = once(nginx, 'exit')
    await until('nginx listens', () => existsSync(join(own, 'nginx.pid')) || nginx.exitCode !== null)
    expect(nginx.exitCode).toBeNull()
    const stop = async (): Promise<void> => {
      if (nginx.kill('SIGTERM')) await exited
    }
    const logs = (): string =>
      globSync(join(own, '*.log'))
        .map((file) => readFileSync(file, 'utf8'))
        .join('')
    return { port, redisPort: port + 1, logs, [Symbol.asyncDispose]: stop }
  }

  function open(method: string, path: string, body = '', headers = {}, { port } = proxy): Promise<IncomingMessage> {
    const all = { authorization: `Bearer ${TOKEN}`, ...headers }
    const options = { host: '127.0.0.1', port, ca, method, path, headers: all, agent: false, maxHeaderSize: 65_536 }
    return new Promise((answered, failed) => request(options, answered).on('error', failed).end(body))
  }

  async function ask(...args: Parameters<typeof open>) {
    const response = await open(...args)
    return { status: response.statusCode, headers: response.headers, body: await text(response) }
  }

  function redis(command: string): Promise<string> {
    const socket = connectTls({ host: '127.0.0.1', port: proxy.redisPort, ca })
    socket.write(`AUTH ${TOKEN}\r\n${command}\r\nQUIT\r\n`)
    return text(socket)
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorate-nginx-'))
    // The workers of an nginx that root starts run as another user.
    chmodSync(folder, 0o755)
    const authority = await newAuthority()
    ca = authority.cert
    pair = await issue(authority)
    const auth = formatAuthFile([{ name: 'ops', scopes: ['admin'], hash: hashToken(TOKEN), createdAt: null }])
    for (const [name, content] of Object.entries({ 'ca.pem': ca, 'cert.pem': pair.cert, 'key.pem': pair.key, auth }))
      writeFileSync(join(folder, name), content, { mode: 0o600 })
    const flags = [`--auth-file=${folder}/auth`, `--tls-cert=${folder}/cert.pem`, `--tls-key=${folder}/key.pem`]
    const limits = [
      '--value-bytes-max=16MiB',
      '--sibling-bytes-max=16MiB',
      '--partitions=16',
      '--trust-proxy=127.0.0.1',
      ...SLOW_FAILURE_DETECTION,
    ]
    const args = ({ sparePort }: { sparePort: number }): string[] => [...flags, ...limits, `--resp-port=${sparePort}`]
    cluster = await startCluster({ memory: true, token: TOKEN, ca, args })
    proxy = await startProxy(cluster.nodes)
  })

  afterAll(async () => {
    await proxy?.[Symbol.asyncDispose]()
    await cluster?.stop()
    rmSync(folder, { recursive: true, force: true })
  })

  test('passes on the most metadata, under any name, and keys with slashes and dots', async () => {
    const meta = { 'quorate-meta-a_b.c': 'x'.repeat(8187) }
    const key = 'a//b/../c d%'
    expect(await ask('PUT', `/v1/kv/meta/${encodeURIComponent(key)}`, 'v', meta)).toMatchObject({ status: 201 })
    expect(await ask('GET', `/v1/kv/meta/${encodeURIComponent(key)}`)).toMatchObject({ body: 'v', headers: meta })
    expect((await ask('GET', '/v1/kv/meta')).body).toContain(JSON.stringify(key))
  })

  test('passes on the largest value', async () => {
    const value = 'v'.repeat(16 * 1024 * 1024)
    expect((await ask('PUT', '/v1/kv/large/k?timeout=60s', value)).status).toBe(201)
    expect((await ask('GET', '/v1/kv/large/k?timeout=60s')).body.length).toBe(value.length)
  })

  test('passes on the largest transaction', async () => {
    await ask('PUT', '/v1/buckets/accounts', '{"conflict":"atomic"}')
    const body = JSON.stringify({ ops: [{ op: 'put', key: 'k', text: 'v' }] }).padEnd(32 * 1024 * 1024)
    expect((await ask('POST', '/v1/transactions/accounts?timeout=60s', body)).status).toBe(200)
  })

  test('has a read timeout above the longest wait that a node accepts', async () => {
    const seconds = Number(/proxy_read_timeout (\d+)s;/.exec(CONFIG)?.[1])
    expect((await ask('GET', `/v1/kv/polls/k/watch?wait=${seconds}`)).status).toBe(400)
  })

  if (IS_RELEASE)
    test('holds a long poll for 90 seconds', async () => {
      expect((await ask('GET', '/v1/kv/polls/k/watch?after=none&wait=90')).status).toBe(304)
    })

  test.for(['a\0b', '../../../../a'])('refuses the key %j in a path, which a batch can carry', async (key) => {
    expect((await ask('GET', `/v1/kv/odd/${encodeURIComponent(key)}`)).status).toBe(400)
    const batch = JSON.stringify({ ops: [{ op: 'get', bucket: 'odd', key }] })
    const { body } = await ask('POST', '/v1/batch', batch, { 'content-type': 'application/json' })
    expect(JSON.parse(body)).toMatchObject({ results: [{ status: 404 }] })
  })

  test('delivers each event of a stream at once', async () => {
    const stream = await open('GET', '/v1/kv/live/k/watch', '', { accept: 'text/event-stream' })
    let events = ''
    stream.on('data', (chunk: Buffer) => (events += chunk.toString()))
    const { headers } = await ask('PUT', '/v1/kv/live/k', 'news')
    await until('the event arrives', () => events.includes(JSON.parse(headers.etag ?? '') as string))
    stream.destroy()
  })

  test('lets the console write, and no other origin', async () => {
    expect((await ask('GET', '/console')).body).toContain('<script')
    const from = (origin: string) => ask('PUT', '/v1/kv/console/k', 'v', { origin })
    expect((await from(`https://127.0.0.1:${proxy.port}`)).status).toBe(201)
    expect((await from('https://other.example')).status).toBe(403)
  })

  // Only Linux has the whole of 127.0.0.0/8 on its loopback interface.
  test.runIf(process.platform === 'linux')(
    'tells the nodes who its client is, whatever the client claims',
    async () => {
      const headers = { authorization: `Bearer ${TOKEN}`, 'x-forwarded-for': '192.0.2.1' }
      const target = { host: '127.0.0.1', port: proxy.port, ca, method: 'PUT', path: '/v1/kv/seen/k' }
      const sent = request({ ...target, headers, agent: false, localAddress: '127.0.0.2' }).end('v')
      await text((await once(sent, 'response'))[0] as IncomingMessage)
      const { callers } = JSON.parse((await ask('GET', '/v1/callers')).body) as { callers: { bucket: string }[] }
      expect(callers.filter(({ bucket }) => bucket === 'seen')).toMatchObject([{ address: '127.0.0.2' }])
    },
  )

  test('serves the client and Redis', async () => {
    await using db = await connect(`https://127.0.0.1:${proxy.port}`, { token: TOKEN, ca, discover: false })
    await db.bucket('carts').set('erin', ['milk'])
    expect(await db.bucket('carts').get('erin')).toEqual(['milk'])
    expect(await redis('INCR visits')).toBe('+OK\r\n:1\r\n+OK\r\n')
  })

  test.for([
    ['PUT', 1],
    ['DELETE', 1],
    ['POST', 1],
    ['GET', 2],
  ] as const)('after a node has received a %s but not answered, the attempts end at %i', async ([method, times]) => {
    let received = 0
    await using dying = createServer(pair, ({ socket }) => {
      received++
      socket.destroy()
    })
    await once(dying.listen(0, '127.0.0.1'), 'listening')
    const { port } = dying.address() as AddressInfo
    await using other = await startProxy(cluster.nodes.map(() => ({ port, sparePort: port })))
    expect([(await ask(method, '/v1/kv/b/k', '', {}, other)).status, received]).toEqual([502, times])
    await expect.poll(() => other.logs()).toContain(`${method} 502 from 127.0.0.1:${port}`)
    expect(other.logs()).not.toContain('/v1/kv')
  })

  test('fails no request while a node is dead, and logs the node but no key', async () => {
    await cluster.kill(1)
    for (const at of [1, 2, 3, 4, 5, 6]) {
      const value = String(at).repeat(100_000)
      expect((await ask('PUT', `/v1/kv/down/${at}`, value)).status).toBe(201)
      expect((await ask('GET', `/v1/kv/down/${at}`)).body).toBe(value)
      expect(await redis('INCR down')).toContain(`:${at}\r\n`)
    }
    expect(proxy.logs()).toContain(`from 127.0.0.1:${cluster.nodes[1]?.port}`)
    expect(proxy.logs()).not.toMatch(/down|\/v1\//)
  })
})
