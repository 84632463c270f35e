// Real nodes with an OpenTelemetry SDK loaded as the manual describes.

import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SpanStatusCode } from '@opentelemetry/api'
import { afterAll, beforeAll, expect, test } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { PROJECT } from '../../../scripts/check/process.ts'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'
import type { RecordedSpan } from './span-exporter.ts'

const PAGE = readFileSync(join(PROJECT, 'docs/operations/monitoring.md'), 'utf8')
const [, INSTALLED = '', SETUP = ''] = /^## Traces\n.*?^npm install (.*?)\n.*?^```js\n(.*?)^```/ms.exec(PAGE) ?? []
const CALLER = '00f067aa0ba902b7'
/** As long as a `tracestate` may be. */
const STATE = `rojo=${'r'.repeat(250)},congo=${'c'.repeat(250)}`
const folder = mkdtempSync(join(tmpdir(), 'quorate-spans-'))
const file = join(folder, 'spans.jsonl')
let cluster: TestCluster

beforeAll(async () => {
  writeFileSync(file, '')
  const sdk = join(folder, 'tracing.mjs')
  const recording = `import { exporter } from '${import.meta.resolve('./span-exporter.ts')}'`
  writeFileSync(sdk, SETUP.replace(/^const exporter = .*/m, recording))
  symlinkSync(join(PROJECT, 'node_modules'), join(folder, 'node_modules'), 'junction')
  const env = { NODE_OPTIONS: `--import "${sdk}"`, SPANS_FILE: file }
  cluster = await startCluster({ nodes: 3, args: SLOW_FAILURE_DETECTION, env })
})

afterAll(async () => {
  await cluster.stop()
  rmSync(folder, { recursive: true, force: true })
})

const spans = () =>
  readFileSync(file, 'utf8')
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as RecordedSpan)
const spansOf = (traceId?: string) => spans().filter((span) => span.traceId === traceId)

async function send(method: string, path: string, traceId: string | null, flags = '01') {
  const headers = traceId === null ? {} : { traceparent: `00-${traceId}-${CALLER}-${flags}`, tracestate: STATE }
  const response = await fetch(`${cluster.urls[0]}${path}`, {
    method,
    headers,
    ...(method === 'PUT' && { body: 'secret-value' }),
  })
  await response.arrayBuffer()
  return response.status
}

test('the manual installs the packages that its setup imports, and this project installs them together', () => {
  const packages = INSTALLED.split(' ')
  expect(packages).toEqual(SETUP.match(/(?<=from ')[^']+/g))
  expect(Object.keys({ ...manifest.dependencies, ...manifest.devDependencies })).toEqual(
    expect.arrayContaining(packages),
  )
})

test.each([
  ['PUT', 'w', 'quorate.put', 'quorate.replica.write', 'stored', 'a'],
  ['GET', 'r', 'quorate.get', 'quorate.replica.read', 'found', 'b'],
])("a %s continues the caller's trace on the coordinator and the other replicas", async (...row) => {
  const [method, level, name, replicaName, outcome, digit] = row
  const traceId = digit.repeat(32)
  expect(await send(method, `/v1/kv/carts/secret-key?${level}=all`, traceId)).toBeLessThan(300)

  const replicas = () => spansOf(traceId).filter((span) => span.name === replicaName)
  await expect.poll(() => new Set(replicas().map((span) => span.attributes['quorate.node'])).size).toBe(2)
  const operation = spansOf(traceId).find((span) => span.name === name)
  expect(operation).toMatchObject({
    parentId: CALLER,
    state: STATE,
    status: SpanStatusCode.UNSET,
    attributes: { 'quorate.bucket': 'carts', 'quorate.outcome': outcome, 'quorate.replied': 3 },
  })
  for (const span of replicas()) expect(span).toMatchObject({ parentId: operation?.spanId, state: STATE })
  expect(readFileSync(file, 'utf8')).not.toContain('secret')
})

test('a listing continues the trace too', async () => {
  expect(await send('GET', '/v1/kv/carts', 'e'.repeat(32))).toBe(200)
  await expect.poll(() => spansOf('e'.repeat(32))).toMatchObject([{ name: 'quorate.list', parentId: CALLER }])
})

test('an unsampled request leaves no span, and one without a traceparent starts a trace', async () => {
  await send('PUT', '/v1/kv/carts/unsampled?w=all', 'c'.repeat(32), '00')
  expect(await send('GET', '/v1/kv/roots/missing?r=all', null)).toBe(404)

  const root = () => spans().find((span) => span.attributes['quorate.bucket'] === 'roots')
  await expect.poll(() => spansOf(root()?.traceId).length).toBeGreaterThanOrEqual(3)
  expect(root()).toMatchObject({ status: SpanStatusCode.UNSET, attributes: { 'quorate.outcome': 'not-found' } })
  expect(root()?.parentId).toBeUndefined()
  expect(spansOf('c'.repeat(32))).toEqual([])
})

test('a traceparent of version 00 with more fields starts a new trace, without the tracestate', async () => {
  await send('GET', '/v1/kv/invalid/missing', 'f'.repeat(32), '01-more')
  const root = () => spans().find((span) => span.attributes['quorate.bucket'] === 'invalid')
  await expect.poll(root).toBeDefined()
  expect([root()?.parentId, root()?.state, spansOf('f'.repeat(32))]).toEqual([undefined, undefined, []])
})

test('a missed quorum is an error', async () => {
  await cluster.kill(2)
  const traceId = 'd'.repeat(32)
  expect(await send('GET', '/v1/kv/carts/secret-key?r=all', traceId)).toBe(503)
  await expect
    .poll(() => spansOf(traceId).find((span) => span.name === 'quorate.get'))
    .toMatchObject({ status: SpanStatusCode.ERROR, attributes: { 'error.type': 'quorum-not-met' } })
})
