// Client options take the spellings that a node takes, and none is ignored without a warning.

import { afterEach, beforeEach, expect, test } from 'vitest'
import { originOf } from '../../../src/tools/cli/connection/node-url.ts'
import { fakeNode, runCli, saying, type FakeNode, type Ran } from './fake-node.ts'

let node: FakeNode
beforeEach(async () => {
  node = await fakeNode(() => ({
    status: 200,
    headers: { 'quorate-meta-name': Buffer.from('Crème €').toString('latin1'), 'quorate-meta-old': 'caf\u00e9' },
    body: Buffer.from(JSON.stringify({ n: 1, keys: [], id: 'c', members: [{}], preferenceList: ['a'] })),
  }))
})
afterEach(() => node.close())

function cli(line: string, stdin = ''): Promise<Ran> {
  return runCli(line.split(' '), { env: { QUORATE_URL: node.url }, stdin })
}

test.each([
  ['put b k v --w ALL -r Quorum', { 'quorate-w': 'all', 'quorate-r': 'quorum' }],
  ['put b k v --ttl 5m --timeout 1.5s', { 'quorate-ttl': '300', 'quorate-timeout': '1500' }],
  ['put b k v --ttl 500ms --timeout 200', { 'quorate-ttl': '0.5', 'quorate-timeout': '200' }],
  ['put b k v --ttl None --context LATEST', { 'quorate-ttl': 'none', 'quorate-context': 'latest' }],
  ['put b k v --sloppy=false --create=1', { 'quorate-sloppy': '?0', 'if-none-match': '*' }],
  ['put b k v --no-sloppy=no', { 'quorate-sloppy': '?1' }],
  ['get b k --sloppy False', { 'quorate-sloppy': '?0' }],
  ['delete b k --if-match abc', { 'if-match': '"abc"' }],
  ['delete b k --if-match *', { 'if-match': '*' }],
  ['put b k v --meta Price=5€', { 'quorate-meta-price': Buffer.from('5€').toString('latin1') }],
])('%s', async (line, headers) => {
  expect((await cli(line, '{"key":"k"}')).status).toBe(0)
  expect(node.seen[0]?.headers).toMatchObject(headers)
})

test("a word that can be an argument or an option's value is not read as a switch or its value", async () => {
  await cli('put b k --sloppy false')
  await cli('put --create=false b k -- --quiet=1')
  await cli('keys b --prefix=--quiet=1')
  expect(node.seen.map(({ body }) => body.toString())).toEqual(['false', '--quiet=1', ''])
  expect(node.seen[1]?.headers['if-none-match']).toBeUndefined()
  expect(node.seen[2]?.url).toContain('prefix=--quiet%3D1')
})

test('metadata is read as UTF-8, or as Latin-1 where it is not valid', async () => {
  expect(JSON.parse((await cli('get b k --json')).stdout)).toMatchObject({ meta: { name: 'Crème €', old: 'café' } })
})

test('bucket properties take the same spellings', async () => {
  await cli('bucket b N=1 w=ALL conflict=LWW sloppy=off ttl=7d')
  await cli('bucket b ttl-seconds=none')
  const sent = node.seen
    .filter(({ method }) => method === 'PUT')
    .map(({ body }): unknown => JSON.parse(body.toString()))
  expect(sent).toEqual([{ n: 1, w: 'all', conflict: 'lww', sloppy: false, ttlSeconds: 604_800 }, { ttlSeconds: null }])
})

test.each([
  ['db', 'http://db:7480'],
  ['db:80', 'http://db'],
  [' "db:7490" ', 'http://db:7490'],
  ['HTTP://db', 'http://db'],
  ['https://db/', 'https://db'],
  ['tcp://db', 'http://db:7480'],
  ['db:7490/v1', 'http://db:7490'],
  ['::1', 'http://[::1]:7480'],
  ['[::1]', 'http://[::1]:7480'],
  ['[::1]:7490', 'http://[::1]:7490'],
  ['http://[::1]:7490/', 'http://[::1]:7490'],
])('the address %s is %s', (address, origin) => {
  expect(originOf(address)).toBe(origin)
})

test('an option that has no effect causes a warning', async () => {
  for (const [line, warning] of [
    ['get b k --w 3', '--w has no effect'],
    ['--url db version', '--url has no effect'],
    ['get b k --r 1 --r 2', 'only --r "2" is used'],
    ['get b k --sloppy --no-sloppy', 'only --no-sloppy is used'],
    [`--url ${node.url} get b k --url db`, `only --url "${node.url}" is used`],
    [`get b k --url ${node.url}/prefix`, 'ignoring the path "/prefix"'],
    ['put b k v --meta a=1 --meta A=2', '--meta a is given more than once'],
    ['bucket b n=1 n=1', 'n is given more than once'],
  ] as const)
    expect(await cli(line), line).toMatchObject({ status: 0, stderr: saying(warning) })
  expect((await cli('--json put b k v --meta a=1 --meta b=2 --json')).stderr).toBe('')
})

test.each([
  ['set k v', '"quorate put <bucket> <key> <value>"'],
  ['--json del k', '"quorate delete <bucket> <key>"'],
  ['help rm', '"quorate delete <bucket> <key>"'],
  ['status', '"quorate cluster status"'],
  ['ls', '"quorate keys <bucket>" or "quorate bucket"'],
  ['serve --port 1', '"quorate start"'],
  ['GET b k', '"quorate get"'],
  ['clustr', 'Did you mean cluster?'],
  ['cluster decommission a', '"quorate cluster leave <member>"'],
  ['cluster leve a', 'are status, ok-to-stop, plan, leave, remove, replace, cancel, set'],
  ['bucket create carts', '"quorate bucket <bucket> n=3" creates'],
  ['get k', 'Usage: quorate get [options] <bucket> <key>'],
  ['get b k --port 7490', '--url host:port names the node'],
  ['get b k --url 7490', '127.0.0.1:7490'],
  ['get b k --sloppy=maybe', '--sloppy takes true or false (got "maybe")'],
  ['put b k v --ttl 0', 'Expected a duration above 0'],
  ['import - --bucket b --run a,b', 'Expected at most 62 ASCII characters'],
  ['cluster set a --weight heavy', 'a weight is a number'],
  ['import /no/such/file --bucket b', 'cannot read "/no/such/file": no such file or directory'],
])('"%s" is a usage error that says %s', async (line, advice) => {
  expect(await cli(line)).toEqual({ status: 2, stdout: '', stderr: saying(advice) })
  expect(node.seen).toEqual([])
})
