// `quorate delete` with several keys, and with a prefix.

import { expect, onTestFinished, test } from 'vitest'
import { serve } from '../../clients/client/served-node.ts'
import { fakeCluster, fakeNode, problem, runCli, type RunOptions, saying } from './fake-node.ts'

const KEYS = ['false', 't', 't:1', 't:2']

async function begin() {
  const { port, app } = await serve()
  const bucket = app.bucket('b')
  await bucket.setMany(KEYS.map((key) => [key, 1]))
  const env = { QUORATE_URL: `127.0.0.1:${port}`, QUORATE_TOKEN: 'write:*' }
  return {
    remove: (line: string, options?: RunOptions) => runCli(['delete', ...line.split(' ')], { env, ...options }),
    left: async () => (await Array.fromAsync(bucket.keys())).sort(),
  }
}

test('a dry run counts what the real run deletes', async () => {
  const { remove, left } = await begin()
  expect(await remove('b --prefix t: --dry-run')).toMatchObject({ status: 0, stdout: saying('would delete 2 keys') })
  const { stdout } = await remove('b --prefix t: --json --yes')
  expect(JSON.parse(stdout)).toEqual({ bucket: 'b', prefix: 't:', deleted: 2, dryRun: false, warnings: [] })
  expect(await left()).toEqual(['false', 't'])
})

test('on a terminal it asks with the number of keys, unless --yes is given', async () => {
  const { remove, left } = await begin()
  const declined = await remove('b --prefix t:', { terminal: true, stdin: '\n' })
  expect([declined, await left()]).toMatchObject([{ status: 1, stderr: saying('Delete 2 keys') }, KEYS])
  await remove('b --prefix t:', { terminal: true, stdin: 'y\n' })
  await remove('b --prefix f --yes', { terminal: true })
  expect(await left()).toEqual(['t'])
})

test('a prefix that matches nothing is a success, with a warning if the bucket is unknown', async () => {
  const node = await fakeNode(() => ({
    status: 200,
    headers: { 'quorate-receipt': 'ring=1' },
    body: { id: 'c', members: [], n: 1, deleted: 0, cursor: null, buckets: [{ name: 'invoices' }] },
  }))
  onTestFinished(() => node.close())
  for (const [bucket, warnings] of Object.entries({ invoices: [], invoces: [saying('did you mean "invoices"?')] })) {
    const { status, stdout } = await runCli(['delete', bucket, '--prefix', 'a', '--json', '--yes', '--url', node.url])
    expect([status, JSON.parse(stdout)]).toMatchObject([0, { deleted: 0, warnings }])
  }
})

test('on a terminal it drops the negative entries of a cache in which it counts no key', async () => {
  const { port, admin } = await serve()
  await admin.createBucket('pages', { preset: 'cache', negativeTtlSeconds: 600 })
  const pages = admin.bucket('pages')
  await pages.getOrCompute('t:1', () => undefined)
  expect(await pages.getOrCompute('t:1', () => 'new')).toBeUndefined()
  const env = { QUORATE_URL: `127.0.0.1:${port}`, QUORATE_TOKEN: 'write:*' }
  expect(await runCli(['delete', 'pages', '--prefix', 't:'], { env, terminal: true })).toMatchObject({ status: 0 })
  expect(await pages.getOrCompute('t:1', () => 'new')).toBe('new')
})

test('several keys are deleted, and the value of a switch is not one of them', async () => {
  const { remove, left } = await begin()
  expect(await remove('b t:1 none t:2')).toMatchObject({ status: 0, stderr: saying('deleted 2 keys; 1 had no value') })
  await remove('b t --sloppy false')
  expect(await left()).toEqual(['false'])
})

test('a delete says if it leaves a value that its context has not seen', async () => {
  const { port } = await serve()
  const env = { QUORATE_URL: `127.0.0.1:${port}`, QUORATE_TOKEN: 'admin' }
  const cli = (line: string) => runCli(line.split(' '), { env })
  const put = async (line: string) =>
    (JSON.parse((await cli(`put ${line} --json`)).stdout) as { context: string }).context
  const leaves = { status: 0, stderr: saying('keeps a newer value') }

  const replaced = await put('b replaced old')
  const latest = await put('b replaced new --context latest')
  expect(await cli(`delete b replaced --context ${replaced}`)).toMatchObject(leaves)
  expect((await cli(`delete b replaced --context ${latest}`)).stderr).not.toContain('newer')

  const first = await put('b siblings first')
  await put('b siblings second')
  expect(await cli(`delete b siblings --quiet --context ${first}`)).toMatchObject(leaves)
  expect((await cli('get b siblings')).stdout).toBe('second')
})

test('an unclear command line deletes nothing', async () => {
  const { remove, left } = await begin()
  const withPrefix = ['', 't', '--yes', 't t:1', 't --prefix f', 't --if-match x'].map((rest) => `b --prefix ${rest}`)
  for (const line of ['b', 'b t ', 'b t --dry-run', 'b t t:1 --if-match x', 'b t t:1 --sloppy false', ...withPrefix])
    expect((await remove(line)).status, line).toBe(2)
  expect(await left()).toEqual(KEYS)
})

test.each([
  [['--prefix', 't'], 7, 'At least 7 keys were deleted'],
  [['first', 'next', 'last'], 1, 'deleted 1 key, and stopped at "next"'],
])('after a failure, delete %j says how far it got', async (words, deleted, message) => {
  const refusal = { ...problem(503, 'quorum-not-met'), headers: { 'retry-after': '60' } }
  const node = await fakeCluster(({ url }) =>
    url.includes('next') ? refusal : { status: 200, body: { deleted: 7, cursor: 'next' } },
  )
  onTestFinished(() => node.close())
  const { stdout, ...ran } = await runCli(['delete', 'b', ...words, '--yes', '--json', '--url', node.url])
  expect(ran).toEqual({ status: 4, stderr: saying(message) })
  expect(JSON.parse(stdout)).toMatchObject({ code: 'quorum-not-met', deleted })
})
