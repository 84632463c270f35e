// What an import says about doubtful items, and that its dry run says the same without writing.

import { gzipSync } from 'node:zlib'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import type { ExportRecord } from '../../../src/support/export-record.ts'
import type { Bucket } from '../../../src/tools/transfer/buckets.ts'
import { Expiries } from '../../../src/tools/transfer/evictions.ts'
import { findingsAfter } from '../../../src/tools/transfer/redis/findings.ts'
import type { Survey } from '../../../src/tools/transfer/redis/survey.ts'
import { runCli, saying } from '../cli/fake-node.ts'
import { servedNode } from './served-node.ts'

const EXPORTED = { contentType: 'text/plain', expiresAt: null }

async function start() {
  const env = { QUORATE_URL: (await servedNode(onTestFinished, 1024)).url }
  return (line: string, ...items: object[]) =>
    runCli(line.split(' '), { env, stdin: items.map((item) => `${JSON.stringify(item)}\n`).join('') })
}

test('a dry run finds what the import finds, and writes nothing', async () => {
  const quorate = await start()
  const items = [
    { key: 'good', text: 'a' },
    { key: 'good', text: 'b' },
    { key: 'null', text: null, ...EXPORTED },
    { key: 'missing', ...EXPORTED },
    { key: 'sibling', siblings: [{ text: 'a', ...EXPORTED }, EXPORTED] },
    { key: 'large', text: 'x'.repeat(1025) },
    { key: 'seconds', text: 'a', expiresAt: new Date(1_900_000_000) },
  ]
  const dry = await quorate('import - --bucket b --json --dry-run', ...items)
  expect(JSON.parse(dry.stdout)).toMatchObject({ dryRun: true, keys: 2, bytes: 10 })
  expect(JSON.parse((await quorate('bucket --all --json')).stdout)).toMatchObject({ buckets: [] })
  for (const { status, stdout, stderr } of [dry, await quorate('import - --bucket b --json', ...items)]) {
    expect(status).toBe(1)
    expect(JSON.parse(stdout)).toMatchObject({ complete: false, items: 7, duplicates: 1, expired: 0, failed: 5 })
    expect(stderr.match(/\d(?=: it is a line of an export)/g)).toEqual(['3', '4', '5'])
    expect(stderr).toContain('line 6, key "large"')
    expect(stderr).toContain('line 7, key "seconds": its "expiresAt" is in 1970')
  }
  expect((await quorate('keys b')).stdout).toBe('good\n')
})

test('an item that would replace an earlier one fails, unless it is equal or --overwrite is given', async () => {
  const quorate = await start()
  await quorate('bucket b mode=lww')
  const [one, two] = [
    { key: 'k', text: 'one' },
    { key: 'k', text: 'two' },
  ]
  for (const flags of [' --dry-run', ''])
    expect(await quorate(`import - --bucket b${flags}`, one, two)).toMatchObject({
      status: 1,
      stderr: saying(/line 2.*duplicate key, first on line 1.*--overwrite/),
    })
  expect((await quorate('get b k')).stdout).toBe('one')
  expect(await quorate('import - --bucket b', one, one)).toMatchObject({ status: 0 })
  expect(await quorate('import - --bucket b --overwrite', one, two)).toMatchObject({ status: 0 })
  expect((await quorate('get b k')).stdout).toBe('two')
})

test('a second file replaces the items at its positions only with --overwrite', async () => {
  const quorate = await start()
  await quorate('bucket b mode=lww')
  const line = 'import - --bucket b --key-position --format jsonl'
  for (const _ of ['first', 'again']) expect(await quorate(line, { id: 'j1' })).toMatchObject({ status: 0 })
  expect(await quorate(`${line} --ttl 1d`, { id: 'j1' })).toMatchObject({ status: 0 })
  expect(await quorate(line, { id: 'f1' })).toMatchObject({ status: 1, stderr: saying('--overwrite') })
  expect((await quorate('get b 0')).stdout).toBe('{"id":"j1"}')
  expect(await quorate(`${line} --overwrite`, { id: 'f1' })).toMatchObject({ status: 0 })
})

test('a key of a cache counts as due only if it expires before a listing can end', () => {
  using _now = vi.spyOn(Date, 'now').mockReturnValue(Date.now())
  const expiries = new Expiries({ settings: { ttlSeconds: 1 } } as unknown as Bucket, undefined)
  for (const expiresAtMs of [undefined, Date.now() + 4000, Date.now() + 3_600_000, Date.now() - 1000])
    expiries.add({ key: 'k', values: [{ expiresAtMs }] } as unknown as ExportRecord)
  expect(expiries.due).toBe(2)
})

test("a dry run checks values against the bucket's mode", async () => {
  const quorate = await start()
  await quorate('bucket views mode=counter')
  const ran = await quorate('import - --bucket views --dry-run', { key: 'a', value: 1 }, { key: 'b', value: [] })
  expect(ran).toEqual({ status: 1, stdout: saying('1 of 2 items'), stderr: saying('cannot be converted') })
})

test('a dry run needs no cluster, and fails for a file that is cut off', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-dry-run-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'people.csv.gz')
  const packed = gzipSync('id,name\na,Ann\nb,Bob\n')
  const words = ['import', file, '--dry-run', '--key-field', 'id', '--url', `127.0.0.1:${await freeBasePort(1)}`]
  writeFileSync(file, packed)
  expect(await runCli(words)).toEqual({ status: 0, stdout: saying('first keys: "a", "b"'), stderr: '' })
  expect(await runCli([...words, '--bucket', 'b'])).toMatchObject({ status: 0, stderr: saying('no node could') })
  writeFileSync(file, packed.subarray(0, -10))
  expect(await runCli(words)).toMatchObject({ status: 1, stderr: saying('the input is broken') })
})

test.for([{ text: null }, { base64: 5 }, { expiresAt: '2100-01-01T00:00:00Z' }, { contentType: 'text/plain' }])(
  'an item with %j is stored whole, with a warning unless its key field is named',
  async (fields) => {
    const quorate = await start()
    const item = { key: 'k', ...fields }
    expect(await quorate('import - --bucket b', item)).toMatchObject({ status: 0, stderr: saying('the whole item') })
    expect((await quorate('get b k')).stdout).toBe(JSON.stringify(item))
    expect((await quorate('import - --bucket c --key-field key', item)).stderr).not.toContain('warning')
  },
)

test("Valkey's CLUSTER FLUSHSLOT during an import is a problem", () => {
  const server = { address: { host: '127.0.0.1', port: 1 }, name: 'source', info: new Map(), slots: [] }
  const after = (flushes: number): Survey =>
    ({ servers: [{ ...server, calls: new Map([['cluster|flushslot', flushes]]) }] }) as unknown as Survey
  expect([...findingsAfter(after(1), after(1))]).toEqual([])
  expect([...findingsAfter(after(1), after(2))]).toEqual([
    { type: 'problem', text: 'source ran CLUSTER FLUSHSLOT during the import' },
  ])
})
