// The addresses that a node listens on and advertises, and its warnings and errors about them.

import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { formatAuthFile } from '../../../src/tools/cli/startup/auth-file.ts'
import { warnOfWeakSecret } from '../../../src/tools/cli/startup/start-warnings.ts'
import { choosePort, explainingListen, isLoopback, isWildcard } from '../../../src/server/io/listen-address.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { IPV6_LOOPBACK } from '../../server/io/ipv6.ts'
import { runCli } from './fake-node.ts'
import { put, scratchDirectory, StartedNode } from './started-node.ts'

test.skipIf(IPV6_LOOPBACK === undefined)('nodes form a cluster over IPv6, with or without brackets', async () => {
  const base = await freeBasePort(3)
  const common = (index: number): Record<string, string | number | true> => ({
    ...{ name: `n${index}`, memory: true, port: base + 10 * index, 'peer-port': base + 10 * index + 1 },
    ...{ expect: 3, join: [1, 11, 21].map((offset) => `[::1]:${base + offset}`).join() },
  })
  const nodes = [
    new StartedNode({ ...common(0), host: '::1', 'peer-host': '::1', advertise: '::1' }),
    new StartedNode({ ...common(1), host: '[::1]', 'peer-host': '[::1]', advertise: `[::1]:${base + 11}` }),
    new StartedNode({ ...common(2), host: '[::1]', 'peer-host': '::1' }),
  ]
  const urls = await Promise.all(nodes.map((node) => node.ready()))
  expect(urls).toEqual([0, 10, 20].map((offset) => `http://[::1]:${base + offset}`))
  // An attempt that misses its quorum may still create the key.
  await vi.waitUntil(async () => (await put(urls[0] ?? '', 'k', 'v', { 'quorate-w': 'all' })) < 300)
  const cluster = await (await fetch(`${urls[2]}/v1/cluster`)).text()
  for (const offset of [0, 1, 10, 11, 20, 21]) expect(cluster).toContain(`"[::1]:${base + offset}"`)
  for (const node of nodes) expect(node.stderr).not.toContain('beyond loopback')
})

test('a doubtful setting is in the log, and is a finding at the other members too, unless it is the secret', async () => {
  const base = await freeBasePort(1)
  const common = { memory: true, secret: '/run/secrets/quorate', partitions: 8 } as const
  const first = new StartedNode({ ...common, name: 'a', port: base, 'peer-port': base + 1, advertise: '0.0.0.0' })
  const second = new StartedNode({ ...common, name: 'b', join: `127.0.0.1:${base + 1}` })
  for (const url of await Promise.all([first.ready(), second.ready()])) {
    await vi.waitFor(async () => {
      const { findings } = (await (await fetch(`${url}/v1/cluster`)).json()) as { findings: { code: string }[] }
      expect(findings.filter(({ code }) => code === 'doubtful-setting')).toMatchObject([
        { members: ['a'], message: expect.stringContaining('--advertise names 0.0.0.0') as unknown },
      ])
    })
  }
  expect(first.stderr).toMatch(/--secret looks like the path[^]*--advertise names 0.0.0.0/)
})

test('port 0 becomes a port that is neither taken, nor chosen twice, nor one that Linux hands out', async () => {
  const any = { host: '127.0.0.1', port: 0, hostFlag: '--host', portFlag: '--port' }
  const first = await choosePort(any)
  const taken = first === 65_535 ? 61_000 : first + 1
  const holder = createServer().listen({ host: any.host, port: taken })
  onTestFinished(() => void holder.close())
  // If another process holds the port, it is just as taken.
  await once(holder, 'listening').catch(() => {})
  const chosen = await Promise.all(Array.from({ length: 20 }, () => choosePort(any)))
  expect(new Set([first, taken, ...chosen]).size).toBe(22)
  expect(Math.min(first, ...chosen)).toBeGreaterThan(60_999)
})

const BROWSER = { 'user-agent': 'Mozilla/5.0', 'sec-fetch-site': 'same-origin' }

