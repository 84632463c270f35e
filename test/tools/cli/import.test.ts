// `quorate import` against a fake node: retrying, counting and stopping. `test/tools/transfer/input.test.ts` covers the readers,
// and `test/system/integration/transfer.test.ts` what ends up in a real cluster.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { Packr } from 'msgpackr'
import { expect, onTestFinished, test } from 'vitest'
import {
  fakeCluster,
  fakeNode,
  problem,
  runCli,
  type Ran,
  type Reply,
  type RunOptions,
  type Seen,
} from './fake-node.ts'
import { scratchDirectory } from './started-node.ts'

async function importText(
  reply: (request: Seen) => Reply,
  stdin: string,
  flags: string = '',
  options: RunOptions = {},
): Promise<Ran & { readonly puts: readonly Seen[]; readonly summary: unknown }> {
  const node = await fakeCluster((request) => (request.method === 'GET' ? problem(404, 'not-found') : reply(request)))
  onTestFinished(() => node.close())
  const words = `import - --bucket b --json --url ${node.url} ${flags}`.trim().split(' ')
  const ran = await runCli(words, { stdin, ...options })
  return { ...ran, puts: node.seen.filter(({ method }) => method === 'PUT'), summary: JSON.parse(ran.stdout || 'null') }
}

const created = (): Reply => ({ status: 201 })
const keys = (count: number): string => JSON.stringify(Array.from({ length: count }, (_, i) => ({ key: `k${i}` })))

test('the options of a write take the spellings that a node takes', async () => {
  const { puts } = await importText(created, '{"key":"k"}', '--w ONE --ttl 1h --retry-for 1m')
  expect(puts.map(({ headers }) => headers)).toMatchObject([{ 'quorate-w': 'one', 'quorate-ttl': '3600' }])
})

test('a write is retried with the same idempotency key, which no other run uses', async () => {
  let refusals = 3
  const reply = (): Reply => (refusals-- > 0 ? problem(503, 'quorum-not-met', { outcome: 'unknown' }) : created())
  const { status, summary, puts } = await importText(reply, keys(100), '--run r1')
  expect([status, summary]).toMatchObject([
    0,
    { run: 'r1', complete: true, items: 100, stored: 100, created: 100, failed: 0, retries: 3 },
  ])
  expect(new Set(puts.map(({ url, headers }) => `${url} ${String(headers['idempotency-key'])}`)).size).toBe(100)
  const again = await importText(created, keys(100), '--run r1')
  expect(new Set([...puts, ...again.puts].map(({ headers }) => headers['idempotency-key'])).size).toBe(200)
})

test('a refusal and a bad item are reported with their lines, and are not retried', async () => {
  const reply = ({ url }: Seen): Reply => (url.endsWith('/big') ? problem(413, 'value-too-large') : { status: 204 })
  const { status, summary, stderr } = await importText(reply, '{"id":"a"}\n{"id":"big"}\n{"no":1}', '--key-field id')
  expect([status, summary]).toMatchObject([1, { items: 3, stored: 1, created: 0, failed: 2, retries: 0 }])
  expect(stderr).toContain('line 2, key "big": value-too-large')
  expect(stderr).toContain('line 3: it has no field "id"')
})

test('it gives up after --retry-for, and stops at --failures-max although its input stays open', async () => {
  const flags = '--retry-for 0 --failures-max 5 --concurrency 1'
  const ran = await importText(() => problem(503, 'quorum-not-met'), keys(50), flags)
  expect([ran.status, ran.summary]).toMatchObject([1, { complete: false, stored: 0, failed: 5 }])
  const open = await importText(() => problem(503, 'quorum-not-met'), '{"key":"k"}\n'.repeat(5), flags, {
    stdinStaysOpen: true,
  })
  expect([open.status, open.stderr]).toEqual([1, expect.stringContaining('stopped at --failures-max 5')])
})

