// Where `quorate bench --quorums` sends its requests, and what it counts as stale.

import { expect, onTestFinished, test } from 'vitest'
import { fingerprintOf } from '../../../src/clients/client/routing/probes.ts'
import type { QuorumResult } from '../../../src/tools/cli/bench/quorum-load.ts'
import type { QuorumRow } from '../../../src/tools/cli/bench/quorum-report.ts'
import { type FakeNode, fakeNode, problem, type Ran, type Reply, runCli, saying, type Seen } from './fake-node.ts'

/** Members that never replicate. Each is of the cluster with the given id. `override` may answer a request on a key. */
async function members(ids: readonly string[], override?: (request: Seen) => Reply | undefined): Promise<FakeNode[]> {
  const nodes: FakeNode[] = []
  for (const [self, id] of ids.entries()) {
    const rounds = new Map<string, string>()
    const onKey = ({ method, url, headers }: Seen): Reply => {
      if (method === 'PUT') rounds.set(url, String(headers['quorate-meta-round']))
      if (method !== 'GET') return { status: 204, headers: { 'quorate-context': 'c' } }
      const round = rounds.get(url)
      return round ? { status: 200, headers: { 'quorate-meta-round': round } } : problem(404, 'not-found')
    }
    const node = await fakeNode((request) => {
      if (request.url.startsWith('/v1/kv/')) return override?.(request) ?? onKey(request)
      const all = nodes.map(({ url }, i) => ({ name: `m${i}`, clientUrl: url, status: i === self ? 'self' : 'up' }))
      const health = { node: `m${self}`, clusterFingerprint: fingerprintOf(id) }
      return { status: 200, body: { ...health, id, members: all, conflict: 'siblings', n: 3 } }
    })
    onTestFinished(() => node.close())
    nodes.push(node)
  }
  return nodes
}

function bench([first]: readonly FakeNode[], ...args: string[]): Promise<Ran> {
  const load = ['--duration', '100ms', '--concurrency', '2', '--keys', '2']
  return runCli(['bench', '--quorums', '--url', first!.url, ...load, ...args])
}

function requests(nodes: readonly FakeNode[], method: string): Seen[] {
  return nodes.flatMap(({ seen }) => seen).filter((one) => one.method === method && one.url.startsWith('/v1/kv/'))
}

function keysOf(nodes: readonly FakeNode[], method: string): Set<string> {
  return new Set(requests(nodes, method).map(({ url }) => url))
}

test('every read goes through another member than its write, without a context or fallbacks', async () => {
  const nodes = await members(['a', 'a'])
  const { quorums } = JSON.parse((await bench(nodes, '--json')).stdout) as QuorumResult
  expect(new Set(quorums.map(({ r, w }) => `${r} ${w}`)).size).toBe(9)
  expect(quorums.filter(({ reads, stale }) => reads > 0 && stale === reads)).toEqual(quorums)
  for (const { headers } of requests(nodes, 'GET'))
    expect([headers['quorate-sloppy'], headers['quorate-context']]).toEqual(['?0', undefined])
  for (const { headers } of requests(nodes, 'PUT')) expect(headers['quorate-sloppy']).toBe('?0')
})

test('the rows that can be stale are named, also if no read was', async () => {
  const rounds = new Map<string, string>()
  const nodes = await members(['a', 'a', 'a'], ({ method, url, headers }) => {
    if (method === 'PUT') rounds.set(url, String(headers['quorate-meta-round']))
    return method === 'GET' ? { status: 200, headers: { 'quorate-meta-round': rounds.get(url)! } } : undefined
  })
  expect((await bench(nodes)).stdout).toMatch(
    /can be stale.*: one\/one, one\/quorum, quorum\/one\n.*in this run: none\n.*no guarantee/,
  )
  const { quorums } = JSON.parse((await bench(nodes, '--json')).stdout) as { quorums: QuorumRow[] }
  expect(quorums.flatMap(({ r, w, canBeStale }) => (canBeStale ? `${r} ${w}` : []))).toEqual([
    'one one',
    'one quorum',
    'quorum one',
  ])
})

test('a lone node is measured, with a warning', async () => {
  const ran = await bench(await members(['a']))
  expect(ran).toMatchObject({ status: 0, stderr: saying('each key has one replica') })
  expect(ran.stdout.match(/ yes .* 0 of [1-9]/g)).toHaveLength(9)
})

test('an advertised address that leads to another cluster gets neither the token nor a write', async () => {
  const nodes = await members(['a', 'b'])
  expect(await bench(nodes, '--token', 'secret')).toMatchObject({ status: 0, stderr: saying(/m1.*hides stale reads/s) })
  expect(nodes[1]!.seen.filter(({ method, headers }) => method !== 'GET' || headers.authorization)).toEqual([])
  expect(await bench(nodes, '--url', nodes.map(({ url }) => url).join())).toMatchObject({ status: 2 })
})

test('after a write with an unknown outcome, a key is not used again, and is still deleted', async () => {
  const nodes = await members(['a'], ({ method }) =>
    method === 'PUT' ? problem(503, 'quorum-not-met', { outcome: 'unknown' }) : undefined,
  )
  expect(await bench(nodes)).toMatchObject({ status: 1, stderr: saying('quorum-not-met') })
  expect([keysOf(nodes, 'PUT').size, keysOf(nodes, 'GET').size]).toEqual([requests(nodes, 'PUT').length, 0])
  expect(keysOf(nodes, 'DELETE')).toEqual(keysOf(nodes, 'PUT'))
})

test('an interrupt ends the run with its results so far, and without its keys', async () => {
  const others = process.listeners('SIGINT')
  const nodes = await members(['a'], ({ headers }) => {
    if (headers['quorate-r'] === 'one') process.listeners('SIGINT').find((one) => !others.includes(one))?.('SIGINT')
    return undefined
  })
  expect(await bench(nodes, '--duration', '1h')).toMatchObject({ status: 0, stdout: saying(/^one +one .* 0 of/m) })
  expect(keysOf(nodes, 'DELETE')).toEqual(keysOf(nodes, 'PUT'))
})

test.each(['--r=one', '--w=all', '--reads=90%'])('%s would have no effect, and is refused', async (option) => {
  expect(await bench(await members(['a']), option)).toMatchObject({ status: 2, stderr: saying('--quorums') })
})
