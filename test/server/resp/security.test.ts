// The Redis port of a real node with tokens and TLS.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { createClient } from 'redis'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { connect as connectClient } from '../../../src/clients/client/index.ts'
import type { RedisSettings } from '../../../src/support/schemas/status.ts'
import { COMMANDS } from '../../../src/server/resp/commands/table.ts'
import type { TestCluster } from '../../../src/tools/testing/index.ts'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { startRespCluster } from './cluster.ts'
import { CLOSED, RawClient } from '../../../scripts/harness/raw-redis-client.ts'

const directory = mkdtempSync(join(tmpdir(), 'quorate-resp-'))
const path = (name: string): string => join(directory, name)
const token = async (...args: string[]): Promise<string> =>
  (await runCli(['token', ...args, '--auth-file', path('auth.json')])).stdout.trim()
const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern)

let cluster: TestCluster
let ca: string
let tokens: Record<'admin' | 'writer' | 'reader' | 'monitor', string>
const secureClient = (): RawClient => new RawClient(connect({ host: '127.0.0.1', port: cluster.node(0).sparePort, ca }))

beforeAll(async () => {
  const authority = await newAuthority()
  ca = authority.cert
  for (const [name, text] of Object.entries(await issue(authority))) writeFileSync(path(name), text as string)
  const create = (name: string, scope: string): Promise<string> => token('create', '--name', name, '--scope', scope)
  tokens = {
    admin: await create('admin', 'admin'),
    writer: await create('writer', 'write:redis-0'),
    reader: await create('reader', 'read:*'),
    monitor: await create('monitor', 'monitor'),
  }
  const args = ['--auth-file', path('auth.json'), '--tls-cert', path('cert'), '--tls-key', path('key')]
  cluster = await startRespCluster(1, args, { ca, token: tokens.admin })
})

afterAll(async () => {
  await cluster.stop()
  rmSync(directory, { recursive: true })
})

