// Real nodes whose files or directories are taken away. Each test follows the advice of the node's warning.

import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import type { ClusterStatus } from '../../../src/support/schemas/status.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'
import { IS_RELEASE } from '../../suites.ts'
import { advisedRestoreFlags, Bystander } from '../../system/integration/bystander.ts'
import { put, scratchDirectory, StartedNode } from './started-node.ts'

const soon = { interval: 100 }
const MAIN = resolve(import.meta.dirname, '../../../src/main.ts')
const small = smallFileSystem('8m')
const STOPS_APPLICATIONS = /stop the applications.*empty directory.*before you start the applications/i
const VALUE = 'v'.repeat(200)
const BUCKETS = {
  single: { n: 1, r: 1, w: 1, conflict: 'lww' },
  atomic: { conflict: 'atomic' },
  memory: { conflict: 'lww', durability: 'memory' },
  spilled: { conflict: 'lww', values: 'disk' },
}
const keysOf = (bucket: string): string[] => Array.from({ length: 12 }, (_, at) => `/v1/kv/${bucket}/k${at}`)
const KEYS = Object.keys(BUCKETS).flatMap(keysOf)

const quorate = (url: string, ...args: string[]) => promisify(execFile)(process.execPath, [MAIN, ...args, '--url', url])
const textOf = async (url: string): Promise<string> => (await fetch(url)).text()
const clusterOf = async (url: string) => JSON.parse(await textOf(`${url}/v1/cluster`)) as ClusterStatus
const warningsOf = async (url: string): Promise<string> => (await clusterOf(url)).warnings.join('\n')
const filesIn = (data: string, prefix = ''): string[] => readdirSync(data).filter((name) => name.startsWith(prefix))

async function statusOf(url: string, method = 'GET', body: string | null = null): Promise<number> {
  const response = await fetch(url, { method, ...(body !== null && { body: Buffer.from(body) }) })
  await response.arrayBuffer()
  return response.status
}

async function fill(url: string, data: string): Promise<void> {
  for (const [bucket, settings] of Object.entries(BUCKETS))
    await expect
      .poll(() => statusOf(`${url}/v1/buckets/${bucket}`, 'PUT', JSON.stringify(settings)), soon)
      .toBeLessThan(300)
  for (const key of KEYS) await expect.poll(() => statusOf(url + key, 'PUT', VALUE), soon).toBeLessThan(300)
  await expect.poll(() => filesIn(data, 'values-'), soon).not.toEqual([])
}

async function expectHealthy(url: string): Promise<void> {
  await expect.poll(() => statusOf(`${url}/readyz`), soon).toBe(200)
  for (const key of KEYS) await expect.poll(() => textOf(url + key), soon).toBe(VALUE)
  await expect.poll(() => put(url, 'later', 'v'), soon).toBeLessThan(300)
}

async function expectReadOnly(url: string, advice: string): Promise<void> {
  await expect.poll(() => textOf(`${url}/readyz`), soon).toContain('takes no writes')
  expect(await warningsOf(url)).toContain(advice)
  expect(await statusOf(`${url}/healthz`)).toBe(200)
  for (const bucket of Object.keys(BUCKETS)) {
    expect(await statusOf(`${url}/v1/kv/${bucket}/k0`, 'PUT', 'refused')).toBe(503)
    expect(await statusOf(`${url}/v1/kv/${bucket}/k0`, 'DELETE')).toBe(503)
    expect(await statusOf(`${url}/v1/buckets/${bucket}`, 'DELETE')).toBe(503)
  }
}

/** Keeps writes in flight, so that some are in memory but not durable when the node stops writing. */
async function writeUntilRefused(url: string): Promise<void> {
  const writers = KEYS.map(async (key) => {
    let status = 200
    while (status < 300) status = await statusOf(url + key, 'PUT', VALUE)
  })
  await Promise.all(writers)
}

test('a lone node writes deleted files again, also if it is stopped at once', async () => {
  const data = scratchDirectory()
  const node = new StartedNode({ data })
  const url = await node.ready()
  await fill(url, data)
  for (const name of filesIn(data)) rmSync(join(data, name), { force: true })
  await expect.poll(() => warningsOf(url), soon).toContain('has written again')
  await expectHealthy(url)
  for (const name of filesIn(data)) rmSync(join(data, name), { force: true })
  expect(await node.terminate()).toBe(0)
  await expectHealthy(await new StartedNode({ data }).ready())
})

