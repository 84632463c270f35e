// The client commands: the request that each flag produces, and what goes to stdout and stderr.

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { fakeNode, problem, runCli, saying, type FakeNode, type Ran, type Reply, type Seen } from './fake-node.ts'

let node: FakeNode
let reply: (request: Seen, count: number) => Reply
beforeEach(async () => {
  node = await fakeNode((request, count) => reply(request, count))
})
afterEach(() => node.close())

async function cli(...argv: string[]): Promise<Ran> {
  return runCli([...argv, '--url', node.url])
}

const RECEIPT = 'n=3, required=2, replied=3, hinted=0, durable=2, guarantee="strict", node="node-0", ring=17'

const onTerminal = (...flags: string[]): Promise<Ran> =>
  runCli(['get', 'b', 'k', ...flags, '--url', node.url], { terminal: true })

const SIBLINGS: Reply = {
  status: 300,
  body: { siblings: ['v1', 'v2'].map((version) => ({ version, text: version })) },
}

it('advises a lower quorum only to a command that has -r', async () => {
  reply = () =>
    problem(503, 'quorum-not-met', { detail: 'b is unreachable. It would work now with the header Quorate-R: 1' })
  expect((await cli('get', 'b', 'k')).stderr).toContain('Quorate-R is -r')
  expect((await cli('keys', 'b')).stderr).toMatch(/b is unreachable\n$/)
})

describe('get', () => {
  it('prints the bytes and nothing else to standard output', async () => {
    reply = () => ({ status: 200, headers: { 'quorate-context': 'Abc', 'quorate-receipt': RECEIPT }, body: 'tea' })
    const { status, stdout, stderr } = await cli(
      'get',
      'b',
      'a/b ü',
      '--r',
      'all',
      '--no-sloppy',
      '--timeout',
      '900',
      '--context',
      'Xy',
      '--explain',
    )
    expect([status, stdout]).toEqual([0, 'tea'])
    expect(stderr).toContain('Abc')
    expect(stderr).toContain('guarantee="strict"')
    expect(node.seen[0]).toMatchObject({
      method: 'GET',
      url: '/v1/kv/b/a%2Fb%20%C3%BC?explain=1',
      headers: { 'quorate-r': 'all', 'quorate-sloppy': '?0', 'quorate-timeout': '900', 'quorate-context': 'Xy' },
    })
  })

  it('shows the clock and the dots with --explain, even if quiet', async () => {
    const clock = 'node-0:2, node-1:1'
    const body = { siblings: ['node-0:2', 'node-1:1'].map((dot, at) => ({ version: `v${at}`, dot, text: 'x' })) }
    reply = () => ({ status: 300, headers: { 'quorate-clock': clock }, body })
    const { stdout, stderr } = await onTerminal('--explain', '--quiet')
    expect(stdout).toMatch(/version .* dot .*\n.*\n.* v0 .* node-0:2 .*\n.* v1 .* node-1:1 /)
    expect(stderr).toMatch(/^clock +node-0:2, node-1:1$/m)
    expect(JSON.parse((await cli('get', 'b', 'k', '--explain', '--json')).stdout)).toMatchObject({ clock, ...body })

    reply = () => ({ status: 200, headers: { 'quorate-clock': clock, 'quorate-dot': 'node-1:1' }, body: 'x' })
    expect((await cli('get', 'b', 'k', '--explain')).stderr).toMatch(/^dot +node-1:1$/m)
  })

  it('sends the key ".." unchanged, for the node to validate', async () => {
    reply = () => ({ status: 200, body: '' })
    await cli('get', 'b', '..')
    expect(node.seen[0]?.url).toBe('/v1/kv/b/..')
  })

  it('gives value, context and receipt with --json', async () => {
    reply = () => ({
      status: 200,
      headers: { 'quorate-context': 'Abc', 'quorate-receipt': RECEIPT },
      body: Buffer.from([0xff, 0]),
    })
    const { stdout, stderr } = await cli('get', 'b', 'k', '--json')
    expect(JSON.parse(stdout)).toMatchObject({
      base64: '/wA=',
      context: 'Abc',
      receipt: { n: 3, guarantee: 'strict', node: 'node-0' },
    })
    expect(stderr).toBe('')
  })

  it('lists siblings, and explains how to select or replace them', async () => {
    const siblings = [
      { version: 'v1', href: '/x', contentType: 'text/plain', lastModified: 'now', meta: {}, text: 'one\ntwo' },
      { version: 'v2', href: '/y', contentType: 'image/png', lastModified: 'now', meta: {}, base64: 'AAA=' },
    ]
    reply = () => ({ status: 300, headers: { 'quorate-context': 'Both' }, body: { context: 'Both', siblings } })
    const { status, stdout, stderr } = await onTerminal()
    expect(status).toBe(0)
    expect(stdout).toMatch(/v1 .*"one\\ntwo".*v2 .*binary, 2 B/s)
    expect(stderr).toContain('Both')
    expect(stderr).toContain('--sibling')
  })

  it('gives a pipe no table of siblings, and exits with 1', async () => {
    reply = () => SIBLINGS
    expect(await cli('get', 'b', 'k')).toEqual({ status: 1, stdout: '', stderr: saying(/2 siblings.* one of v1, v2/) })
  })
})