test('the summary of an import that stops early accounts for every item that it has read', async () => {
  const { summary } = await importText(
    () => problem(413, 'value-too-large'),
    keys(50),
    '--failures-max 1 --concurrency 4',
  )
  const { items, failed, unfinished } = summary as { items: number; failed: number; unfinished: number }
  expect(unfinished).toBeGreaterThan(0)
  expect(failed + unfinished).toBe(items)
})

test.each([
  ['SIGINT', 'stores', { items: 2, stored: 2, unfinished: 0 }],
  ['SIGTERM', 'is gone', { items: 2, stored: 0 }],
] as const)('after %s, with a node that %s, it reports what it has stored and fails', async (signal, state, counts) => {
  const node = await fakeCluster(() => (state === 'stores' ? created() : problem(503, 'quorum-not-met')))
  onTestFinished(() => node.close())
  const words = `import - --bucket b --json --retry-for 1h --url ${node.url}`.split(' ')
  const child = spawn(process.execPath, [join(import.meta.dirname, '../../../src/main.ts'), ...words])
  onTestFinished(() => void child.kill('SIGKILL'))
  const ended = Promise.all([once(child, 'exit'), text(child.stdout), text(child.stderr)])
  child.stdin.write('{"key":"a"}\n{"key":"b"}\n{"key":"cut')
  const keysSent = (): number => new Set(node.seen.filter(({ method }) => method === 'PUT').map(({ url }) => url)).size
  await expect.poll(keysSent).toBe(2)
  if (state === 'is gone') await node.close()
  child.kill(signal)
  const [, stdout, stderr] = await ended
  expect([child.exitCode, stderr]).toEqual([1, expect.stringContaining('import interrupted')])
  expect(JSON.parse(stdout)).toMatchObject({ complete: false, ...counts })
})

test('warnings that are not shown are counted', async () => {
  const { stderr } = await importText(created, `key,n\n${'key,n\n'.repeat(103)}a,b\n`)
  expect(stderr).toContain('3 more warnings not shown')
})

test('--quote none reads each line of a table as a row, and does not apply to JSON', async () => {
  const rows = 'key\ttext\na\t"Wait.\nb\tWe go."\n'
  expect(await importText(created, rows, '--quote none')).toMatchObject({ summary: { stored: 2 }, stderr: '' })
  expect(await importText(created, rows, '--quote none --format jsonl')).toMatchObject({ status: 2, puts: [] })
})

test('a truncated file is reported after the items before the break are stored', async () => {
  const { status, summary, stderr } = await importText(created, '[{"key":"a"},{"key":')
  expect([status, summary]).toMatchObject([1, { complete: false, stored: 1 }])
  expect(stderr).toContain('the array does not end')
})

test('an ambiguous file is a usage error, and nothing is written', async () => {
  const { status, stderr, puts } = await importText(created, '{"alice":1,"bob":2}')
  expect([status, stderr, puts]).toEqual([2, expect.stringContaining('--entries'), []])
})

test('a value that expires on its way to the node counts as expired, and its siblings are still written', async () => {
  const packr = new Packr({ useRecords: false })
  const ops: { bytes: Buffer; ifNoneMatch?: string }[] = []
  const node = await fakeNode(({ url, body }) => {
    const settings = { n: 1, r: 1, w: 1, conflict: 'siblings' }
    if (!url.startsWith('/v1/batch'))
      return { status: 200, body: { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], ...settings } }
    const batch = (packr.unpack(body) as { ops: typeof ops }).ops
    ops.push(...batch)
    const refusal = { status: 400, code: 'bad-request', detail: 'the expiry must be in the future' }
    const stored = { status: 201, receipt: 'guarantee="strict", ring=1' }
    return {
      status: 200,
      body: packr.pack({ results: batch.map(({ bytes }) => (String(bytes) === 'lasting' ? stored : refusal)) }),
    }
  })
  onTestFinished(() => node.close())
  const expiring = (ms: number) => ({ text: 'refused', expiresAt: new Date(Date.now() + ms).toISOString() })
  const items = [
    { key: 'brief', ...expiring(4000) },
    { key: 'first', siblings: [expiring(4000), { text: 'lasting' }] },
    { key: 'last', siblings: [{ text: 'lasting' }, expiring(4000)] },
    { key: 'far', ...expiring(3_600_000) },
  ]
  const stdin = items.map((item) => JSON.stringify(item)).join('\n')
  const { stdout, stderr } = await runCli(['import', '-', '--bucket', 'b', '--json', '--url', node.url], { stdin })
  expect(JSON.parse(stdout)).toMatchObject({ stored: 2, created: 2, expired: 1, failed: 1 })
  expect(stderr).toContain('key "far"')
  // The first value of a key to be stored is conditional, even if it takes the place of an expired one.
  expect(ops.filter(({ bytes }) => String(bytes) === 'lasting').map(({ ifNoneMatch }) => ifNoneMatch)).toEqual([
    '*',
    '*',
  ])
})

