// Values on disk in real processes: damaged files on a cluster, and a full file system.

import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { type Answer, kvPath, problemCode } from '../../../scripts/harness/http-client.ts'
import type { NodeProcess } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'
import { IS_RELEASE, POLL_MS_MAX } from '../../suites.ts'

interface Stats {
  storage: { fullReason: string; values: Record<'onDisk' | 'liveBytes' | 'repaired' | 'unreadable', number> }
}

const WITHIN = { timeout: 240_000 }
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const valueOf = (key: number, length = 2000): Buffer => Buffer.alloc(length, `<${key}>`)
const filesOf = ({ plan }: NodeProcess): string[] =>
  readdirSync(plan.dir)
    .filter((name) => name.startsWith('values-'))
    .map((name) => join(plan.dir, name))

function callsTo(cluster: Cluster) {
  const call = (node: NodeProcess, method: string, key: number, body?: Buffer) =>
    cluster.http.call(node.url, method, kvPath('files', `${key}`), {
      headers: method === 'PUT' ? { 'quorate-context': 'latest' } : {},
      ...(body && { body }),
    })
  const stats = async (node: NodeProcess) => (await cluster.json<Stats>(node, '/v1/stats')).storage.values
  const untilAll = (what: string, holds: (values: Stats['storage']['values']) => boolean) =>
    until(what, async () => (await Promise.all(cluster.nodes.map(stats))).every(holds), WITHIN.timeout, 200)
  return { call, stats, untilAll }
}

function flip(node: NodeProcess, key: number): void {
  for (const file of filesOf(node))
    writeFileSync(file, readFileSync(file, 'latin1').replace(`<${key}>`, `[${key}>`), {
      encoding: 'latin1',
      flag: 'r+',
    })
}

test('damaged and deleted value files are repaired from peers, and delete nothing', async () => {
  await using cluster = await Cluster.start({ nodes: 3, args: ['--partitions', '8', ...SLOW_FAILURE_DETECTION] })
  const { call, stats, untilAll } = callsTo(cluster)
  const [a, b, c] = cluster.nodes
  const readsAll = async (node: NodeProcess, from = 0): Promise<void> => {
    for (const key of range(40).slice(from))
      expect((await call(node, 'GET', key)).body.toString()).toBe(`${valueOf(key)}`)
  }
  await cluster.configure('files', { values: 'disk' })
  for (const key of range(40)) await call(a, 'PUT', key, valueOf(key))
  await untilAll('the values are on disk', ({ onDisk }) => onDisk === 40)
  // A durable write also syncs the WAL entries of those moves. Without them, a restart finds the values in the WAL.
  await cluster.call(b, 'PUT', `${kvPath('other', 'k')}?w=all`, { body: 'v' })

  // Key 7 is left on one replica only.
  flip(a, 7)
  for (const file of filesOf(b)) rmSync(file)
  await b.kill()
  await cluster.startNodes([b])
  await cluster.whole()
  for (const node of [a, b]) await readsAll(node)
  await until('both have repaired', async () => (await stats(a)).repaired === 1 && (await stats(b)).repaired === 40)

  // A file that is deleted while it is open is rewritten too.
  for (const file of filesOf(c)) rmSync(file)
  const sizeOf = (node: NodeProcess): number => filesOf(node).reduce((sum, file) => sum + statSync(file).size, 0)
  await until('the file is back', () => sizeOf(c) === 80_000, POLL_MS_MAX, 200)

  // No copy of key 0 is left. A new replica still gets all keys, and the key can be written again.
  for (const node of cluster.nodes) flip(node, 0)
  expect(problemCode(await call(a, 'GET', 0))).toBe('value-lost')
  await c.kill()
  c.wipe()
  expect((await call(a, 'GET', 0)).status).toBe(503)
  await cluster.startNodes([c])
  await cluster.quiet()
  expect(problemCode(await call(c, 'GET', 0))).toBe('value-lost')
  await readsAll(c, 1)
  expect((await call(c, 'PUT', 0, valueOf(0))).status).toBe(204)
  await untilAll('nothing is unreadable', ({ unreadable, onDisk }) => unreadable === 0 && onDisk === 40)
  for (const node of cluster.nodes) await readsAll(node)
})

const { path, mounted } = smallFileSystem('96m')

if (IS_RELEASE)
  test.skipIf(!mounted)(
    'a disk that values have filled serves reads, and recovers through deletes (needs mount)',
    async () => {
      await using cluster = await Cluster.start({
        nodes: 1,
        dirOf: () => join(path, 'data'),
        args: ['--memory-bytes-max', '128MiB'],
      })
      const { call, stats } = callsTo(cluster)
      const node = cluster.node(0)
      const SIZE = 50_000
      let [stored, refusals] = [0, 0]
      // The first refusals may end once a checkpoint has freed the WAL.
      await until(
        'the disk stays full',
        async () => {
          let answer: Answer
          while ((answer = await call(node, 'PUT', stored, valueOf(stored, SIZE))).status === 201)
            [stored, refusals] = [stored + 1, 0]
          expect([answer.status, problemCode(answer)]).toEqual([507, 'storage-full'])
          return ++refusals > 10
        },
        WITHIN.timeout,
        200,
      )
      expect((await stats(node)).liveBytes).toBeGreaterThan(40 << 20)
      expect((await cluster.json<Stats>(node, '/v1/stats')).storage.fullReason).toBe('disk')
      for (const key of range(stored)) {
        expect((await call(node, 'GET', key)).body.equals(valueOf(key, SIZE))).toBe(true)
        if (key % 4 === 0) expect((await call(node, 'DELETE', key)).status).toBe(204)
      }
      for (const key of range(100))
        await until(
          'a write is accepted',
          async () => (await call(node, 'PUT', stored + key, valueOf(key, SIZE))).status === 201,
        )
      for (const key of range(stored))
        if (key % 4 > 0) expect((await call(node, 'GET', key)).body.equals(valueOf(key, SIZE))).toBe(true)
    },
  )
