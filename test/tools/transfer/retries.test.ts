// A failure that lies in the node or in a proxy is retried, and never costs an export a key.

import { pack, unpack } from 'msgpackr'
import { expect, onTestFinished, test, vi } from 'vitest'
import { fakeCluster, fakeNode, pageOfLines, problem, type Reply, runCli, saying, type Seen } from '../cli/fake-node.ts'

test.each<[string, Reply]>([
  ['one of its nodes has moved to TLS', problem(400, 'tls-required')],
  ['a node is overloaded', problem(429, 'overloaded')],
  ['a proxy has lost its node', { status: 502, body: 'Bad Gateway' }],
])('an export reads a key again if %s', async (_, failure) => {
  const failures = [failure]
  const answer = ({ url }: Seen): Reply => {
    if (!url.startsWith('/v1/kv/notes/')) return pageOfLines({ keys: ['k'] })
    return failures.pop() ?? { status: 200, headers: { 'content-type': 'text/plain' }, body: 'the value' }
  }
  const nodes = await Promise.all([fakeCluster(answer), fakeCluster(answer)])
  for (const node of nodes) onTestFinished(() => node.close())
  const urls = nodes.map(({ url }) => url).join()
  const ran = await runCli(['export', '-', '--bucket', 'notes', '--quiet', '--url', urls])
  expect(ran).toEqual({ status: 0, stdout: saying('the value'), stderr: '' })
})

/**
 * A node that refuses the writes of a batch as it does after a pause, except those that `accepts` allows. The clock of
 * `--retry-for` advances by a second with each batch, and otherwise stands still.
 */
async function importInto(accepts: (index: number, seconds: number) => boolean, count: number) {
  let seconds = 0
  using _now = vi.spyOn(performance, 'now').mockImplementation(() => 1000 * seconds)
  const cluster = { id: 'c', members: [{ name: 'a' }], preferenceList: ['a'], buckets: [], keys: [] }
  const settings = { n: 1, r: 1, w: 1, conflict: 'siblings' }
  const written = { status: 201, receipt: 'guarantee="strict", ring=1' }
  const node = await fakeNode(({ url, body }) => {
    if (!url.startsWith('/v1/batch')) return { status: 200, body: { ...cluster, ...settings } }
    const { ops } = unpack(body) as { ops: { key: string }[] }
    seconds++
    const results = ops.map(({ key }) => (accepts(Number(key), seconds) ? written : problem(503, 'not-ready').body))
    return { status: 200, body: pack({ results }) }
  })
  onTestFinished(() => node.close())
  const stdin = Array.from({ length: count }, (_, at) => JSON.stringify({ key: String(at), text: 'v' })).join('\n')
  const flags = ['--bucket', 'b', '--quiet', '--json', '--retry-for', '3', '--url', node.url]
  const { status, stdout } = await runCli(['import', '-', ...flags], { stdin })
  return { status, ...(JSON.parse(stdout) as object) }
}

test('an import outlasts --retry-for while a slow node accepts more and more of a batch', async () => {
  expect(await importInto((index, seconds) => index < seconds, 8)).toMatchObject({ status: 0, stored: 8, failed: 0 })
})

test('an import gives up on the rest of a batch once the node accepts no more of it', async () => {
  expect(await importInto((index) => index < 10, 24)).toMatchObject({ status: 1, stored: 10, failed: 14 })
})