test('a write in doubt without an idempotency key is written again although a read finds it', async () => {
  const puts: Seen['headers'][] = []
  const node = await fakeNode(({ method, url, headers }) => {
    if (url.startsWith('/v1/batch')) return problem(404, 'unknown-route')
    if (method === 'PUT')
      return puts.push(headers) === 1 ? problem(503, 'quorum-not-met', { outcome: 'unknown' }) : created()
    if (url.startsWith('/v1/kv/'))
      return { status: 200, headers: { 'content-type': 'text/plain', etag: '"e"' }, body: 'v' }
    return { status: 200, body: { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], n: 1, conflict: 'lww' } }
  })
  onTestFinished(() => node.close())
  const stdin = '{"key":"k","text":"v","contentType":"text/plain"}'
  expect(await runCli(['import', '-', '--bucket', 'b', '--url', node.url], { stdin })).toMatchObject({ status: 0 })
  expect(puts).toMatchObject([{ 'if-none-match': '*' }, { 'if-match': '"e"' }])
})

test('--partial-keys accepts a row in which one of the key columns is empty', async () => {
  const table = 'id,region\na,eu\n,us\n'
  const flags = '--format csv --key-template {region}-{id}'
  const refused = await importText(created, table, flags)
  expect(refused.stderr).toContain('--partial-keys accepts that')
  const { status, puts } = await importText(created, table, `${flags} --partial-keys`)
  expect([status, puts.map(({ url }) => url).sort()]).toEqual([0, ['/v1/kv/b/eu-a', '/v1/kv/b/us-']])
})

test.for(['', '--dry-run'])('the summary names the header, with %j', async (flags) => {
  const { summary } = await importText(created, 'Settings\nkey,value\ntheme,dark\n', flags)
  expect(summary).toMatchObject({ items: 1, header: { line: 2, cells: ['key', 'value'] } })
})

test('a file in UTF-16 without a byte order mark is read only with --encoding', async () => {
  const file = join(scratchDirectory(), 'table.csv')
  writeFileSync(file, 'key,value\ntheme,dark\n', 'utf16le')
  const refused = await runCli(['import', file, '--dry-run'])
  expect([refused.status, refused.stderr]).toEqual([2, expect.stringContaining('UTF-16 without a byte order mark')])
  expect(await runCli(['import', file, '--dry-run', '--encoding', 'utf-16le'])).toMatchObject({ status: 0 })
})

test.for(['', '--key-template id', '--key-field id --key-position'])(
  'nothing is written without a key for each item, with %j',
  async (flags) => {
    expect(await importText(created, '{"id":1}\n{"id":2}\n', flags)).toMatchObject({ status: 2, puts: [] })
  },
)

test('with --columns, every row is an item and the summary names no header', async () => {
  const { summary } = await importText(created, 'site_name,Corner shop\ntheme,dark\n', '--columns key,value')
  expect(summary).toMatchObject({ items: 2, stored: 2 })
  expect(summary).not.toHaveProperty('header')
})
