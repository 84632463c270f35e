// Batches, listings with values and content encodings on a cluster of real processes.

import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { startCluster, type TestCluster } from '../../../src/tools/testing/index.ts'

const MIB = 2 ** 20
const PATIENT = { 'quorate-timeout': '60s' }
type Fields = Record<string, unknown>
let cluster: TestCluster

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
})
afterAll(() => cluster.stop())

async function batch(node: number, ops: readonly Fields[]): Promise<Fields[]> {
  const body = Buffer.from(JSON.stringify({ ops }))
  const answer = await fetch(`${cluster.node(node).url}/v1/batch`, { method: 'POST', headers: PATIENT, body })
  expect(answer.status).toBe(200)
  return ((await answer.json()) as { results: Fields[] }).results
}

const keys = (length: number): string[] => Array.from({ length }, (_, index) => `k${index}`)

test('pages with values hold every key once, wherever their size cuts them', async () => {
  const sizeOf = (key: string): number => (key.endsWith('0') ? MIB : 5)
  for (const digit of '0123456789') {
    const some = keys(120).filter((key) => key.endsWith(digit))
    for (const part of [some.slice(0, 6), some.slice(6)])
      await batch(
        0,
        part.map((key) => ({ op: 'put', bucket: 'large', key, text: 'x'.repeat(sizeOf(key)) })),
      )
  }
  const listed: string[] = []
  let pages = 0
  for (let cursor: string | null = ''; cursor !== null; pages++) {
    const url = `${cluster.node(pages % 3).url}/v1/kv/large?values=true&limit=1000&cursor=${cursor}`
    type Page = { cursor: string | null; items: { key: string; siblings: { text: string }[] }[] }
    const page = (await (await fetch(url, { headers: PATIENT })).json()) as Page
    for (const { key, siblings } of page.items) expect(siblings.map(({ text }) => text.length)).toEqual([sizeOf(key)])
    listed.push(...page.items.map(({ key }) => key))
    cursor = page.cursor
  }
  expect(listed.sort()).toEqual(keys(120).sort())
  expect(pages).toBeGreaterThanOrEqual(4)
})

test('several batches of 1000 large reads are answered in bounded memory', async () => {
  const text = 'x'.repeat(MIB)
  await batch(
    0,
    keys(5).map((key) => ({ op: 'put', bucket: 'reads', key, text })),
  )
  const ops = Array.from({ length: 1000 }, (_, index) => ({ op: 'get', bucket: 'reads', key: `k${index % 5}` }))
  for (const results of await Promise.all([0, 1, 2, 3].map(() => batch(0, ops)))) {
    expect(results.filter((result) => result['text'] === text)).toHaveLength(15)
    expect(results.filter(({ code }) => code === 'result-too-large')).toHaveLength(985)
  }
  const metrics = await (await fetch(`${cluster.node(0).url}/metrics`)).text()
  // The values that were asked for total 4000 MiB.
  expect(Number(/^process_resident_memory_bytes (\S+)/m.exec(metrics)?.[1])).toBeLessThan(1000 * MIB)
})

test('an encoding and an exact expiry reach a replica that was down, and survive its restart', async () => {
  const base64 = gzipSync('hello').toString('base64')
  const expires = new Date(Date.now() + 3_600_001).toISOString()
  const name = { bucket: 'pages', key: 'home' }
  await cluster.kill(2)
  const put = { op: 'put', ...name, base64, contentEncoding: 'gzip', expiresAt: expires }
  expect(await batch(0, [put])).toMatchObject([{ status: 201 }])
  await cluster.restart(2)
  await fetch(`${cluster.node(2).url}/v1/repair`, { method: 'POST' })
  // A durable write on all replicas also syncs what came before it.
  expect(await batch(2, [{ op: 'put', ...name, key: 'other', text: '', w: 'all' }])).toMatchObject([{ status: 201 }])
  await cluster.restart(2)
  await Promise.all([cluster.kill(0), cluster.kill(1)])
  const [read] = await batch(2, [{ op: 'get', ...name, r: 1 }])
  expect(read).toMatchObject({ status: 200, base64, contentEncoding: 'gzip', expires })
  expect(await (await fetch(`${cluster.node(2).url}/v1/kv/pages/home?r=1`)).text()).toBe('hello')
})