test('a busy lone node whose directory is deleted serves a backup, which restores all keys', async () => {
  const data = join(scratchDirectory(), 'data')
  const node = new StartedNode({ data })
  let url = await node.ready()
  await fill(url, data)
  await using application = await Bystander.begin(() => url)
  await application.expectUnharmed()
  const writing = writeUntilRefused(url)
  rmSync(data, { recursive: true, maxRetries: 5 })
  await writing
  await expectReadOnly(url, 'quorate backup rescue.backup --r 1')
  expect(await statusOf(`${url}/v1/repair/accept-loss`, 'POST', '{}')).toBe(503)
  if (STOPS_APPLICATIONS.test(await warningsOf(url))) await application.stop()
  await quorate(url, 'backup', `${data}.backup`, '--r', '1')
  expect(await node.terminate()).toBe(1)
  expect(node.stderr.trimEnd().split('\n').at(-1)).toContain('could not save its data')
  expect(existsSync(data)).toBe(false)

  url = await new StartedNode({ data }).ready()
  await quorate(url, 'restore', `${data}.backup`)
  application.start()
  await expectHealthy(url)
  await application.expectUnharmed()
})

if (IS_RELEASE)
  test('the peers of a member without a directory go on, and the backup has the keys that only it held', async () => {
    const folder = scratchDirectory()
    const url = await new StartedNode({ name: 'a', data: join(folder, 'a'), partitions: 16 }).ready()
    const seed = (await clusterOf(url)).members[0]!.peerAddress
    const start = (name: string) => new StartedNode({ name, data: join(folder, name), join: seed, partitions: 16 })
    const node = start('c')
    const [affected] = await Promise.all([node.ready(), start('b').ready()])
    await quorate(url, 'cluster', '--wait')
    await fill(url, join(folder, 'c'))
    await statusOf(`${url}/v1/buckets/counts`, 'PUT', '{"conflict":"counter"}')
    await using application = await Bystander.begin(() => url)
    await application.expectUnharmed()
    rmSync(join(folder, 'c'), { recursive: true, maxRetries: 5 })
    await expectReadOnly(affected, '--join')

    expect(await warningsOf(url)).toContain('c cannot write its files')
    expect(await statusOf(`${url}/v1/kv/memory/all?w=3&sloppy=false`, 'PUT', VALUE)).toBe(503)
    for (const key of keysOf('atomic')) expect(await statusOf(url + key, 'PUT', VALUE)).toBeLessThan(300)
    for (const key of keysOf('counts')) expect(await statusOf(`${url}${key}/increment`, 'POST', '{"by":1}')).toBe(200)
    await quorate(url, 'backup', join(folder, 'rescue.backup'), '--r', '1')
    await node.terminate()
    const again = await start('c').ready()
    const { stderr } = await quorate(url, 'cluster', '--wait')
    expect(advisedRestoreFlags(stderr)).toEqual(['--bucket', 'single'])
    await quorate(url, 'restore', join(folder, 'rescue.backup'), '--bucket', 'single')
    await quorate(url, 'repair', '--accept-loss')
    await expectHealthy(again)
    await application.expectUnharmed()
  })

test.runIf(small.mounted)(
  'two processes leave alone what is mounted over them, and go on once it is gone',
  async () => {
    const data = scratchDirectory()
    const url = await new StartedNode({ data, processes: 2 }).ready()
    await fill(url, data)
    const unmount = (): void => void spawnSync('umount', ['--lazy', data])
    onTestFinished(unmount)
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', data])
    await writeUntilRefused(url)
    await expect.poll(() => warningsOf(url), soon).toMatch(/cannot write.*cannot write/s)
    await expectReadOnly(url, 'Put the original directory back')
    const { stdout } = await quorate(url, 'backup', join(scratchDirectory(), 'rescue.backup'), '--r', '1', '--json')
    expect(JSON.parse(stdout)).toMatchObject({ keys: KEYS.length })
    expect(filesIn(data)).toEqual([])
    unmount()
    await expectHealthy(url)
  },
)

test.runIf(small.mounted)('a node without space for its missing files writes them once space is freed', async () => {
  const data = join(small.path, 'data')
  const node = new StartedNode({ data })
  const url = await node.ready()
  await fill(url, data)
  // The first value on disk closes this segment, which gives back its preallocated space.
  await expect.poll(() => statSync(join(data, 'log-00000001')).size, soon).toBeLessThan(256 << 10)
  spawnSync('cp', ['/dev/zero', join(small.path, 'filler')])
  for (const name of filesIn(data, 'log-')) renameSync(join(data, name), join(small.path, name))
  await expectReadOnly(url, 'Free disk space')
  await quorate(url, 'backup', join(scratchDirectory(), 'rescue.backup'), '--r', '1')
  rmSync(join(small.path, 'filler'))
  await expect.poll(() => warningsOf(url), soon).toContain('has written again')
  node.child.kill('SIGKILL')
  await node.ended
  await expectHealthy(await new StartedNode({ data }).ready())
})
