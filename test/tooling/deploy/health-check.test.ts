// The image's health check, against servers that answer /healthz as the members of one host do.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { scratchDirectory } from '../../tools/cli/started-node.ts'

const CHECK = fileURLToPath(new URL('../../../scripts/deploy/health-check.js', import.meta.url))

async function member(host: string, port: number, recovered: unknown): Promise<void> {
  const server = createServer((_request, response) => response.end(JSON.stringify({ recovered })))
  onTestFinished(() => void server.close())
  await once(server.listen(port, host), 'listening')
}

async function check(env: NodeJS.ProcessEnv): Promise<number | null> {
  const child = spawn(process.execPath, [CHECK], { env, stdio: 'ignore' })
  await once(child, 'exit')
  return child.exitCode
}

function file(content: string, encoding: BufferEncoding = 'utf8'): string {
  const path = join(scratchDirectory(), 'settings')
  writeFileSync(path, content, encoding)
  return path
}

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
  for (const [offset, value] of Object.entries(recovered)) await member('127.0.0.1', port + Number(offset), value)
  const env = { QUORATE_PORT: String(port), QUORATE_RESP_PORT: String(port + 2), QUORATE_PROCESSES: processes }
  expect(await check(env)).toBe(status)
})

type Settings = (port: number) => NodeJS.ProcessEnv

test.runIf(process.platform === 'linux').each<[string, string, Settings]>([
  ['one address', '127.0.0.2', (port) => ({ QUORATE_HOST: '127.0.0.2', QUORATE_PORT: `${port}` })],
  ['an IPv6 address', '::1', (port) => ({ QUORATE_HOST: '::1', QUORATE_PORT: `${port}` })],
  ['a quoted URL', '::1', (port) => ({ QUORATE_HOST: `"http://[::1]:${port}/"` })],
  ['every address', '127.0.0.1', (port) => ({ QUORATE_HOST: `[::]:${port}` })],
  [
    'a name, beside a service link',
    'localhost',
    (port) => ({ QUORATE_HOST: `localhost:${port}`, QUORATE_PORT: 'tcp://127.0.0.3:1' }),
  ],
  ['a file in UTF-16', '127.0.0.1', (port) => ({ QUORATE_PORT_FILE: file(`\uFEFF${port}\r\n`, 'utf16le') })],
  [
    'a config file that a variable overrides in part',
    '127.0.0.2',
    (port) => ({ QUORATE_HOST: '127.0.0.2', QUORATE_CONFIG: file(JSON.stringify({ host: '127.0.0.3', port })) }),
  ],
])('the health check finds a node that is given %s', async (_, host, settings) => {
  const port = await freeBasePort(1)
  await member(host, port, true)
  expect(await check(settings(port))).toBe(0)
})

test.each([true, false])('the health check ignores a proxy when the node reports recovered: %s', async (recovered) => {
  const port = await freeBasePort(1)
  await member('127.0.0.1', port, recovered)
  await member('127.0.0.1', port + 1, !recovered)
  const env = { QUORATE_PORT: `${port}`, NODE_USE_ENV_PROXY: '1', HTTP_PROXY: `http://127.0.0.1:${port + 1}` }
  expect(await check(env)).toBe(recovered ? 0 : 1)
})

const CONTAINER = ['--pid', '--fork', '--mount-proc']

test.runIf(spawnSync('unshare', [...CONTAINER, 'true']).status === 0).for(['/app/dist/main.js', 'quorate'])(
  "the health check prefers the flags of the container's command, %s",
  async (program) => {
    const port = await freeBasePort(1)
    await member('127.0.0.2', port, true)
    const init = ['sh', '-c', '"$0" "$1"; exit $?', process.execPath, CHECK]
    const command = [program, 'start', '--host=127.0.0.2', '--port', `${port}`]
    const env = { PATH: process.env['PATH'], QUORATE_HOST: '0.0.0.0', QUORATE_PORT: `${port + 1}` }
    expect(await once(spawn('unshare', [...CONTAINER, ...init, ...command], { env }), 'exit')).toEqual([0, null])
  },
)
