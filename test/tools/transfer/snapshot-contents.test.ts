// Whatever a client may store in atomic buckets, a backup reads it from a snapshot, and gets what a live read gets.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { request } from 'undici'
import { expect, onTestFinished, test } from 'vitest'
import { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from '../../../src/server/service/limits.ts'
import { runCli } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { servedNode } from './served-node.ts'

const MIB = 2 ** 20

const NAMES = ['__proto__', '__proto_', 'constructor', 'prototype', 'tostring', 'snapshot', '0', "!#$%&'*+.^`|~"]
const keys = fc.oneof(
  fc.constantFrom(...NAMES, '\0', '\uFEFF', '%2F', 'a/../b', '\x01'.repeat(KEY_BYTES_MAX)),
  fc.string({ unit: 'binary', minLength: 3 }),
)
/** A header value is bytes, which need not be UTF-8. */
const headerValues = fc.oneof(
  fc.constantFrom('', 'caf\xE9', 'caf\xC3\xA9', '\xEF\xBB\xBFmarked', '\xFF', 'a\tb', '"\\'),
  fc.stringMatching(/^[!-~\xA1-\xFF]{0,12}$/),
)
const records = fc.record({
  key: keys,
  body: fc.oneof(fc.uint8Array(), fc.constantFrom('', '\uFEFFtext', '{"__proto__":1}', '1e999', '\0')),
  meta: fc.array(fc.tuple(fc.constantFrom(...NAMES), headerValues), { maxLength: 3 }),
  headers: fc.record(
    {
      'content-type': fc.constantFrom('application/json', 'text/plain; charset=latin1', 'a/b; c="\xE9"'),
      'content-encoding': fc.constantFrom('gzip', 'br'),
      'quorate-ttl': fc.constantFrom('1h', '3155760000'),
    },
    { requiredKeys: [] },
  ),
})

async function put(url: string, path: readonly string[], body: string | Uint8Array, headers = {}): Promise<void> {
  const answer = await request(`${url}/v1/kv/${path.map(encodeURIComponent).join('/')}`, {
    method: 'PUT',
    body,
    headers,
  })
  expect(answer.statusCode, await answer.body.text()).toBeLessThan(300)
}

/** The lines of a backup between its header and its trailer. */
async function backUp(url: string, flag: '--require-snapshot' | '--no-snapshot', keys: number): Promise<string[]> {
  const file = join(scratchDirectory(), 'backup')
  const { status, stdout, stderr } = await runCli(['backup', file, '--url', url, '--json', '-q', flag])
  expect([status, stderr]).toEqual([0, ''])
  expect(JSON.parse(stdout)).toMatchObject({ keys, snapshot: flag === '--require-snapshot' })
  return String(gunzipSync(readFileSync(file)))
    .trim()
    .split('\n')
    .slice(1, -1)
}

async function expectSameAsLive(url: string, keys: number): Promise<void> {
  const fromSnapshot = await backUp(url, '--require-snapshot', keys)
  expect(fromSnapshot).toEqual(await backUp(url, '--no-snapshot', keys))
}

test('any key, value and metadata come from the snapshot', async () => {
  const { url, node } = await servedNode()
  await node.putBucket('b', { conflict: 'atomic' })
  const samples = await fc.sample(records, { numRuns: 300 })
  for (const { key, body, meta, headers } of samples) {
    const metaHeaders = Object.fromEntries(meta.map(([name, value]) => [`quorate-meta-${name}`, value]))
    await put(url, ['b', key], body, { ...headers, ...metaHeaders })
  }
  await expectSameAsLive(url, new Set(samples.map(({ key }) => key)).size)
})

test('values of the largest size come from the snapshot', async () => {
  const { url, node } = await servedNode(onTestFinished, 16 * MIB)
  await node.putBucket('b', { conflict: 'atomic' })
  await put(url, ['b', 'binary'], Buffer.alloc(16 * MIB, 0xff))
  // A control character takes six bytes in JSON.
  await put(url, ['b', 'escaped'], Buffer.alloc(16 * MIB, 1))
  const file = join(scratchDirectory(), 'backup')
  const { stdout, stderr } = await runCli(['backup', file, '--url', url, '--json', '-q', '--require-snapshot'])
  expect(stderr).toBe('')
  expect(JSON.parse(stdout)).toMatchObject({ keys: 2, snapshot: true })
})

test('buckets of any name come from the snapshot, even if their list is larger than a value may be', async () => {
  const { url, node } = await servedNode(onTestFinished, 1024)
  const buckets = [...NAMES, 'a/b?c#d', '\x01'.repeat(BUCKET_BYTES_MAX)]
  for (const bucket of buckets) {
    await node.putBucket(bucket, { conflict: 'atomic' })
    await put(url, [bucket, 'k'], 'v')
  }
  await expectSameAsLive(url, buckets.length)
})
