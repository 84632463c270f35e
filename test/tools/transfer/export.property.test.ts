// Compares an export of the lines that nodes send with the result of reading every key.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterAll, expect, test } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { lineOf } from '../../../src/support/export-record.ts'
import { LINE_VALUE_BYTES_MAX } from '../../../src/support/protocol/listing-messages.ts'
import { listPage, PAGE_KEYS_MAX, readResults } from '../../../src/tools/transfer/bucket-reader.ts'
import { ClusterConnection } from '../../../src/tools/transfer/cluster-connection.ts'
import { startCluster } from '../../server/http/in-memory-node.ts'
import { configure } from '../../system/integration/stored-values.ts'
import { runCli } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'

const [node] = await startCluster({ partitions: 8 }, afterAll)
const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null })
afterAll(() => server.close(0))
const url = server.address

/** The summary and the text of an export, from a quorum read of each key. */
async function readEachKey(bucket: string): Promise<{ keys: number; values: number; lines: string[] }> {
  await using connection = await ClusterConnection.open([url], {}, 0, expect.unreachable)
  const options = { bucket, prefix: '', levels: ['quorum'], cursor: null } as const
  const { keys } = await listPage(connection, options, PAGE_KEYS_MAX)
  const reads = (await Array.fromAsync(readResults(connection, keys, options))).flatMap((group) => [...group])
  const records = reads.flatMap(([key, read]) =>
    read.ok && read.values.length > 0 ? { key, values: read.values } : [],
  )
  const values = records.flatMap((record) => record.values).length
  return { keys: records.length, values, lines: records.map(lineOf).join('').split('\n') }
}

const TOMORROW = new Date(Date.now() + 86_400_000).toISOString()
const text = fc.string({ unit: 'binary' })
const bytes = fc.oneof(
  { weight: 20, arbitrary: text.map((some) => Buffer.from(some)) },
  { weight: 20, arbitrary: fc.uint8Array() },
  { weight: 1, arbitrary: fc.constantFrom(Buffer.alloc(70_000, 1), Buffer.alloc(LINE_VALUE_BYTES_MAX + 1, 'v')) },
)
const plain = fc.record(
  {
    base64: bytes.map((some) => Buffer.from(some).toString('base64')),
    contentType: fc.constantFrom('text/plain', 'application/json', 'text/x; by="Zoë"'),
    contentEncoding: fc.constant('gzip'),
    meta: fc.dictionary(
      fc.constantFrom('b', 'a', '2', '1'),
      fc.constantFrom<unknown>('', 'Zoë', '日本', { base64: '6Q==' }),
    ),
    expiresAt: fc.constant(TOMORROW),
  },
  { requiredKeys: ['base64'] },
)
const typed = (type: string, values: fc.Arbitrary<unknown>) =>
  values.map((value) => ({
    text: `${JSON.stringify({ value })}\n`,
    contentType: `application/json; quorate-type=${type}`,
  }))
const name = text.map((some) => `n${some}`)

const MODES: [string, string[], fc.Arbitrary<object>][] = [
  ['siblings', [], fc.record({ siblings: fc.array(plain, { minLength: 1, maxLength: 3 }) })],
  ['lww', [], plain],
  ['atomic', ['--require-snapshot'], plain],
  ['atomic', ['--no-snapshot'], plain],
  ['counter', [], typed('counter', fc.integer())],
  ['set', [], typed('set', fc.uniqueArray(name))],
  ['map', [], typed('map', fc.dictionary(name, fc.nat()))],
]

let buckets = 0

test.for(MODES)('the export of a %s bucket has the same bytes as its keys %j', async ([conflict, flags, value]) => {
  const file = join(scratchDirectory(), 'keys.jsonl')
  const property = fc.property(fc.array(value, { minLength: 130, maxLength: 200 }), async (values) => {
    const bucket = `b${buckets++}`
    await configure(url, bucket, { conflict })
    writeFileSync(file, values.map((fields, i) => `${JSON.stringify({ key: `"é${i}`, ...fields })}\n`).join(''))
    const imported = await runCli(['import', file, '--bucket', bucket, '--url', url])
    expect(imported.status, imported.stderr).toBe(0)
    const ran = await runCli(['export', file, '--bucket', bucket, '--url', url, '--json', ...flags])
    expect(ran.status, ran.stderr).toBe(0)
    const { lines, ...counts } = await readEachKey(bucket)
    expect(readFileSync(file, 'utf8').split('\n')).toEqual(lines)
    expect(JSON.parse(ran.stdout)).toMatchObject(counts)
    expect(counts.keys).toBe(values.length)
  })
  await fc.assert(property, { numRuns: 2, endOnFailure: true })
})

test.for([
  ['order=asc', 'bad-request'],
  ['salvage=true', 'bad-request'],
  ['fromPartition=8', 'bad-cursor'],
  ['fromPartition=2&toPartition=2', 'bad-cursor'],
  ['toPartition=-1', 'bad-query'],
])('lines with %s are refused', async ([query, code]) => {
  expect(await (await fetch(`${url}/v1/kv/any?lines=true&${query}`)).json()).toMatchObject({ code })
})

test('without a limit, a page of lines has up to 3,500 keys', async () => {
  const input = join(scratchDirectory(), 'many.jsonl')
  writeFileSync(input, Array.from({ length: 4000 }, (_, at) => `{"key":"k${at}","text":"v"}\n`).join(''))
  await runCli(['import', input, '--bucket', 'many', '--url', url])
  const [head] = (await (await fetch(`${url}/v1/kv/many?lines=true`)).text()).split('\n')
  expect(JSON.parse(head!)).toMatchObject({ lines: 3500, more: true })
})