describe('get --value', () => {
  it.for(['tea', 'tea\n', '', '\x1b[2J\0'])('prints exactly %j', async (body) => {
    reply = () => ({ status: 200, body })
    expect(await cli('get', 'b', 'k', '--value', '--quiet')).toEqual({ status: 0, stdout: body, stderr: '' })
  })

  it('prints no siblings, explains how to choose one, and exits with 1', async () => {
    reply = ({ url }) => (url.endsWith('?sibling=v1') ? { status: 200, body: 'one' } : SIBLINGS)
    const stderr = saying(/has 2 siblings.*--sibling <version>/)
    expect(await cli('get', 'b', 'k', '--value', '--quiet')).toEqual({ status: 1, stdout: '', stderr })
    expect(await cli('get', 'b', 'k', '--value', '--sibling', 'v1')).toMatchObject({ status: 0, stdout: 'one' })
  })

  it('prints nothing for a missing key, and exits with 3', async () => {
    reply = () => problem(404, 'not-found')
    expect(await cli('get', 'b', 'k', '--value')).toEqual({ status: 3, stdout: '', stderr: saying('not-found') })
  })

  it('does not go with --json, before or after the command', async () => {
    const refused = { status: 2, stdout: '', stderr: saying('give only one of the two') }
    expect(await cli('get', 'b', 'k', '--value', '--json')).toEqual(refused)
    expect(await cli('--json', 'get', 'b', 'k', '--value')).toEqual(refused)
    expect(node.seen).toEqual([])
  })

  it('adds no line end on a terminal, but escapes control characters and fails for binary data', async () => {
    reply = () => ({ status: 200, body: 'tea\x1b[2J' })
    expect(await onTerminal('--value')).toMatchObject({ status: 0, stdout: 'tea\\u001b[2J' })
    reply = () => ({ status: 200, body: Buffer.from([0xff]) })
    expect(await onTerminal('--value')).toEqual({ status: 1, stdout: '', stderr: saying('the value is binary') })
  })
})

