// TLS on the client port: what clients see, replacing the certificate, and the limits on connections.

import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { Client } from 'undici'
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { loadSecurity } from '../../../src/tools/cli/startup/node-security.ts'
import { connect as connectClient } from '../../../src/clients/client/index.ts'
import type { HttpLimits } from '../../../src/server/http/limits.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { issue, type KeyPair, newAuthority } from '../../../scripts/harness/certificates.ts'
import { runCli, saying } from '../../tools/cli/fake-node.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'
import { recordingLogger } from '../../helpers/recording-logger.ts'
import { exchange } from './exchange.ts'
import { startNode } from './in-memory-node.ts'

let authority: KeyPair
let pair: KeyPair
beforeAll(async () => {
  authority = await newAuthority()
  pair = await issue(authority)
})

async function start(given: { pair?: KeyPair; allowsPlainHttp?: boolean; limits?: Partial<HttpLimits> } = {}) {
  const directory = scratchDirectory()
  const [tlsCert = '', tlsKey = '', caFile = ''] = ['cert', 'key', 'ca'].map((name) => join(directory, `${name}.pem`))
  writeFileSync(tlsCert, (given.pair ?? pair).cert)
  writeFileSync(tlsKey, (given.pair ?? pair).key)
  writeFileSync(caFile, authority.cert)
  const logger = recordingLogger()
  const security = await loadSecurity({ authFile: null, tlsCert, tlsKey }, logger, 5)
  const node = await startNode()
  const tls = { certificate: security.certificate!, allowsPlainHttp: given.allowsPlainHttp ?? false }
  const server = await createHttpServer({
    node,
    host: '127.0.0.1',
    port: 0,
    logger: null,
    tls,
    limits: given.limits ?? {},
  })
  onTestFinished(() => {
    security.stop()
    return server.close(0)
  })
  const secure = async () => {
    const socket = connectTls({ port: server.port, host: '127.0.0.1', ca: authority.cert })
    await once(socket, 'secureConnect')
    return socket.on('error', () => {})
  }
  const install = ({ cert, key }: KeyPair): void => {
    writeFileSync(tlsKey, key)
    writeFileSync(tlsCert, cert)
  }
  const isUsing = ({ cert }: KeyPair): boolean => tls.certificate().cert.toString() === cert
  return { node, server, logger, tlsCert, tlsKey, caFile, secure, install, isUsing }
}

/** Valid between these numbers of days from now. */
const days = (from: number, to: number) => ({
  notBeforeDate: new Date(Date.now() + from * 86_400_000),
  notAfterDate: new Date(Date.now() + to * 86_400_000),
})

/** A valid certificate, followed by that of its issuer. */
async function chain(issuerDays: ReturnType<typeof days>): Promise<KeyPair & { issuer: KeyPair }> {
  const issuer = await newAuthority({ ca: authority, ...issuerDays })
  const { cert, key } = await issue(issuer)
  return { cert: `${cert}\n${issuer.cert}`, key, issuer }
}

function setClock(daysFromNow: number): void {
  vi.setSystemTime(days(0, daysFromNow).notAfterDate)
  onTestFinished(() => void vi.useRealTimers())
}

async function readAll(socket: Socket): Promise<string> {
  let text = ''
  socket.on('data', (chunk: Buffer) => (text += chunk.toString('latin1'))).on('error', () => {})
  await new Promise((closed) => socket.once('close', closed))
  return text
}

const statuses = (text: string): number[] =>
  [...text.matchAll(/HTTP\/1\.1 (\d{3})/g)].map(([, status]) => Number(status))

