// `quorate bench` reports what the node saw, touches only its own keys, and fails when requests do.

import { afterEach, expect, it } from 'vitest'
import type { LoadResult } from '../../../src/tools/cli/bench/load-generator.ts'
import { fakeNode, problem, runCli, type FakeNode, type Reply, type Seen } from './fake-node.ts'

const SMALL = ['--duration', '300ms', '--concurrency', '2', '--keys', '5']

let node: FakeNode
afterEach(() => node?.close())

function healthy({ method }: Seen, count: number): Reply {
  const headers = { 'quorate-context': `c${count}`, 'quorate-receipt': 'n=3, guarantee="strict", ring=1' }
  return { status: method === 'GET' ? 200 : 204, headers }
}

function requests(method: string): Seen[] {
  return node.seen.filter((request) => request.method === method)
}

it('counts exactly the measured requests, chains contexts, and deletes its keys', async () => {
  node = await fakeNode(healthy)
  const options = ['--value-size', '1KB', '--w', 'all', '--json']
  const { status, stdout } = await runCli(['--url', node.url, 'bench', ...SMALL, ...options])
  expect(status).toBe(0)
  const { reads, writes } = JSON.parse(stdout) as LoadResult
  expect(reads).toMatchObject({ succeeded: requests('GET').length, strict: reads.succeeded, failed: 0 })
  expect(writes).toMatchObject({ succeeded: requests('PUT').length - 5, failed: 0 })

  const contexts = new Map<string, string>()
  for (const [index, { method, url, headers }] of node.seen.entries()) {
    expect(url).toMatch(/^\/v1\/kv\/quorate-bench\/bench-[0-9a-f]{12}-[0-4]$/)
    if (method === 'GET') continue
    expect(headers['quorate-context']).toBe(contexts.get(url))
    contexts.set(url, `c${index + 1}`)
  }
  for (const { body, headers } of requests('PUT'))
    expect([body.length, headers['quorate-w'], headers['quorate-ttl']]).toEqual([1000, 'all', '3601'])
  expect(
    requests('DELETE')
      .map(({ url }) => url)
      .toSorted(),
  ).toEqual([...contexts.keys()].toSorted())
})

it('reports failures by reason, apart from the rate, and exits with 1', async () => {
  node = await fakeNode((request, count) =>
    request.method === 'GET' ? problem(429, 'overloaded') : healthy(request, count),
  )
  const { status, stdout, stderr } = await runCli(['bench', '--url', node.url, ...SMALL, '--reads', '100%'])
  expect(status).toBe(1)
  expect(stdout).toMatch(new RegExp(`^read +0 +0 +${requests('GET').length} +0 +-`, 'm'))
  expect(stderr).toContain(`${requests('GET').length} × overloaded`)
})

it('stops before measuring when the first writes fail', async () => {
  node = await fakeNode(() => problem(503, 'quorum-not-met'))
  const refused = await runCli(['bench', '--url', node.url])
  expect([refused.status, refused.stdout, requests('GET')]).toEqual([4, '', []])
  await node.close()
  const closed = await runCli(['bench', '--url', node.url])
  expect([closed.status, closed.stdout]).toEqual([1, ''])
  expect(closed.stderr).toContain(node.url)
})

it("lists a clone's benchmarks, and refuses options that it would ignore or misread", async () => {
  expect((await runCli(['bench'])).stdout.split('\n')).toEqual(expect.arrayContaining(['requests', 'eviction']))
  for (const args of [['nonsense'], ['--keys', '5', 'eviction'], ['--reads', '0.9'], ['--concurrency', '0']])
    expect((await runCli(['bench', ...args])).status, args.join(' ')).toBe(2)
})
