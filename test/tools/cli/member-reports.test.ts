// `quorate hints` and `quorate cluster ok-to-stop`, which answer for all members.

import { expect, onTestFinished, test } from 'vitest'
import { fingerprintOf } from '../../../src/clients/client/routing/probes.ts'
import { servedNode } from '../transfer/served-node.ts'
import { type FakeNode, fakeNode, problem, type Reply, runCli, saying } from './fake-node.ts'

interface Script {
  /** Replaces fields of a member's vitals. Null stands for a member that does not answer its peers. */
  readonly vitals?: Readonly<Record<string, object | null>>
  readonly progressOfB?: object
  readonly cluster?: object
  /** Absent in the overview of 0.10.0. */
  readonly complete?: readonly string[]
  /** Replaces the answers of b, by path. */
  readonly b?: Readonly<Record<string, Reply>>
  /** The first answers to `GET /v1/overview`. */
  readonly first?: Reply[]
}

const READINESS = '/readyz?quorum=true&complete=true'
const held = (node: string, hints: number): object => ({ node, hints, bytes: 10 * hints, oldestMs: hints })

/** The members a, b and c. The command reaches a only at `--url`, as through a tunnel. */
async function threeMembers(script: Script): Promise<Record<'a' | 'b' | 'c', FakeNode>> {
  const overview = (): object => ({
    cluster: {
      id: 'id',
      members: Object.entries({ a: 'wrong', b: b.url, c: c.url }).map(([name, clientUrl]) => ({ name, clientUrl })),
      change: null,
      replacements: [],
      ...script.cluster,
    },
    reports: ['a', 'b', 'c'].map((name) => {
      if (script.vitals?.[name] === null) return { name, vitals: null, progress: null }
      const vitals = { notReady: null, unreachable: [], hints: [], ...script.vitals?.[name] }
      return {
        name,
        vitals,
        complete: script.complete?.includes(name),
        progress: { open: 0, leaving: 0, ...(name === 'b' && script.progressOfB) },
      }
    }),
  })
  const member = async (name: string): Promise<FakeNode> => {
    const node = await fakeNode(({ url }) => {
      if (name === 'b' && script.b?.[url]) return script.b[url]
      if (url === '/v1/overview') return script.first?.shift() ?? { status: 200, body: overview() }
      if (url === '/v1/hints') return { status: 200, body: { targets: [], bytesMax: 100 } }
      return { status: 200, body: { node: name, clusterFingerprint: fingerprintOf('id') } }
    })
    onTestFinished(() => node.close())
    return node
  }
  const [a, b, c] = await Promise.all([member('a'), member('b'), member('c')])
  return { a, b, c }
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
  const { status, stdout } = await runCli(['cluster', 'ok-to-stop', '--json', '--url', url])
  expect([status, JSON.parse(stdout)]).toEqual([0, { ok: true, obstacles: [], warnings: [] }])
})

test.for<[string, Script]>([
  ['b did not answer', { vitals: { b: null } }],
  ['d did not answer', { cluster: { members: [{ name: 'a' }, { name: 'd' }] } }],
  ['b does not reach c', { vitals: { b: { unreachable: ['c'] } } }],
  ['b is not ready: starting', { vitals: { b: { notReady: 'starting' } } }],
  ['b is still receiving data', { progressOfB: { open: 1 } }],
  ['c is still receiving data', { complete: ['a', 'b'] }],
  ['b is still handing over data', { progressOfB: { leaving: 1 } }],
  ['a has yet to receive 3 hints', { vitals: { b: { hints: [held('a', 1)] }, c: { hints: [held('a', 2)] } } }],
  ['change is running, and waits for c', { cluster: { change: { waitingFor: ['c'] } } }],
  ['replacement of b by d is pending', { cluster: { replacements: [{ member: 'b', with: 'd' }] } }],
  ['b is not ready: resyncing', { b: { [READINESS]: problem(503, 'not-ready', { detail: 'resyncing' }) } }],
  ['b does not answer at', { b: { '/healthz': { status: 200, body: { node: 'b', clusterFingerprint: 'other' } } } }],
  ['is not ready: about not-ready', { first: [problem(503, 'not-ready')] }],
])('ok-to-stop fails with "%s"', async ([obstacle, script]) => {
  const { a } = await threeMembers(script)
  const { status, stdout, stderr } = await runCli(['cluster', 'ok-to-stop', '--json', '--url', a.url])
  expect([status, stderr]).toEqual([1, saying(obstacle)])
  expect(JSON.parse(stdout)).toMatchObject({ ok: false, obstacles: [saying(obstacle)] })
})

test('ok-to-stop needs only the node at --url if that says who is complete', async () => {
  const { a, b } = await threeMembers({ complete: ['a', 'b', 'c'] })
  expect((await runCli(['cluster', 'ok-to-stop', '--url', a.url])).status).toBe(0)
  expect(b.seen).toEqual([])
})

test('ok-to-stop sends no token to an advertised address, and fails if nothing answers there', async () => {
  const { a, b } = await threeMembers({})
  const words = ['cluster', 'ok-to-stop', '--token', 'secret', '--url', a.url]
  expect((await runCli(words)).status).toBe(0)
  expect(b.seen.map(({ headers }) => headers.authorization)).toEqual([undefined, undefined])
  await b.close()
  expect(await runCli(words)).toMatchObject({ status: 1, stderr: saying(`b does not answer at ${b.url}`) })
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