/** Returns the status of a request that has `name` as its Host. By default it looks like a browser's. */
function statusAs(url: string, name: string, others: object = BROWSER): Promise<number | undefined> {
  const headers = { host: name, ...others }
  return new Promise((resolve, reject) => {
    const target = { host: '127.0.0.1', port: new URL(url).port, path: '/v1/cluster', headers, agent: false }
    request(target, (response) => resolve(response.resume().statusCode))
      .on('error', reject)
      .end()
  })
}

test('a browser may use the advertised host and the allowed hosts of a node on loopback', async () => {
  const url = await new StartedNode({ memory: true, advertise: 'db.test', 'allowed-hosts': 'proxy.test' }).ready()
  const statuses = await Promise.all(['db.test', 'proxy.test', 'other.test'].map((name) => statusAs(url, name)))
  expect(statuses).toEqual([200, 200, 403])
})

describe('beyond loopback', () => {
  const SECRET = 'Zq7xWv9Kj3YpB2dLr8TfGh5N'
  const EVERYWHERE = { QUORATE_HOST: '0.0.0.0', QUORATE_PEER_HOST: '::' }
  const SECURED = { ...EVERYWHERE, QUORATE_AUTH_FILE: 'auth.json', QUORATE_SECRET: SECRET }

  test.each<[Record<string, string>, string[]]>([
    [EVERYWHERE, ['authFile', 'secret']],
    [{ ...EVERYWHERE, QUORATE_INSECURE: 'false' }, ['authFile', 'secret']],
    [{ ...EVERYWHERE, QUORATE_INSECURE: 'true' }, []],
    [{ QUORATE_HOST: '198.51.100.7' }, ['authFile']],
    [{ QUORATE_HOST: '0' }, ['authFile']],
    [{ QUORATE_PEER_HOST: '198.51.100.7' }, ['secret']],
    [{ QUORATE_HOST: 'localhost', QUORATE_PEER_HOST: '::1', QUORATE_ADVERTISE: '198.51.100.7' }, []],
    [SECURED, []],
    [{ ...SECURED, QUORATE_SECRET_ROLLOUT: 'accept' }, []],
    [{ ...SECURED, QUORATE_AUTH_FILE: '' }, ['authFile']],
    [{ ...SECURED, QUORATE_SECRET: '' }, ['secret']],
    [{ ...SECURED, QUORATE_SECRET: ' , ' }, ['secret']],
    [{ ...SECURED, QUORATE_SECRET: '""' }, ['secret']],
    [{ ...SECURED, QUORATE_SECRET: 'null' }, ['secret']],
  ])('with %j, quorate config asks for %j', async (env, missing) => {
    const { status, stdout } = await runCli(['config', '--json'], { env })
    const { violations = [] } = JSON.parse(stdout) as { violations?: { setting: string }[] }
    expect([status, violations.map(({ setting }) => setting)]).toEqual([missing.length > 0 ? 2 : 0, missing])
  })

  test.each([
    [{ host: '0.0.0.0', secret: SECRET, 'resp-port': 0, 'sentinel-port': 0 }, '--auth-file'],
    [{ host: '0.0.0.0', processes: 2 }, '--auth-file'],
    [{ 'peer-host': '0.0.0.0' }, '--secret'],
  ])('a start with %j ends before it creates anything, and names %s and --insecure', async (flags, missing) => {
    const data = join(scratchDirectory(), 'data')
    const node = new StartedNode({ data, ...flags })
    expect([await node.ended, existsSync(data)]).toEqual([2, false])
    expect(node.stderr).toMatch(new RegExp(`${missing} .* --insecure `))
  })

  test('an empty node forms a cluster only with --expect 1, and needs that only once', async () => {
    const flags = {
      data: scratchDirectory(),
      'peer-host': '0.0.0.0',
      'peer-port': 0,
      advertise: '127.0.0.1',
      secret: SECRET,
    }
    // The second start finds the files of the first.
    for (const processes of process.platform === 'linux' ? [1, 2] : [1, 1]) {
      const refused = new StartedNode({ ...flags, port: 0, processes })
      expect([await refused.ended, refused.stdout]).toEqual([2, ''])
      expect(refused.stderr).toMatch(/--join .* --expect 1/)
    }
    const founder = new StartedNode({ ...flags, expect: 1 })
    expect(await put(await founder.ready(), 'k', 'v')).toBe(201)
    await founder.terminate()
    expect((await fetch(`${await new StartedNode(flags).ready()}/v1/kv/b/k`)).status).toBe(200)
  })

  test('a node without tokens refuses a browser under another name, and serves programs under any', async () => {
    const url = await new StartedNode({ memory: true, host: '0.0.0.0', insecure: true, advertise: 'db.test' }).ready()
    const statuses = await Promise.all(['db.test', 'localhost', 'other.test'].map((name) => statusAs(url, name)))
    expect(statuses).toEqual([200, 200, 403])
    expect(await statusAs(url, 'other.test', {})).toBe(200)
  })

  test('a node with tokens asks a browser for one under any name', async () => {
    const authFile = join(scratchDirectory(), 'auth.json')
    writeFileSync(authFile, formatAuthFile([]))
    const url = await new StartedNode({ memory: true, host: '0.0.0.0', 'auth-file': authFile }).ready()
    expect(await statusAs(url, 'other.test')).toBe(401)
  })
})

