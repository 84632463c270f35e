// A node keeps running if it runs out of file descriptors or disk space, or cannot write its log.

import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'
import { put, scratchDirectory, StartedNode } from './started-node.ts'

const STACK_FRAME = /\bat .*\.ts:\d+/
const HAS_PRLIMIT = spawnSync('prlimit', ['--version']).status === 0

/** Opens idle connections, and resolves once the node has closed `turnedAway` of them. */
async function flood(port: number, count: number, turnedAway: number): Promise<Socket[]> {
  const sockets = Array.from({ length: count }, () =>
    connect(port, '127.0.0.1')
      .on('error', () => {})
      .resume(),
  )
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()))
  await until('connections are turned away', () => sockets.filter(({ closed }) => closed).length >= turnedAway)
  return sockets
}

describe('file descriptors', () => {
  test('idle connections on both ports leave enough for new WAL segments and a new peer', async () => {
    const [data, port] = [scratchDirectory(), await freeBasePort(1)]
    const node = new StartedNode({ data, port, 'peer-port': port + 1, 'segment-bytes-max': '64KiB' }, 'ulimit -n 256')
    const url = await node.ready()
    await expect.poll(() => node.stderr).toContain('the limit on open files lowers')
    // Open keep-alive connections before the flood, for the writes below to reuse.
    await Promise.all([put(url, 'first', 'x'), put(url, 'second', 'x')])
    await Promise.all([flood(port, 300, 100), flood(port + 1, 300, 200)])
    for (let i = 0; i < 8; i++) expect(await put(url, `k${i}`, 'x'.repeat(40_000))).toBe(201)
    expect(readdirSync(data).filter((name) => name.startsWith('log-')).length).toBeGreaterThan(2)
    await new StartedNode({ name: 'other', memory: true, join: `127.0.0.1:${port + 1}` }).ready()
    expect(await node.terminate()).toBe(0)
  })

  test.skipIf(!HAS_PRLIMIT)(
    'a node that runs out loses no data, and recovers when descriptors are available again',
    async () => {
      const data = scratchDirectory()
      const node = new StartedNode({ data, 'segment-bytes-max': '64KiB' }, 'ulimit -n 256')
      const url = await node.ready()
      const value = 'x'.repeat(70_000)
      await Promise.all([put(url, 'first', value), put(url, 'second', value)])
      const limit = (soft: number): unknown =>
        execFileSync('prlimit', [`--pid=${node.child.pid}`, `--nofile=${soft}:256`])
      const open = new Set(readdirSync(`/proc/${node.child.pid}/fd`).map(Number))
      let lowestFree = 0
      while (open.has(lowestFree)) lowestFree++
      limit(lowestFree)
      await flood(Number(new URL(url).port), 10, 1)
      // The segment is full and the next one cannot be opened. The wait also spans a sample of the process's memory.
      expect(await put(url, 'waiting', value, { 'quorate-timeout': '1500' })).toBe(503)
      limit(256)
      expect(await put(url, 'after', value)).toBe(201)
      expect(await node.terminate()).toBe(0)
      const again = await new StartedNode({ data }).ready()
      for (const key of ['first', 'second', 'after'])
        expect(await (await fetch(`${again}/v1/kv/b/${key}`)).text()).toBe(value)
    },
  )
})

test.skipIf(!HAS_PRLIMIT)('a file size limit counts as a full disk', async () => {
  const node = new StartedNode({ data: scratchDirectory() })
  const url = await node.ready()
  execFileSync('prlimit', [`--pid=${node.child.pid}`, '--fsize=300000:unlimited'])
  expect(await put(url, 'large', 'x'.repeat(500_000), { 'quorate-timeout': '500' })).toBe(503)
  // The timeout can pass before the node has tried the disk.
  await expect.poll(() => node.stderr).toContain('the storage is full')
  expect(await put(url, 'refused', 'x')).toBe(507)
  execFileSync('prlimit', [`--pid=${node.child.pid}`, '--fsize=unlimited'])
  await until('writes are accepted', async () => (await put(url, 'after', 'x')) < 300)
})

