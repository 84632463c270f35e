// `quorate bucket --delete`, `--clear` and `--all`, and what the command says about unconfigured buckets.

import { afterEach, expect, test } from 'vitest'
import { type FakeNode, fakeNode, problem, runCli, saying } from './fake-node.ts'

let node: FakeNode | undefined

afterEach(() => node?.close())

test('a bucket is deleted only after a question on a terminal', async () => {
  for (const [flags, terminal, stdin, expected] of [
    [[], true, 'y\n', { status: 0, asked: true, deleted: true }],
    [[], true, '\n', { status: 1, asked: true, deleted: false }],
    [['--yes'], true, '', { status: 0, asked: false, deleted: true }],
    [['--yes'], false, '', { status: 0, asked: false, deleted: true }],
    [[], false, 'n\n', { status: 2, asked: false, deleted: false }],
    [[], false, 'y\n', { status: 2, asked: false, deleted: false }],
    [['n=2'], false, '', { status: 2, asked: false, deleted: false }],
    [['--preset', 'cache'], false, '', { status: 2, asked: false, deleted: false }],
  ] as const) {
    await node?.close()
    node = await fakeNode(() => ({ status: 204 }))
    const words = ['bucket', 'a/b', '--delete', ...flags, '--url', node.url]
    const { status, stderr } = await runCli(words, { terminal, stdin })
    const deleted = node.seen.some(({ method, url }) => method === 'DELETE' && url === '/v1/buckets/a%2Fb')
    expect({ status, asked: stderr.includes('[y/N]'), deleted }, flags.join(' ')).toEqual(expected)
  }
  expect((await runCli(['bucket', '--delete'])).status).toBe(2)
})

test('--clear drops the keys after the same question, and does not go with --delete', async () => {
  node = await fakeNode(() => ({ status: 204 }))
  const words = ['bucket', 'a/b', '--clear', '--url', node.url]
  expect((await runCli(words, { terminal: true, stdin: '\n' })).status).toBe(1)
  for (const more of ['--delete', 'n=2']) expect((await runCli([...words, more])).status).toBe(2)
  expect(node.seen).toEqual([])
  expect(JSON.parse((await runCli([...words, '--json', '--yes'])).stdout)).toEqual({
    bucket: 'a/b',
    cleared: true,
    warnings: [],
  })
  expect(node.seen).toMatchObject([{ method: 'POST', url: '/v1/buckets/a%2Fb/clear' }])
})

test('--all asks for the unconfigured buckets too', async () => {
  node = await fakeNode(({ url }) => ({
    status: 200,
    body: { buckets: url === '/v1/buckets?all=true' ? [{ name: 'stray', configured: false, settings: { n: 3 } }] : [] },
  }))
  expect((await runCli(['bucket', '--all', '--url', node.url])).stdout).toContain('stray')
  expect((await runCli(['bucket', '--url', node.url])).stderr).toContain('--all')
})

test('a list of configured buckets points to --all on stderr', async () => {
  node = await fakeNode(() => ({ status: 200, body: { buckets: [{ name: 'carts', settings: { n: 3 } }] } }))
  const listed = await runCli(['bucket', '--url', node.url])
  expect(listed).toEqual({ status: 0, stdout: saying('carts'), stderr: saying('--all adds those that a first write') })
  expect(await runCli(['bucket', '--all', '--url', node.url])).toEqual({ ...listed, stderr: '' })
})

test.for([
  [undefined, '"quorate bucket --all" lists it if it holds keys'],
  ['lww', 'its first write sets conflict=lww'],
  ['refuse', 'writes are refused until it is configured'],
] as const)('with --new-buckets %s, stderr says that a name has no settings', async ([policy, advice]) => {
  node = await fakeNode(({ url }) => ({
    status: 200,
    headers: policy === undefined ? {} : { 'quorate-new-buckets': policy },
    body: url === '/v1/buckets' ? { buckets: [{ name: 'carts', configured: true }] } : { n: 3 },
  }))
  const configured = await runCli(['bucket', 'carts', '--url', node.url])
  expect(configured).toMatchObject({ status: 0, stderr: '' })
  const mistyped = await runCli(['bucket', 'crats', '--url', node.url])
  expect(mistyped).toEqual({ ...configured, stderr: saying('the bucket "crats" has no settings of its own') })
  expect(mistyped.stderr).toContain(advice)
})

test('the settings are shown without a claim about them if the buckets cannot be listed', async () => {
  node = await fakeNode(({ url }) =>
    url === '/v1/buckets' ? problem(503, 'not-ready') : { status: 200, body: { n: 3 } },
  )
  expect(await runCli(['bucket', 'b', '--url', node.url])).toEqual({ status: 0, stdout: saying('n  '), stderr: '' })
})

test('mode= is sent as conflict, and the help names every mode', async () => {
  node = await fakeNode(() => ({ status: 200, body: { n: 3 } }))
  expect((await runCli(['bucket', 'b', 'Mode=LWW', 'ttl=1h30m', '--url', node.url])).status).toBe(0)
  const sent = node.seen.find(({ method }) => method === 'PUT')
  expect(JSON.parse(String(sent?.body))).toEqual({ conflict: 'lww', ttlSeconds: 5400 })
  expect((await runCli(['bucket', '--help'])).stdout).toMatch(/mode=.*siblings.*lww.*atomic.*counter.*set.*map/s)
})

test.for([
  ['--conflict lww', 'Did you mean conflict=lww?'],
  ['--mode=atomic', 'Did you mean mode=atomic?'],
  ['-n 5', 'Did you mean n=5?'],
  ['--ordered', 'Did you mean ordered=<value>?'],
  ['lww', 'did you mean conflict=lww or mode=lww?'],
  ['--claer', 'Did you mean --clear?'],
] as const)('"bucket b %s" gets a hint', async ([words, hint]) => {
  node = await fakeNode(() => ({ status: 500 }))
  const ran = await runCli(['bucket', '--url', node.url, 'b', ...words.split(' ')])
  expect(ran).toEqual({ status: 2, stdout: '', stderr: saying(hint) })
})

test.for([
  [{ standby: false }, 'possible', 0, 4],
  [{ standby: true }, 'possible', 1, 4],
  [{ standby: false }, 'stopped', 2, 0],
  [{ standby: false }, 'missing', 0, 0],
  [{ standby: false, w: 'one' }, 'missing', 1, 0],
  [{ standby: false }, 'missing', 2, 4],
  [{ standby: false, n: 1 }, 'missing', 1, 4],
  [{ standby: true }, 'missing', 1, 0],
  [{ standby: true, w: 'one' }, 'missing', 1, 4],
] as const)(
  'a change to %j whose verdict is %s, with %i of 3 members absent, exits with %i',
  async ([settings, verdict, absent, status]) => {
    const members = ['a', 'b', 'c'].map((name, at) => ({ name, reachableFrom: at < absent ? 'nowhere' : 'here' }))
    const headers = verdict === 'missing' ? {} : { 'quorate-other-writer': verdict }
    node = await fakeNode(({ method }) =>
      method === 'PUT' ? { status: 200, headers, body: { n: 3, ...settings } } : { status: 200, body: { members } },
    )
    const ran = await runCli(['bucket', 'b', `standby=${settings.standby}`, '--url', node.url])
    expect(ran).toMatchObject({ status, stdout: saying('standby') })
    expect(ran.stderr.includes('are absent')).toBe(absent > 0)
    expect(ran.stderr.includes(settings.standby ? 'clients may still' : 'a mirror may still')).toBe(status === 4)
  },
)
