// `quorate bucket --apply` against a real node.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { servedNode } from '../transfer/served-node.ts'
import { type Ran, runCli, saying } from './fake-node.ts'

async function commands() {
  const { url, node } = await servedNode()
  const cli = (words: string, stdin = ''): Promise<Ran> =>
    runCli(words.split(' '), { env: { QUORATE_URL: url }, stdin })
  return {
    node,
    cli,
    apply: (file: object | string, flags = ''): Promise<Ran> =>
      cli(`bucket --apply -${flags}`, typeof file === 'string' ? file : JSON.stringify(file)),
    listing: async (): Promise<string> => (await cli('bucket --all --json')).stdout,
  }
}

const FILE = {
  carts: { mode: 'lww', ttl: '1h', ordered: true },
  pages: { preset: 'cache', maxBytes: '2MiB' },
  buckets: {},
}

test('a file creates buckets, and later changes only what differs and deletes nothing', async () => {
  const { cli, apply, listing } = await commands()
  const empty = await listing()
  const dry = await apply(FILE, ' --dry-run')
  expect(dry.stdout).toContain('would create "carts": conflict=lww, ttlSeconds=3600, ordered=true\n')
  expect(await listing()).toBe(empty)
  expect(await apply(FILE)).toMatchObject({ status: 0, stdout: dry.stdout.replaceAll('would create', 'created') })
  expect(await apply(FILE)).toEqual({ status: 0, stdout: '', stderr: '0 of 3 buckets differed from the file\n' })

  const { stdout } = await apply({ carts: { ttl: 'none' }, buckets: {} }, ' --json')
  expect(JSON.parse(stdout)).toHaveProperty('buckets', [
    { name: 'carts', action: 'change', changes: [{ setting: 'ttlSeconds', from: 3600, to: null }] },
    { name: 'buckets', action: 'keep', changes: [] },
  ])
  expect(JSON.parse((await cli('bucket carts --json')).stdout)).toMatchObject({ ttlSeconds: null, ordered: true })
  expect(await listing()).toContain('"pages"')
})

test('a listing sets up another cluster, and undoes later changes of the settings that it leaves out', async () => {
  const [source, target] = [await commands(), await commands()]
  await source.apply(FILE)
  for (const { cli } of [source, target]) await cli('put unconfigured k v')
  const saved = await source.listing()
  expect((await target.apply(saved)).status).toBe(0)
  expect(await target.listing()).toBe(saved)
  await target.cli('bucket buckets ordered=true localCacheMs=5')
  expect((await target.apply(saved)).stdout).toMatch(/^changed "buckets": [^\n]*\n$/)
  expect(await target.listing()).toBe(saved)
})

test('an entry of the list that is not from a listing changes only what it names', async () => {
  const { apply } = await commands()
  await apply({ carts: { ttl: '1h', ordered: true, changesSeconds: 60 } })
  const { stdout } = await apply({ buckets: [{ name: 'carts', settings: { r: 1 } }] })
  expect(stdout).toBe('changed "carts": r from quorum to 1\n')
})

test('a file neither promotes a standby nor makes one', async () => {
  const { cli, apply, listing } = await commands()
  await cli('bucket carts n=3')
  const before = await listing()
  await cli('bucket carts standby=true')
  const asStandby = await listing()
  for (const file of [before, { carts: { standby: false } }])
    expect(await apply(file)).toMatchObject({ status: 0, stdout: '' })
  expect(await listing()).toBe(asStandby)
  await cli('bucket carts --delete --yes')
  await apply(asStandby)
  expect(await listing()).toBe(before)
})

test('a bucket that another run creates meanwhile is not taken for one that holds keys', async () => {
  const { node, apply } = await commands()
  const listAll = node.listAllBuckets.bind(node)
  vi.spyOn(node, 'listAllBuckets').mockImplementationOnce(async () => {
    await node.putBucket('carts', { conflict: 'lww' })
    return listAll()
  })
  expect(await apply({ carts: { mode: 'lww' } })).toMatchObject({ status: 0, stdout: '' })
})

test('a deeply nested file is a usage error, whether or not it is valid JSON', async () => {
  const { apply } = await commands()
  const opened = '{"a":['.repeat(20_000)
  for (const file of [opened, opened + ']}'.repeat(20_000)])
    expect(await apply(file)).toMatchObject({ status: 2, stderr: saying('levels deep') })
})

test('a fault anywhere in the file fails before the first bucket is created', async () => {
  const { cli, apply, listing } = await commands()
  await cli('bucket old mode=lww')
  await cli('put used k v')
  const before = await listing()
  for (const [rest, status, message] of [
    ['"old": {"n": 5}', 1, '"old" exists with n=3 (the file has 5)'],
    ['"used": {"mode": "lww"}', 1, '"used" holds keys with conflict=siblings'],
    ['"b": {"slopy": true}', 2, 'did you mean sloppy?'],
    ['"b": {"mode": "lw"}', 2, 'in the bucket "b": conflict must be'],
    ['"b": {"ttl": "soon"}', 2, 'ttlSeconds must be a duration'],
    ['"b": {"n": 16}', 2, 'from 1 to 15'],
    ['"old": {"w": 4}', 2, 'w must be at most n'],
    ['"old": {"maxBytes": "1GB"}', 2, 'needs eviction'],
    ['"b": {"mode": "lww", "conflict": "set"}', 2, 'conflict is given twice'],
    ['"b": "lww"', 2, 'must be an object'],
    ['"..": {}', 2, 'in the bucket ".."'],
    ['"first": {}', 2, '"first" is given a second time'],
    ['"buckets": [{"name": "b", "n": 1}]', 2, 'entry 1 of "buckets"'],
    ['"buckets": [{"name": "b", "settings": {}}]', 2, 'also has "first"'],
    ['', 2, 'not valid JSON (line 1'],
  ] as const) {
    expect(await apply(`{"first": {}, ${rest}}`), rest).toEqual({ status, stdout: '', stderr: saying(message) })
  }
  for (const words of ['bucket b n=1 --dry-run', 'bucket old --delete --yes --dry-run', 'bucket b --apply -'])
    expect((await cli(words, '{}')).status, words).toBe(2)
  expect(await listing()).toBe(before)
})

test('a file may be UTF-16 with a byte order mark, and a name in another encoding is refused', async () => {
  const { cli } = await commands()
  const folder = mkdtempSync(join(tmpdir(), 'quorate-buckets-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, 'buckets.json')
  expect(await cli(`bucket --apply ${path}`)).toMatchObject({ status: 2, stderr: saying('cannot read') })
  writeFileSync(path, '{"café": {}}', 'latin1')
  expect(await cli(`bucket --apply ${path}`)).toMatchObject({ status: 2, stderr: saying('not valid UTF-8') })
  writeFileSync(path, '\ufeff{"café": {}}\r\n', 'utf16le')
  expect(await cli(`bucket --apply ${path}`)).toMatchObject({ status: 0, stdout: saying('created "café"') })
})
