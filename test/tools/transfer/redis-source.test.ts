// `quorate import redis://…` from a fake Redis, for what the Redis 7.0 of `test/system/integration/redis-import.test.ts` cannot
// do on demand: fields that expire, a wrong clock, and states that last only for a moment.

import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { encodeReply, OK, type Reply, ReplyError } from '../../../src/server/resp/reply.ts'
import { causeOf } from '../../../src/tools/transfer/redis/connection-failure.ts'
import { fakeNode, problem, type Ran, runCli, saying } from '../cli/fake-node.ts'
import { CLOSED, RawClient } from '../../../scripts/harness/raw-redis-client.ts'

type Commands = Readonly<Record<string, (...args: string[]) => Reply>>
/** The time to live of each field of each hash, as HPTTL gives it. */
type Hashes = Readonly<Record<string, Readonly<Record<string, number>>>>

function commandsOver(hashes: Hashes): Commands {
  const fieldsOf = (key: string): string[] => Object.keys(hashes[key] ?? {})
  return {
    HELLO: () => ['mode', 'standalone', 'role', 'master'],
    INFO: () => '# Keyspace\r\n',
    CLIENT: () => OK,
    DBSIZE: () => Object.keys(hashes).length,
    SCAN: () => ['0', Object.keys(hashes)],
    TYPE: () => ({ status: 'hash' }),
    HLEN: (key) => fieldsOf(key).length,
    HGETALL: (key) => fieldsOf(key).flatMap((field) => [field, 'value']),
    PEXPIRETIME: () => -1,
    HPTTL: (key, _, __, ...fields) => fields.map((field) => hashes[key]?.[field] ?? -2),
  }
}

