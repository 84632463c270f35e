// Nodes tell each other whether they have callers, so that a backup through an idle node gives way to them too.

import { expect, onTestFinished, test } from 'vitest'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { startCluster } from './in-memory-node.ts'

const OFTEN = { interval: 1 }

test('a node knows of the callers of a peer while they go on, but not of those with a low priority', async () => {
  const [busy, idle] = await startCluster()
  const server = await createHttpServer({ node: busy, host: '127.0.0.1', port: 0, logger: null })
  onTestFinished(() => server.close(0))
  const ops = Array.from({ length: 100 }, (_, i) => ({ op: 'get', bucket: 'b', key: `k${i}` }))
  const isNoticed = async (priority: string): Promise<boolean> => {
    const body = Buffer.from(JSON.stringify({ ops }))
    await (await fetch(`${server.address}/v1/batch`, { method: 'POST', headers: { priority }, body })).text()
    return idle.hasPeerWithCallers
  }
  for (let i = 0; i < 20; i++) expect(await isNoticed('u=7')).toBe(false)
  await expect.poll(() => isNoticed('u=3'), OFTEN).toBe(true)
  expect(busy.hasPeerWithCallers).toBe(false)
  await expect.poll(() => idle.hasPeerWithCallers, OFTEN).toBe(false)
})
