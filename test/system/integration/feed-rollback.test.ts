// A feed's consumers after real nodes have gone back to copies of their directories.

import { cpSync, renameSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { createClient, CursorExpiredError } from '../../../src/clients/client/index.ts'

test('after a restore of all volumes, only a later cursor gets 410', async () => {
  const cluster = await Cluster.start({ nodes: 3, args: [...SLOW_FAILURE_DETECTION, '--partitions', '8'] })
  onTestFinished(() => cluster.stop())
  const nodes = cluster.serving
  const { url } = cluster.node(0)
  const stopAll = () => Promise.all(nodes.map((node) => node.terminate()))
  const put = async (key: string) =>
    expect((await fetch(`${url}/v1/kv/b/${key}`, { method: 'PUT', body: '1' })).ok).toBe(true)
  const page = async (cursor = '', headers = {}) =>
    (await (await fetch(`${url}/v1/changes/b?cursor=${cursor}`, { headers })).json()) as { cursor: string }
  await cluster.configure('b', { conflict: 'lww', changesSeconds: '1h' })
  await put('kept')
  const earlier = await page()

  await stopAll()
  for (const { plan } of nodes) cpSync(plan.dir, `${plan.dir}.copy`, { recursive: true })
  await cluster.startNodes(nodes)
  await cluster.whole()
  await put('undone')
  const later = await page(earlier.cursor)
  expect(later).toMatchObject({ changes: [{ key: 'undone' }] })

  await stopAll()
  for (const node of nodes) {
    node.wipe()
    renameSync(`${node.plan.dir}.copy`, node.plan.dir)
  }
  await cluster.startNodes(nodes)
  await cluster.whole()
  await put('new')
  await cluster.node(2).terminate()

  expect(await page(earlier.cursor)).toMatchObject({ changes: [{ key: 'new' }], more: false })
  const problem = { status: 410, code: 'cursor-expired', cause: 'rollback' }
  expect(await page(later.cursor)).toMatchObject(problem)
  expect(await page('', { accept: 'text/event-stream', 'last-event-id': later.cursor })).toMatchObject(problem)
  await using db = createClient(url)
  const next = (await db.lww('b')).changes({ cursor: later.cursor }).next()
  await expect(next).rejects.toBeInstanceOf(CursorExpiredError)
  await expect(next).rejects.toMatchObject({ problem })
})