test.each([
  [['hunter2'], false, 1],
  [['0123456789abcdef', 'hunter2'], false, 1],
  [['0123456789abcdef'], false, 0],
  [['hunter2'], true, 0],
])('the secrets %j with loopback = %s cause %i warnings', (secrets, loopback, warnings) => {
  const warn = vi.fn<(fields: object, message: string) => void>()
  warnOfWeakSecret({ ...SILENT_LOGGER, warn }, secrets, [{ listening: 'host:1', isLoopback: loopback }])
  expect(warn).toHaveBeenCalledTimes(warnings)
  expect(JSON.stringify(warn.mock.calls)).not.toContain('hunter2')
})

test('loopback and wildcard addresses are recognized in any spelling', async () => {
  const loopback = ['localhost', '127.0.0.1', '127.8.9.10', '::1', '0:0:0:0:0:0:0:1', '::ffff:127.0.0.1']
  const wildcards = ['0.0.0.0', '::', '::0', '0:0:0:0:0:0:0:0']
  for (const host of [...loopback, ...wildcards, '198.51.100.7'])
    expect([await isLoopback(host), isWildcard(host)], host).toEqual([
      loopback.includes(host),
      wildcards.includes(host),
    ])
})

describe('an address that cannot be bound', () => {
  test.each(['port', 'peer-port'])('a --%s that is taken', async (flag) => {
    const port = await freeBasePort(1)
    const server = createServer().listen(port, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const node = new StartedNode({ memory: true, [flag]: port })
    expect(await node.ended).toBe(1)
    expect(node.stderr).toMatch(new RegExp(`^cannot listen on 127.0.0.1:${port}: the port is in use.* --${flag}$`, 'm'))
  })

  test('the status is 1 even if the process stalls while it reports the cause', async () => {
    const port = await freeBasePort(1)
    const server = createServer().listen(port, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const stall = `const { stderr } = process, write = stderr.write.bind(stderr)
      stderr.write = (...args) => (Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300), write(...args))`
    const preload = `export NODE_OPTIONS='--import=data:text/javascript;base64,${btoa(stall)}'`
    const node = new StartedNode({ memory: true, port }, preload)
    expect([await node.ended, node.stderr]).toEqual([1, expect.stringContaining('the port is in use')])
  })

  test.each(['host', 'peer-host'])('a --%s that this machine does not have', async (flag) => {
    const node = new StartedNode({ memory: true, insecure: true, [flag]: '198.51.100.7' })
    expect(await node.ended).toBe(1)
    expect(node.stderr).toContain(`198.51.100.7 is not an address of this machine (EADDRNOTAVAIL). Give --${flag} `)
  })

  test.each([
    ['getaddrinfo', 'EAI_AGAIN', 'the name db does not resolve (EAI_AGAIN). Give --host'],
    ['listen', 'EACCES', 'ports below 1024 need privileges. Choose another with --port'],
  ])('%s fails with %s', async (syscall, code, message) => {
    const failure = Promise.reject(Object.assign(new Error(code), { syscall, code }))
    const address = { host: 'db', port: 80, hostFlag: '--host', portFlag: '--port' }
    await expect(explainingListen(address, failure)).rejects.toThrow(message)
  })
})
