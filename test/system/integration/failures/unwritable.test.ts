// One of four real nodes cannot store writes, and stays up. Reads at r=1 through any node must not show what it has
// missed.

import { execFileSync, spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { CHANGED_WITHIN_MS, Cluster, SLOW_FAILURE_DETECTION } from '../../../../scripts/harness/cluster.ts'
import { jsonBody } from '../../../../scripts/harness/http-client.ts'
import type { NodeProcess } from '../../../../scripts/harness/node-process.ts'
import { RawClient } from '../../../../scripts/harness/raw-redis-client.ts'
import { PowerCutDisk, whyNoPowerCut } from '../../../../scripts/torture/power-cut.ts'
import { scratchDirectory } from '../../../tools/cli/started-node.ts'
import { IS_RELEASE } from '../../../suites.ts'
import { POLL } from './states.ts'

vi.setConfig({ testTimeout: 400_000 })

const AFFECTED = 3
const CACHE = 'redis-0'
const BUCKETS = { [CACHE]: { preset: 'cache' }, durable: { conflict: 'lww', r: 1 } }
const namesOf = (prefix: string): string[] => Array.from({ length: 20 }, (_, at) => `${prefix}-${at}`)
const [DELETED, REPLACED, ADDED] = [namesOf('deleted'), namesOf('replaced'), namesOf('added')]
const KEYS = [...DELETED, ...REPLACED, ...ADDED]
/** It is longer than the old value, because a full node accepts a repair that needs no room. */
const NEW = 'new'.repeat(500)
const VALUES = KEYS.map((key) => (DELETED.includes(key) ? null : NEW))
const LIVE = [...REPLACED, ...ADDED].sort()

interface Result {
  readonly status: number
  readonly text?: string
}

async function batch(cluster: Cluster, node: NodeProcess, keys: string[], op: object): Promise<Result[]> {
  const ops = keys.map((key) => ({ key, timeout: '60s', ...op }))
  const { body } = await cluster.call(node, 'POST', '/v1/batch', { ...jsonBody({ ops }), timeoutMs: 90_000 })
  return (JSON.parse(body.toString()) as { results: Result[] }).results
}

async function change(cluster: Cluster, keys: string[], op: object): Promise<void> {
  for (const bucket of Object.keys(BUCKETS))
    for (const { status } of await batch(cluster, cluster.node(0), keys, { bucket, ...op }))
      expect(status).toBeLessThan(300)
}

async function start(affectedDir?: string): Promise<Cluster> {
  const folder = scratchDirectory()
  const dirOf = (index: number): string => (index === AFFECTED && affectedDir) || join(folder, String(index))
  const args = ['--partitions', '16', ...SLOW_FAILURE_DETECTION]
  const cluster = await Cluster.start({ nodes: 4, args, servesRedis: true, dirOf })
  onTestFinished(() => cluster.stop())
  return cluster
}

async function seed(cluster: Cluster): Promise<void> {
  for (const [bucket, settings] of Object.entries(BUCKETS)) await cluster.configure(bucket, settings)
  await change(cluster, [...DELETED, ...REPLACED], { op: 'put', text: 'old', w: 'all' })
}

/** Whether reads of any key through this node still ask the affected one. */
async function asksAffected(cluster: Cluster, node: NodeProcess): Promise<boolean> {
  for (const key of REPLACED) {
    const { headers } = await cluster.call(node, 'GET', `/v1/kv/durable/${key}?explain=1&timeout=60s`)
    expect(headers).toHaveProperty('quorate-explain')
    if (headers['quorate-explain']!.includes(cluster.node(AFFECTED).name)) return true
  }
  return false
}

async function readsThrough(cluster: Cluster, node: NodeProcess): Promise<object> {
  using redis = await RawClient.connect(node.respPort)
  const values: unknown[] = []
  for (const key of KEYS) values.push(await redis.send('GET', key))
  const reads: Record<string, unknown> = { size: await redis.send('DBSIZE'), values }
  for (const bucket of Object.keys(BUCKETS)) {
    const singles = await Promise.all(KEYS.map((key) => cluster.http.call(node.url, 'GET', `/v1/kv/${bucket}/${key}`)))
    const batched = await batch(cluster, node, KEYS, { op: 'get', bucket })
    const { keys } = await cluster.json<{ keys: string[] }>(node, `/v1/kv/${bucket}?limit=1000`)
    reads[bucket] = {
      single: singles.map(({ status, body }) => (status === 404 ? null : body.toString())),
      batched: batched.map(({ status, text }) => (status === 404 ? null : text)),
      listed: keys.sort(),
    }
  }
  return reads
}

async function expectCurrentReads(cluster: Cluster): Promise<void> {
  for (const node of cluster.nodes) await expect.poll(() => asksAffected(cluster, node), POLL).toBe(false)
  await change(cluster, DELETED, { op: 'delete', w: 2 })
  await change(cluster, [...REPLACED, ...ADDED], { op: 'put', text: NEW, w: 2 })
  const ofBucket = { single: VALUES, batched: VALUES, listed: LIVE }
  const values = VALUES.map((value) => (value === null ? '$-1' : `$${value}`))
  const expected = { size: `:${LIVE.length}`, values, [CACHE]: ofBucket, durable: ofBucket }
  // A healthy replica may get a write just after its acknowledgement. The affected one never catches up.
  for (const node of cluster.nodes) await expect.poll(() => readsThrough(cluster, node), POLL).toEqual(expected)
}

test('reads pass over a member whose directory is gone', async () => {
  const cluster = await start()
  await seed(cluster)
  rmSync(cluster.node(AFFECTED).plan.dir, { recursive: true, maxRetries: 5 })
  await expectCurrentReads(cluster)
})

test('reads pass over a full member', async () => {
  const cluster = await start()
  const affected = cluster.node(AFFECTED)
  await affected.terminate()
  await cluster.startNodes([affected], '--disk-bytes-max', '16MiB')
  await cluster.whole(CHANGED_WITHIN_MS)
  await seed(cluster)
  await cluster.configure('ballast', { values: 'memory' })
  const body = Buffer.alloc(1 << 20, 'x')
  for (let key = 0; key < 32; key++) await cluster.call(affected, 'PUT', `/v1/kv/ballast/${key}?timeout=60s`, { body })
  await expect.poll(() => cluster.metric(affected, 'quorate_storage_full'), POLL).toBe(1)
  await expectCurrentReads(cluster)
})

if (IS_RELEASE)
  test('reads pass over a member whose disk hangs, until it answers again', async ({ skip }) => {
    const folder = scratchDirectory()
    skip(whyNoPowerCut(folder) !== null, 'this machine cannot mount a file system')
    const disk = new PowerCutDisk(folder, 'frozen')
    onTestFinished(() => disk[Symbol.dispose]())
    const cluster = await start(join(disk.mountPoint, 'data'))
    const thaw = (): void => void spawnSync('fsfreeze', ['--unfreeze', disk.mountPoint])
    onTestFinished(thaw)
    await seed(cluster)
    execFileSync('fsfreeze', ['--freeze', disk.mountPoint])
    await expectCurrentReads(cluster)
    thaw()
    await expect.poll(() => asksAffected(cluster, cluster.node(AFFECTED)), POLL).toBe(true)
  })