describe('with tokens and TLS', () => {
  it('tells a plain-text client to use TLS', async () => {
    using client = await RawClient.connect(cluster.node(0).sparePort)
    expect(await client.pipeline('PING', 'PING')).toEqual([matching(/^-ERR .*TLS/), CLOSED])
  })

  it('runs nothing without a valid token', async () => {
    using client = secureClient()
    const commands = ['GET k', 'PING', 'INFO', 'MULTI', 'FLUSHALL', 'HELLO 3']
    expect(await client.pipeline(...commands)).toEqual(commands.map(() => matching(/^-NOAUTH /)))
    expect(await client.pipeline('AUTH wrong', 'HELLO 3 AUTH default wrong')).toEqual(
      Array(2).fill(matching(/^-WRONGPASS /)),
    )
  })

  it('refuses every command on keys or scripts to a token without a scope on the database', async () => {
    using client = secureClient()
    await client.send('AUTH', tokens.monitor)
    const commands = [...COMMANDS].flatMap(([name, { kind, arity }]) => {
      if (kind === 'script') return [`${name} return 0`, `${name} return 1 k`]
      if (name === 'script') return ['SCRIPT LOAD return', 'SCRIPT EXISTS 1', 'SCRIPT FLUSH']
      return kind === 'key' || kind === 'scan' || name === 'watch' ? name + ' 1'.repeat(Math.abs(arity) - 1) : []
    })
    for (const command of commands) expect(await client.pipeline(command), command).toEqual([matching(/^-NOPERM /)])
    const replies = await client.pipeline('UNWATCH', 'MULTI', 'EVAL return 1 k', 'EXEC', 'INFO')
    expect(replies.slice(3)).toEqual([['*1', matching(/^-NOPERM /)], matching(/number_of_cached_scripts:0/)])
  })

  it('names to a token only the databases that it may read', async () => {
    const bucketsFor = async (token: string): Promise<string[]> => {
      await using client = await connectClient(cluster.urls, { token, ca })
      const { body } = await client.request('GET', '/v1/redis')
      return (JSON.parse(body.toString()) as RedisSettings).databases.map(({ bucket }) => bucket)
    }
    expect([await bucketsFor(tokens.writer), await bucketsFor(tokens.monitor)]).toEqual([['redis-0'], []])
    for (const token of [tokens.admin, tokens.reader]) expect(await bucketsFor(token)).toHaveLength(16)
  })

  it('lets a token that may only read use several keys, but not write them', async () => {
    using client = secureClient()
    await client.pipeline(`AUTH ${tokens.writer}`, 'MSET x 1 y 2', `AUTH ${tokens.reader}`)
    const denied = matching(/^-NOPERM /)
    const sum = ['EVAL', "return redis.call('get', KEYS[1]) + redis.call('get', 'y')", 1, 'x']
    const write = ['EVAL', "redis.call('del', KEYS[1], KEYS[2])", 2, 'x', 'y']
    expect(await client.pipeline(sum, write, 'RENAME x y')).toEqual([':3', denied, denied])
    expect((await client.pipeline('MULTI', 'GET x', 'DEL y', 'EXEC')).at(-1)).toEqual(['*2', denied, denied])
    expect((await client.pipeline('MULTI', 'GET x', 'GET y', 'EXEC')).at(-1)).toEqual(['*2', '$1', '$2'])
    await client.send('AUTH', tokens.monitor)
    expect(await client.pipeline(sum, write, 'RENAME x y')).toEqual([denied, denied, denied])
  })

  it('takes the token from a URL', async () => {
    const url = `rediss://default:${tokens.writer}@127.0.0.1:${cluster.node(0).sparePort}`
    const client = await createClient({ url, socket: { tls: true, ca } }).connect()
    onTestFinished(() => client.destroy())
    expect(await client.set('k', 'v')).toBe('OK')
  })

  it('holds each command to the scopes of the token that it was sent under', async () => {
    using client = secureClient()
    const denied = matching(/^-NOPERM /)
    expect(
      await client.pipeline(
        `AUTH ${tokens.writer}`,
        'SET k v',
        `AUTH ${tokens.reader}`,
        'SET k w',
        'GET k',
        'FLUSHDB',
        'FLUSHALL',
      ),
    ).toEqual(['+OK', '+OK', '+OK', denied, '$v', denied, denied])
    expect(await client.pipeline('SELECT 1', 'GET k', 'DBSIZE', `AUTH ${tokens.writer}`, 'GET k', 'KEYS *')).toEqual([
      '+OK',
      '$-1',
      ':0',
      '+OK',
      denied,
      denied,
    ])
  })

  it('lets the scope to write a database flush it', async () => {
    using client = secureClient()
    expect(await client.pipeline(`AUTH ${tokens.writer}`, 'SET k v', 'FLUSHDB', 'EXISTS k', 'SET k v')).toEqual([
      '+OK',
      '+OK',
      '+OK',
      ':0',
      '+OK',
    ])
  })

  it('holds a script to the scopes of its token', async () => {
    using client = secureClient()
    const [read, write] = ["return redis.call('get', 'k')", "return redis.call('del', 'k')"]
    const denied = matching(/^-NOPERM /)
    await client.pipeline(`AUTH ${tokens.writer}`, 'SET k v', `AUTH ${tokens.reader}`)
    const scripts = [
      ['EVAL', read, 1, 'k'],
      ['EVAL_RO', read, 0],
      ['EVAL', write, 1, 'k'],
      ['EVAL', write, 0],
    ]
    expect(await client.pipeline(...scripts, 'SCRIPT FLUSH', 'HSET k a b')).toEqual([
      '$v',
      '$v',
      denied,
      denied,
      denied,
      denied,
    ])
    expect((await client.pipeline('MULTI', ['EVAL', write, 1, 'k'], 'EXEC'))[2]).toEqual(['*1', denied])
    await client.pipeline(`AUTH ${tokens.admin}`, 'SELECT 2', 'SET k secret', `AUTH ${tokens.writer}`)
    expect(await client.pipeline(...scripts)).toEqual(scripts.map(() => denied))
    expect(await client.send('INFO', 'keyspace')).not.toContain('db2')
    expect(await client.pipeline('RESET', 'GET k')).toEqual(['+RESET', matching(/^-NOAUTH /)])
  })

  it('stops serving an open connection whose token is revoked, and logs no token', async () => {
    using client = secureClient()
    expect(await client.send('AUTH', `${tokens.reader}\n`)).toBe('+OK')
    await token('revoke', 'reader')
    await vi.waitFor(async () => expect(await client.send('GET', 'k')).toMatch(/^-NOAUTH /))
    for (const secret of Object.values(tokens)) expect(cluster.node(0).log()).not.toContain(secret)
  })
})
