// `quorate hints` and `quorate cluster ok-to-stop`, which answer for all members.

import { expect, onTestFinished, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { servedNode } from '../transfer/served-node.ts'
import { type FakeNode, fakeNode, problem, type Reply, runCli, saying } from './fake-node.ts'

interface Script {
  /** Replaces fields of a member's vitals. Null stands for a member that does not answer its peers. */
  readonly vitals?: Readonly<Record<string, object | null>>
  readonly progressOfB?: object
  readonly cluster?: object
  readonly incomplete?: string
  /** The hosts of a, b and c. By default each has its own. */
  readonly hosts?: string
  /** The configured buckets. */
  readonly buckets?: Readonly<Record<string, object>>
  /** The buckets that have keys, but no settings. */
  readonly unconfigured?: readonly string[]
  readonly scopes?: readonly string[]
  /** The node's first answers. */
  readonly first?: Reply[]
}

const held = (node: string, hints: number): object => ({ node, hints, bytes: 10 * hints, oldestMs: hints })

/** The members a, b and c, of which a answers. */
async function threeMembers(script: Script): Promise<{ readonly a: FakeNode }> {
  const { hosts = 'abc', scopes = ['admin'], unconfigured = [] } = script
  const names = ['a', 'b', 'c']
  const listed = (name: string, settings?: object): object => ({
    name,
    configured: settings !== undefined,
    settings: { ...DEFAULT_BUCKET, ...settings },
  })
  const buckets = Object.entries(script.buckets ?? {}).map(([name, settings]) => listed(name, settings))
  const overview = (): object => ({
    cluster: {
      id: 'id',
      members: names.map((name, index) => ({ name, host: hosts[index] })),
      change: null,
      replacements: [],
      ...script.cluster,
    },
    buckets,
    reports: names.map((name) => {
      if (script.vitals?.[name] === null) return { name, vitals: null, progress: null }
      const vitals = { notReady: null, unreachable: [], hints: [], ...script.vitals?.[name] }
      return {
        name,
        vitals,
        complete: name !== script.incomplete,
        progress: { open: 0, leaving: 0, ...(name === 'b' && script.progressOfB) },
      }
    }),
  })
  const ring = (n: number): object => ({
    n,
    members: names.map((name) => ({ name })),
    preferenceLists: names.map((_, first) => Array.from({ length: n }, (_, step) => (first + step) % 3)),
  })
  const bodyOf = (url: string): object => {
    if (url === '/v1/overview') return overview()
    if (url === '/v1/hints') return { targets: [], bytesMax: 100 }
    if (url === '/v1/whoami') return { authentication: true, scopes }
    if (url.startsWith('/v1/ring?n=')) return ring(Math.min(3, Number(url.split('=')[1])))
    const all = url.endsWith('?all=true') ? [...buckets, ...unconfigured.map((name) => listed(name))] : buckets
    return { buckets: scopes.includes('admin') ? all : [] }
  }
  const a = await fakeNode(({ url }) => script.first?.shift() ?? { status: 200, body: bodyOf(url) })
  onTestFinished(() => a.close())
  return { a }
}

test('hints adds up the members, and names one that did not answer', async () => {
  const vitals = {
    a: { hints: [held('c', 1)] },
    b: { hints: [held('a', 4), held('c', 2)], unreachable: ['c'] },
    c: null,
  }
  const { a } = await threeMembers({ vitals })
  const shown = await runCli(['hints', '--url', a.url])
  expect(shown).toEqual({
    status: 0,
    stdout: saying(/\na +c +1 .*\nb +a +4 .*\nb +c +2 .*\nc +- +unknown/),
    stderr: saying(/^7 hints, 70 B, on 2 of 3 members\nwarning: .* did not answer: c\n$/),
  })
  expect(JSON.parse((await runCli(['hints', '--json', '--url', a.url])).stdout)).toMatchObject({
    hints: 7,
    bytes: 70,
    bytesMax: 100,
    targets: [
      { node: 'c', hints: 3, bytes: 30, oldestMs: 2, reachable: false },
      { node: 'a', hints: 4, reachable: true },
    ],
    members: [
      { name: 'a', hints: 1 },
      { name: 'b', hints: 6 },
      { name: 'c', hints: null },
    ],
    unreported: ['c'],
  })
})

test('both commands understand the answers of a real node', async () => {
  const { url } = await servedNode()
  expect(await runCli(['hints', '--url', url])).toMatchObject({ status: 0, stderr: '0 hints, 0 B, on 1 member\n' })
  await fetch(`${url}/v1/kv/notes/k`, { method: 'PUT', body: 'v' })
  await runCli(['bucket', 'single', 'n=1', '--url', url])
  const outages = [saying(/single.*0 of 1 replica/), saying(/notes.*0 of 1 replica/)]
  const refused = await runCli(['cluster', 'ok-to-stop', '--wait', '--json', '--url', url])
  expect([refused.status, JSON.parse(refused.stdout)]).toMatchObject([1, { ok: false, obstacles: outages }])
  const { status, stdout } = await runCli(['cluster', 'ok-to-stop', '--allow-outage', '--json', '--url', url])
  expect([status, JSON.parse(stdout)]).toEqual([0, { ok: true, obstacles: [], warnings: outages }])
})

test.for<[string, Script]>([
  ['b did not answer', { vitals: { b: null } }],
  ['d did not answer', { cluster: { members: [{ name: 'a' }, { name: 'd' }] } }],
  ['b does not reach c', { vitals: { b: { unreachable: ['c'] } } }],
  ['b is not ready: starting', { vitals: { b: { notReady: 'starting' } } }],
  ['b is still receiving data', { progressOfB: { open: 1 } }],
  ['c is still receiving data', { incomplete: 'c' }],
  ['b is still handing over data', { progressOfB: { leaving: 1 } }],
  ['a has yet to receive 3 hints', { vitals: { b: { hints: [held('a', 1)] }, c: { hints: [held('a', 2)] } } }],
  ['change is running, and waits for c', { cluster: { change: { waitingFor: ['c'] } } }],
  ['replacement of b by d is pending', { cluster: { replacements: [{ member: 'b', with: 'd' }] } }],
  ['1 of 2 replicas, below the quorum R=2 and W=2', { buckets: { x: { n: 2, conflict: 'atomic', r: 1, w: 1 } } }],
  ['0 of 1 replica, below the quorum R=1 and W=1', { buckets: { x: { n: 1 } }, scopes: ['monitor'] }],
  ['2 of 3 replicas, below the quorum W=3', { buckets: { x: { w: 'all' } } }],
  ['2 of 3 replicas, below the quorum R=3', { buckets: { x: { n: 5, r: 4 } } }],
  ['with the default settings: a stop of b would leave keys with 1 of 3', { hosts: 'abb', unconfigured: ['x'] }],
  ['any bucket with the default settings', { hosts: 'abb', buckets: { x: { r: 1, w: 1 } }, scopes: ['monitor'] }],
  ['is not ready: about not-ready', { first: [problem(503, 'not-ready')] }],
])('ok-to-stop fails with "%s"', async ([obstacle, script]) => {
  const { a } = await threeMembers(script)
  const { status, stdout, stderr } = await runCli(['cluster', 'ok-to-stop', '--json', '--url', a.url])
  expect([status, stderr]).toEqual([1, saying(obstacle)])
  expect(JSON.parse(stdout)).toMatchObject({ ok: false, obstacles: [saying(obstacle)] })
})

test.for<[string, Script]>([
  ['the default settings', { unconfigured: ['x'] }],
  ['two replicas, of which one is enough', { buckets: { x: { n: 2, r: 1, w: 'one' } } }],
  ['two hosts, if no bucket has the default settings', { hosts: 'abb', buckets: { x: { r: 1, w: 1 } } }],
])('ok-to-stop succeeds with %s', async ([, script]) => {
  const { a } = await threeMembers(script)
  const { status, stdout } = await runCli(['cluster', 'ok-to-stop', '--json', '--url', a.url])
  expect([status, JSON.parse(stdout)]).toEqual([0, { ok: true, obstacles: [], warnings: [] }])
})

test('--wait does not wait for an outage, and --allow-outage accepts no other obstacle', async () => {
  const { a } = await threeMembers({ vitals: { b: null }, buckets: { single: { n: 1 } } })
  const check = (flag: string): Promise<unknown> => runCli(['cluster', 'ok-to-stop', flag, '--url', a.url])
  expect(await check('--wait')).toMatchObject({ status: 1, stderr: saying(/single[^]*--allow-outage/) })
  expect(await check('--allow-outage')).toMatchObject({ status: 1, stderr: saying(/b did not answer\n$/) })
})

test('--wait outlasts a membership change, which may end an outage', async () => {
  const cluster = { id: 'id', members: [], change: { waitingFor: [] }, replacements: [] }
  const first = [{ status: 200, body: { cluster, reports: [], buckets: [{ name: 'x', settings: { n: 1 } }] } }]
  const { a } = await threeMembers({ first })
  expect(await runCli(['cluster', 'ok-to-stop', '--wait', '--url', a.url])).toMatchObject({ status: 0 })
})

test('--wait outlasts a restart of the node at --url, but not a refused token or failed TLS', async () => {
  const first = [{ status: 502, body: 'no upstream' }, problem(503, 'not-ready')]
  const { a } = await threeMembers({ first })
  const wait = (url: string): Promise<unknown> => runCli(['cluster', 'ok-to-stop', '--wait', '--url', url])
  expect(await wait(a.url)).toMatchObject({ status: 0 })
  expect(first).toEqual([])
  first.push(problem(403, 'forbidden'))
  expect(await wait(a.url)).toMatchObject({ status: 1, stderr: saying('forbidden') })
  expect(await wait(a.url.replace('http:', 'https:'))).toMatchObject({
    status: 1,
    stderr: saying('does not speak TLS'),
  })
})