async function importFrom(commands: Commands, ...flags: string[]): Promise<Ran> {
  const serve = async (peer: RawClient): Promise<void> => {
    for (let words = await peer.next(); words !== CLOSED; words = await peer.next()) {
      const [name = '', ...args] = (words as string[]).slice(1).map((word) => word.slice(1))
      const command = commands[name] ?? (() => new ReplyError(`ERR unknown command '${name}'`))
      peer.socket.write(encodeReply(command(...args), 2))
    }
  }
  const server = createServer((socket) => void serve(new RawClient(socket)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const source = `redis://127.0.0.1:${(server.address() as AddressInfo).port}`
  const node = await fakeNode(({ url }) => {
    if (url.startsWith('/v1/batch')) return problem(404, 'unknown-route')
    if (url.startsWith('/v1/kv/')) return { status: 201 }
    const redis = { databases: [{ number: 0, bucket: 'redis' }], valueBytesMax: 2 ** 20 }
    return {
      status: 200,
      body: { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], n: 1, conflict: 'lww', ...redis },
    }
  })
  onTestFinished(() => node.close())
  return runCli(['import', source, '--url', node.url, '--quiet', ...flags])
}

const USERS: Hashes = { lasting: { name: -1 }, 'reset\x1b': { name: -1, code: 5000 }, late: { name: -1, code: -2 } }

test.each([
  [[], 1, /^3 of 3 items imported/],
  [['--dry-run'], 0, /^3 keys/],
])('hashes with fields that expire are copied, named and counted (%j)', async (flags, wanted, summary) => {
  const { status, stdout, stderr } = await importFrom(commandsOver(USERS), ...flags)
  expect([status, stdout]).toEqual([wanted, saying(summary)])
  expect(stderr.match(/^warning.*/gm)).toEqual([
    saying('warning: key "reset\\u001b" has hash fields that expire'),
    saying('warning: key "late" has hash fields that expire'),
  ])
  expect(stdout).toContain('problem: 2 keys with hash fields that expire')
})

test('only the first 100 such hashes are named', async () => {
  const hashes = Object.fromEntries(Array.from({ length: 130 }, (_, at) => [`k${at}`, { code: 5000 }]))
  const { stdout, stderr } = await importFrom(commandsOver(hashes), '--json')
  const { differences } = JSON.parse(stdout) as { differences: object }
  expect(Object.values(differences)).toEqual([{ count: 130, keys: Object.keys(hashes).slice(0, 100) }])
  expect([stderr.match(/key "k/g)?.length, stdout]).toEqual([100, saying('130 keys')])
})

test('a source that refuses to tell which fields expire fails the import, and one without them does not', async () => {
  const answering = (error: string): Promise<Ran> =>
    importFrom({ ...commandsOver(USERS), HPTTL: () => new ReplyError(error) })
  expect(await answering('NOPERM no')).toMatchObject({ status: 1, stdout: saying(/3 keys .*refused HPTTL/) })
  expect(await answering("ERR unknown command 'HPTTL'")).toMatchObject({ status: 0, stderr: '' })
})

test('a hash whose last field expires while it is read is not copied', async () => {
  const types = ['hash', 'none']
  const commands = { ...commandsOver({ brief: { code: -2 } }), TYPE: () => ({ status: types.shift() ?? 'none' }) }
  expect(JSON.parse((await importFrom(commands, '--json')).stdout)).toMatchObject({ stored: 0, vanished: 1 })
})

test.each([
  ['LOADING', /still loading/],
  ['MASTERDOWN', /link to its primary is down/],
  ['BUSY', /busy with a script/],
])('a source that answers %s ends the import with that cause, before or during the scan', async (code, cause) => {
  const refuse = (): Reply => new ReplyError(`${code} not now`)
  const commands = commandsOver(USERS)
  expect(await importFrom({ ...commands, DBSIZE: refuse })).toEqual({ status: 1, stdout: '', stderr: saying(cause) })
  expect(await importFrom({ ...commands, HGETALL: refuse })).toEqual({
    status: 1,
    stdout: saying(/^0 of 0 .*the input may have more/s),
    stderr: saying(cause),
  })
})

test.each([
  [`server_time_usec:${(Date.now() - 3_600_000) * 1000}`, /clock of .* is 3\d{3} s behind/],
  [`server_time_usec:${(Date.now() + 3_600_000) * 1000}`, /clock of .* is 3\d{3} s ahead/],
  ['role:slave\r\nmaster_link_status:up\r\nmaster_last_io_seconds_ago:45', /45 s ago.*stale/],
])('a source whose INFO puts the copy in doubt fails the import (case %#)', async (lines, warning) => {
  const ran = await importFrom({ ...commandsOver({}), INFO: () => `${lines}\r\n# Keyspace\r\n` })
  expect(ran).toMatchObject({ status: 1, stderr: saying(warning) })
})

test('a source that is restarted between the survey and the scan fails the import', async () => {
  let run = 'first'
  const SCAN = (): Reply => {
    run = 'second'
    return ['0', []]
  }
  const ran = await importFrom({ ...commandsOver({}), SCAN, INFO: () => `run_id:${run}\r\n# Keyspace\r\n` })
  expect(ran).toMatchObject({ status: 1, stderr: saying('restarted or replaced') })
})

test('a source in protected mode is quoted as the cause', async () => {
  const deny = (): Reply => new ReplyError('DENIED Redis is running in protected mode')
  expect(await importFrom({ HELLO: deny })).toMatchObject({
    status: 1,
    stderr: saying('refused the connection: DENIED Redis is running in protected mode'),
  })
})

test('the cause of a failed connection is given for a host with several addresses or none', () => {
  const failure = (code: string, message: string): Error => Object.assign(new Error(message), { code })
  const refused = failure('ECONNREFUSED', 'connection refused')
  expect(causeOf(new AggregateError([refused, refused, failure('ENETUNREACH', 'network is unreachable')]))).toBe(
    'connection refused, network is unreachable',
  )
  expect(causeOf(failure('ENOTFOUND', 'getaddrinfo'))).toContain('does not resolve')
})