describe('put', () => {
  it('stores an empty value only if that is asked for', async () => {
    reply = () => ({ status: 201, headers: { 'quorate-receipt': RECEIPT } })
    expect(await cli('put', 'foo', 'bar')).toMatchObject({ status: 2, stderr: saying('no value for key "bar"') })
    expect(node.seen).toEqual([])
    for (const value of ['', '-']) expect((await cli('put', 'foo', 'bar', value)).status).toBe(0)
    expect(node.seen.map(({ body }) => body.length)).toEqual([0, 0])
  })

  it('sends an argument as text, with every flag as its header', async () => {
    reply = () => ({ status: 201, headers: { 'quorate-context': 'New', 'quorate-receipt': RECEIPT } })
    const flags = [
      '--w',
      '3',
      '--sloppy',
      '--context',
      'latest',
      '--ttl',
      '1.5',
      '--idempotency-key',
      'i1',
      '--create',
      '--meta',
      'by=me',
    ]
    const { status, stdout, stderr } = await cli('put', 'b', 'k', 'tea', ...flags)
    expect([status, stdout]).toEqual([0, ''])
    expect(stderr).toContain('New')
    expect(node.seen[0]).toMatchObject({
      method: 'PUT',
      headers: {
        'quorate-w': '3',
        'quorate-sloppy': '?1',
        'quorate-context': 'latest',
        'quorate-ttl': '1.5',
        'idempotency-key': 'i1',
        'if-none-match': '*',
        'quorate-meta-by': 'me',
        'content-type': 'text/plain; charset=utf-8',
      },
    })
    expect(node.seen[0]?.body.toString()).toBe('tea')
  })

  it('reads standard input if there is no value argument', async () => {
    reply = () => ({ status: 204 })
    const { status } = await runCli(['put', 'b', 'k', '--url', node.url, '--content-type', 'a/b'], {
      stdin: 'from afar',
    })
    expect(status).toBe(0)
    expect(node.seen[0]?.body.toString()).toBe('from afar')
    expect(node.seen[0]?.headers['content-type']).toBe('a/b')
  })
})

it('delete says when nothing was there', async () => {
  reply = () => ({ status: 204, headers: { 'quorate-receipt': `${RECEIPT}, superseded=0` } })
  const { status, stderr } = await cli('delete', 'b', 'k')
  expect(status).toBe(0)
  expect(stderr).toContain('nothing was there')
})

it('touch sends the TTL to the touch route of the key, and needs one', async () => {
  reply = () => ({ status: 204, headers: { 'quorate-receipt': RECEIPT } })
  expect((await cli('touch', 'b', 'a/b', '--ttl', 'none')).status).toBe(0)
  expect(node.seen.at(-1)).toMatchObject({ url: '/v1/kv/b/a%2Fb/touch', headers: { 'quorate-ttl': 'none' } })
  expect((await cli('touch', 'b', 'k')).stderr).toContain('--ttl')
})

it('keys follows the cursor to the end, and stops at the limit', async () => {
  reply = ({ url }) => {
    const second = url.includes('cursor=c1')
    return {
      status: 200,
      body: second ? { keys: ['c'], cursor: null, more: false } : { keys: ['a', 'b'], cursor: 'c1', more: true },
    }
  }
  expect((await cli('keys', 'b', '--prefix', 'x/')).stdout).toBe('a\nb\nc\n')
  expect(node.seen[0]?.url).toBe('/v1/kv/b?prefix=x%2F&limit=1000')
  const limited = await cli('keys', 'b', '--limit', '2', '--json')
  expect(limited.stdout).toBe('{"key":"a"}\n{"key":"b"}\n')
  expect(limited.stderr).toContain('c1')
})

it('keys prints keys and prefixes in the order of their bytes, and counts both towards the limit', async () => {
  reply = () => ({
    status: 200,
    body: { keys: ['\u{10000}', 'a'], prefixes: ['\uffff/', '\x1b/'], cursor: 'c1', more: true },
  })
  const flags = ['keys', 'b', '--delimiter', '/', '--order', 'desc', '--limit', '4']
  const piped = await cli(...flags)
  expect(piped).toMatchObject({
    stdout: '\u{10000}\n\uffff/\na\n\x1b/\n',
    stderr: saying('2 keys and 2 folders; there'),
  })
  expect(node.seen.map(({ url }) => url)).toEqual(['/v1/kv/b?delimiter=%2F&order=desc&limit=4'])
  expect((await cli(...flags, '--json')).stdout).toContain('{"key":"a"}\n{"prefix":"\\u001b/"}\n')
  expect((await runCli([...flags, '--url', node.url], { terminal: true })).stdout).not.toContain('\x1b/')
})

it('keys fails if the node ignores the delimiter', async () => {
  reply = () => ({ status: 200, body: { keys: ['a/1'], cursor: null, more: false } })
  const stderr = saying('the node ignores --delimiter')
  expect(await cli('keys', 'b', '--delimiter', '/')).toEqual({ status: 1, stdout: '', stderr })
})

