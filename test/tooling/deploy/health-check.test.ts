// The image's health check, against servers that answer /healthz as the members of one host do.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'

const CHECK = fileURLToPath(new URL('../../../scripts/deploy/health-check.js', import.meta.url))

// `recovered` is keyed by the distance from the shared port. Redis clients are at 2, so the first member is at 3.
test.each([
  ['passes with one recovered process, whatever the next ports serve', '', { 0: true, 3: false }, 0],
  ['fails while that process replays its log', '1', { 0: false }, 1],
  ['fails while no member listens', '2', {}, 1],
  ['fails while one of several members replays its log', '3', { 0: true, 3: true, 4: true, 6: false }, 1],
  ['passes once all members have recovered', '2', { 0: true, 3: true, 4: true }, 0],
  ['passes after a member has left', '2', { 0: true, 4: true }, 0],
])('the health check %s', async (_, processes, recovered, status) => {
  const port = await freeBasePort(1)
  for (const [offset, value] of Object.entries(recovered)) {
    const server = createServer((_request, response) => response.end(JSON.stringify({ recovered: value })))
    onTestFinished(() => void server.close())
    await once(server.listen(port + Number(offset), '127.0.0.1'), 'listening')
  }
  const env = { QUORATE_PORT: String(port), QUORATE_RESP_PORT: String(port + 2), QUORATE_PROCESSES: processes }
  expect(await once(spawn(process.execPath, [CHECK], { env, stdio: 'ignore' }), 'exit')).toEqual([status, null])
})