test('the command line works with --tls-ca, and says what is wrong without it or with http://', async () => {
  const { node, server, caFile } = await start()
  expect(server.address).toMatch(/^https:/)
  const put = (...args: string[]) => runCli(['put', 'b', 'k', 'v', ...args])
  expect(await put('--url', server.address)).toMatchObject({ status: 1, stderr: saying(/is not trusted.*--tls-ca/) })
  const plain = server.address.replace('https', 'http')
  expect((await put('--url', plain)).stderr).toContain(`use --url ${server.address}`)
  const read = async (): Promise<unknown> => {
    await using db = await connectClient(plain)
    return await db.bucket('b').get('k')
  }
  await expect(read()).rejects.toMatchObject({ code: 'tls-required' })
  expect(node.asked).toEqual([])
  expect(await put('--url', `127.0.0.1:${server.port}`, '--tls-ca', caFile)).toMatchObject({ status: 0 })
  const env = { QUORATE_URL: server.address, QUORATE_TLS_CA: caFile }
  expect(await runCli(['get', 'b', 'k'], { env })).toMatchObject({ status: 0, stdout: 'v' })
})

test('the command line explains an expired certificate, and one for another name', async () => {
  const expired = { notBeforeDate: new Date('2020-01-01'), notAfterDate: new Date('2021-01-01') }
  const elsewhere = {
    extensions: [{ name: 'subjectAltName' as const, altNames: [{ type: 2 as const, value: 'db.example' }] }],
  }
  for (const [options, message] of [
    [expired, 'is not valid now'],
    [elsewhere, 'is not valid for 127.0.0.1'],
  ] as const) {
    const { server, caFile, logger } = await start({ pair: await issue(authority, options) })
    expect((await runCli(['hints', '--url', server.address, '--tls-ca', caFile])).stderr).toContain(message)
    const named = await runCli([
      'hints',
      '--url',
      server.address,
      '--tls-ca',
      authority.cert,
      '--tls-name',
      'db.example',
    ])
    expect(named.status).toBe(options === expired ? 1 : 0)
    expect(logger.text().includes('has expired')).toBe(options === expired)
  }
})

test('pipelined requests and large values work over TLS, and beside it with --allow-plain-http', async () => {
  const { server, secure } = await start({ allowsPlainHttp: true })
  const value = 'v'.repeat(300_000)
  const requests = (key: string): string =>
    `GET /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\n\r\n`.repeat(200) +
    `PUT /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\nContent-Length: ${value.length}\r\n\r\n${value}` +
    `GET /v1/kv/b/${key} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`
  const socket = await secure()
  socket.write(requests('secure'))
  for (const text of [await readAll(socket), await exchange(server.port, requests('plain'))]) {
    expect(statuses(text)).toEqual([...Array.from({ length: 200 }, () => 404), 201, 200])
    expect(text.endsWith(`\r\n\r\n${value}`)).toBe(true)
  }
})

test('replacing the certificate drops no request, and a half-replaced pair keeps the old one', async () => {
  const { server, logger, tlsCert, tlsKey, secure } = await start()
  const served = async (): Promise<string> => {
    const socket = await secure()
    const { fingerprint256 } = socket.getPeerCertificate()
    socket.destroy()
    return fingerprint256
  }
  const results: unknown[] = []
  let isRunning = true
  let connects = 0
  // One client keeps its connection, and the other opens a new one for each request.
  const load = [false, true].map(async (reset) => {
    const client = new Client(server.address, { connect: { ca: authority.cert, maxCachedSessions: 0 } })
    if (!reset) client.on('connect', () => connects++)
    const request = { method: 'GET', path: '/readyz', reset } as const
    while (isRunning)
      results.push(
        await client.request(request).then(({ statusCode, body }) => body.dump().then(() => statusCode), String),
      )
    await client.close()
  })
  const underLoad = (): Promise<unknown> => {
    const goal = results.length + 20
    return vi.waitUntil(() => results.length > goal)
  }
  await underLoad()
  const next = await issue(authority)
  writeFileSync(tlsCert, next.cert)
  await vi.waitUntil(() => logger.text().includes('is not the key of the first certificate'))
  await underLoad()
  expect(await served()).toBe(new X509Certificate(pair.cert).fingerprint256)
  writeFileSync(tlsKey, next.key)
  await vi.waitUntil(async () => (await served()) === new X509Certificate(next.cert).fingerprint256)
  await underLoad()
  isRunning = false
  await Promise.all(load)
  expect([...new Set(results), connects]).toEqual([200, 1])
})