it('bucket sets typed properties', async () => {
  reply = () => ({ status: 200, body: { n: 2, conflict: 'lww' } })
  const { status, stdout } = await cli('bucket', 'carts', 'n=2', 'conflict=lww', 'sloppy=false', 'ttlSeconds=null')
  expect(status).toBe(0)
  expect(stdout).toContain('conflict  lww')
  expect(JSON.parse(node.seen[0]?.body.toString() ?? '')).toEqual({
    n: 2,
    conflict: 'lww',
    sloppy: false,
    ttlSeconds: null,
  })
})

it('repair fails if the requested round failed, but not for an earlier failure', async () => {
  const peer = { node: 'node-1', lastRoundMs: null, differing: 0, error: 'too late' }
  const body = { running: false, rounds: 2, peers: [peer], lastError: 'node-1: too late' }
  reply = ({ method }) => ({ status: 200, body: method === 'POST' ? { ...body, failed: ['node-1: too late'] } : body })
  const asked = await cli('repair')
  expect([asked.status, asked.stderr]).toEqual([1, expect.stringContaining('node-1: too late')])
  expect(asked.stdout).toMatch(/node-1 +.*too late/)
  const json = await cli('repair', '--json')
  expect([json.status, JSON.parse(json.stdout)]).toMatchObject([1, { failed: ['node-1: too late'] }])
  expect((await cli('repair', '--status')).status).toBe(0)
})

it('cluster, ring and repair print plain rows, and the answer itself with --json', async () => {
  const member = {
    name: 'node-0',
    storage: '0123456789',
    peerAddress: 'p',
    clientAddress: 'c',
    zone: null,
    weight: 1,
    status: 'self',
  }
  const bodies: Readonly<Record<string, object>> = {
    '/v1/cluster': {
      id: 'i',
      name: 'n',
      partitions: 8,
      members: [{ ...member, lastHeartbeatMs: 0, ownedPartitions: 8, version: '1' }],
    },
    '/v1/ring': {
      ring: 1,
      partitions: 8,
      n: 3,
      members: [{ name: 'node-0', primary: 8, owned: 8 }],
      preferenceLists: [],
    },
    '/v1/ring/b/a%2Fk': {
      hash: 'ff',
      partition: 3,
      preferenceList: ['node-0'],
      fallbacks: [],
      replicas: [{ node: 'node-0', state: 'reachable' }],
    },
    '/v1/repair': { running: false, rounds: 2, keysRepaired: 7, peers: [], lastError: null },
  }
  reply = ({ url }) => ({ status: bodies[url] === undefined ? 404 : 200, body: bodies[url] ?? {} })
  expect((await cli('cluster')).stdout).toMatch(/^name +status.*\nnode-0 +self/)
  expect((await cli('cluster', 'status')).status).toBe(0)
  expect((await cli('ring')).stdout).toMatch(/node-0 +8 +8 +100.00 %/)
  expect((await cli('ring', 'b', 'a/k')).stdout).toContain('node-0 reachable')
  expect((await cli('ring', 'b/a/k')).status).toBe(0)
  expect((await cli('repair')).stdout).toContain('keys repaired')
  expect(node.seen.at(-1)?.method).toBe('POST')
  await cli('repair', '--status')
  expect(node.seen.at(-1)?.method).toBe('GET')
  expect(JSON.parse((await cli('ring', '--json')).stdout)).toEqual({ ...bodies['/v1/ring'], warnings: [] })
})

it('hot-keys lists the rates, escapes the keys and names the members that are not counted', async () => {
  const keys = [{ bucket: 'b', key: 'a\u001b[2J\nb', readsPerSecond: 900.25, writesPerSecond: 0 }]
  reply = () => ({ status: 200, body: { keys, unreported: ['node-2'] } })
  const { stdout, stderr } = await cli('hot-keys', '--limit', '5')
  expect(node.seen.at(-1)?.url).toBe('/v1/hot-keys?limit=5')
  expect(stdout.split('\n')[1]?.split(/ +/)).toEqual(['b', '"a\\u001b[2J\\nb"', '900.3', '0.0'])
  expect(stderr).toContain('node-2')
  expect(JSON.parse((await cli('hot-keys', '--json')).stdout)).toEqual({ keys, unreported: ['node-2'], warnings: [] })
})