describe('output that cannot be written', () => {
  async function servesAndStops(before: string, disturb: (node: StartedNode) => void): Promise<void> {
    const port = await freeBasePort(1)
    const node = new StartedNode({ memory: true, port, 'log-level': 'debug' }, before)
    disturb(node)
    const url = `http://127.0.0.1:${port}`
    await node.serving(url)
    expect(await put(url, 'k', 'x')).toBe(201)
    expect(await node.terminate()).toBe(0)
  }

  test('closed pipes do not end a node', async () => {
    await servesAndStops('', ({ child }) => [child.stdout, child.stderr].forEach((pipe) => pipe.destroy()))
  })

  test.skipIf(!existsSync('/dev/full'))('a full device does not end a node', async () => {
    await servesAndStops('exec >/dev/full 2>/dev/full', () => {})
  })

  test('a reader that has stopped reading does not block a node', async () => {
    const node = new StartedNode({ memory: true, 'log-level': 'debug' })
    const url = await node.ready()
    node.child.stderr.pause()
    const requests = 2000
    for (let i = 0; i < requests; i++) await (await fetch(`${url}/healthz`)).arrayBuffer()
    node.child.stderr.resume()
    await until('the log has caught up', () => node.stderr.split('"msg":"request"').length > requests)
  })
})

const small = smallFileSystem('24m')

describe.skipIf(!small.mounted)('a full disk (skipped where mount is not allowed)', () => {
  const [data, ballast] = [join(small.path, 'data'), join(small.path, 'ballast')]
  function fill(): void {
    const { bavail, bsize } = statfsSync(small.path)
    writeFileSync(ballast, Buffer.alloc(bavail * bsize))
    onTestFinished(() => readdirSync(small.path).forEach((name) => rmSync(join(small.path, name), { recursive: true })))
  }

  test('under the log file: every line appears, whole, once there is space', async () => {
    const log = join(small.path, 'node.log')
    const node = new StartedNode({ data, 'log-level': 'debug' }, `exec 2>>'${log}'`)
    const url = await node.ready()
    fill()
    for (let i = 0; i < 100; i++) expect((await fetch(`${url}/healthz`)).status).toBe(200)
    const logged = (): number => readFileSync(log, 'utf8').split('"msg":"request"').length - 1
    expect(logged()).toBeLessThan(100)
    rmSync(ballast)
    await until('the log has caught up', () => logged() === 100)
    expect(await node.terminate()).toBe(0)
    const lines = readFileSync(log, 'utf8').trimEnd().split('\n')
    expect(lines.map((line): unknown => JSON.parse(line)).at(-1)).toMatchObject({ msg: 'stopped' })
  })

  test('SIGTERM with everything durable exits with 0 and a warning', async () => {
    const node = new StartedNode({ data })
    expect(await put(await node.ready(), 'k', 'kept')).toBe(201)
    fill()
    expect(await node.terminate()).toBe(0)
    expect(node.stderr).toContain('the disk is full, so the clean shutdown was not recorded')
    expect(node.stderr).not.toMatch(STACK_FRAME)
    rmSync(ballast)
    expect(await (await fetch(`${await new StartedNode({ data }).ready()}/v1/kv/b/k`)).text()).toBe('kept')
  })

  test('SIGTERM with a write that waits for space names the cause', async () => {
    const node = new StartedNode({ data, 'drain-ms': 1500 })
    const url = await node.ready()
    fill()
    expect(await put(url, 'large', 'x'.repeat(900_000), { 'quorate-timeout': '300' })).toBe(503)
    expect(await node.terminate(), node.stderr).toBe(0)
    expect(node.stderr.trimEnd().split('\n').at(-1)).toContain('the disk is full')
    expect(node.stderr).not.toMatch(STACK_FRAME)
  })
})
