// What a client says when nothing listens at its loopback address.

import { createServer } from 'node:http'
import { expect, test, vi } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { connect, createClient } from '../../../src/clients/client/index.ts'

const ADVICE = 'start a local cluster with "npx quorate dev"'

test('the error suggests starting a cluster', async () => {
  const port = await freeBasePort(1)
  await expect(connect(`127.0.0.1:${port}`, { timeout: 900 })).rejects.toThrow(ADVICE)
  await using db = createClient(`localhost:${port}`, { timeout: 900 })
  await expect(db.bucket('b').get('k')).rejects.toThrow(ADVICE)
})

test('connect warns while it waits, and still finds a node that starts later', async () => {
  const port = await freeBasePort(1)
  const warned = new Promise((resolve) => vi.spyOn(process, 'emitWarning').mockImplementation(resolve))
  const connecting = connect(`127.0.0.1:${port}`, { timeout: '1h', discover: false })
  expect(await warned).toContain(ADVICE)
  await using node = createServer((_, response) => response.setHeader('content-type', 'application/json').end('{}'))
  node.listen(port, '127.0.0.1')
  await using db = await connecting
  expect((await db.request('GET', '/readyz')).status).toBe(200)
})