test.each([
  ['an expired certificate', () => issue(authority, days(-10, -1)), 'the certificate has expired on'],
  ['one that is not valid yet', () => issue(authority, days(1, 10)), 'the certificate is not valid before'],
  ['one whose issuer has expired', () => chain(days(-10, -1)), "the issuer's certificate"],
  ['one whose issuer is not valid yet', () => chain(days(1, 10)), "the issuer's certificate"],
])('%s does not replace a valid one', async (_, make, problem) => {
  const { logger, secure, install, isUsing } = await start()
  install(await make())
  await vi.waitUntil(() => logger.text().includes(problem))
  ;(await secure()).destroy()
  expect(isUsing(pair)).toBe(true)
})

test('a certificate that is installed early is used once it is valid', async () => {
  const { logger, install, isUsing } = await start()
  const early = await issue(authority, days(1, 10))
  install(early)
  await vi.waitUntil(() => logger.text().includes('is not valid before'))
  setClock(2)
  await expect.poll(() => isUsing(early)).toBe(true)
})

test('a certificate with an expired issuer replaces an expired one, and not the other way round', async () => {
  const [expired, doubtful] = [await issue(authority, days(-10, -1)), await chain(days(-10, -1))]
  const { logger, install, isUsing } = await start({ pair: expired })
  install(doubtful)
  await vi.waitUntil(() => isUsing(doubtful))
  install(expired)
  await vi.waitUntil(() => logger.text().includes('.pem, the certificate has expired'))
  expect(isUsing(doubtful)).toBe(true)
})

test('the expiry metric follows the chain in use, and ignores certificates that are no part of it', async () => {
  const { server, install, isUsing } = await start({ allowsPlainHttp: true })
  const metric = async (): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text()
    return Number(/^quorate_tls_certificate_expiry_timestamp_seconds (.+)/m.exec(text)?.[1])
  }
  const endOf = ({ cert }: KeyPair): number => new X509Certificate(cert).validToDate.getTime() / 1000
  expect(await metric()).toBe(endOf(pair))
  const { cert, key, issuer } = await chain(days(-1, 3))
  const next = { cert: `${cert}\n${(await newAuthority(days(-10, -1))).cert}\n${authority.cert}`, key }
  install(next)
  await vi.waitUntil(() => isUsing(next))
  expect(await metric()).toBe(endOf(issuer))
})

test('a node does not start with files that cannot serve TLS', async () => {
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs8', format: 'pem' })
  await expect(start({ pair: { ...pair, key: String(rsa) } })).rejects.toThrow('is not the key of')
  await expect(start({ pair: { cert: pair.key, key: pair.cert } })).rejects.toThrow('is not a certificate')
  await expect(start({ pair: { ...pair, key: '' } })).rejects.toThrow('is not a private key')
  await expect(start({ pair: { ...pair, cert: `${pair.cert}\n${authority.cert.slice(0, 200)}` } })).rejects.toThrow(
    'certificate chain',
  )
})

test('a silent connection, a stalled handshake and a broken one are closed', async () => {
  const { server } = await start({ limits: { headersTimeoutMs: 100 } })
  for (const bytes of ['', '\x16\x03\x01', '\x16\x03\x01\x00\x04junk']) {
    const socket = connect(server.port, '127.0.0.1')
    socket.write(bytes, 'latin1')
    expect(await readAll(socket)).not.toContain('HTTP')
  }
})

test('the connection limit counts TLS connections, and a drain closes idle ones', async () => {
  const { server, secure } = await start({ limits: { connectionsMax: 1 } })
  const admitted = await secure()
  admitted.write('GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n')
  expect(String(await once(admitted, 'data'))).toMatch(/^HTTP\/1.1 200/)
  const surplus = await secure()
  surplus.write('GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n')
  expect(await readAll(surplus)).toContain('too-many-connections')
  expect(await server.finish(20_000)).toBe(true)
})
