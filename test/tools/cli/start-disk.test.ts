// A real node whose disk hangs, or whose directory is new or taken over.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join, resolve } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { SYNCS, WRITES } from '../../../scripts/torture/injection.ts'
import { PowerCutDisk, whyNoPowerCut } from '../../../scripts/torture/power-cut.ts'
import { resolveConfig } from '../../../src/support/config/resolve.ts'
import type { ClusterStatus } from '../../../src/support/schemas/status.ts'
import { checkForRenamedHost } from '../../../src/tools/cli/startup/default-directory.ts'
import { smallFileSystem } from '../../server/io/small-file-system.ts'
import { IS_RELEASE } from '../../suites.ts'
import { put, scratchDirectory, StartedNode } from './started-node.ts'

const soon = { interval: 250 }
const briefly = { 'quorate-timeout': '300' }
const SOURCES = resolve(import.meta.dirname, '../../../src')
const canTrace = spawnSync('strace', ['true']).status === 0
const unlimited = smallFileSystem('0')

const textOf = async (url: string): Promise<string> => (await fetch(url)).text()
const clusterOf = async (url: string) => JSON.parse(await textOf(`${url}/v1/cluster`)) as ClusterStatus

function isListening(address: string): Promise<boolean> {
  const { hostname, port } = new URL(`tcp://${address}`)
  const socket = connect(Number(port), hostname)
  return new Promise<boolean>((answer) => {
    socket.on('connect', () => answer(true)).on('error', () => answer(false))
  }).finally(() => socket.destroy())
}

describe('a hung disk', () => {
  if (IS_RELEASE)
    test('an idle node with its log on that disk says so, recovers, and closes its ports on SIGTERM', async ({
      skip,
    }) => {
      const folder = scratchDirectory()
      skip(whyNoPowerCut(folder) !== null, 'this machine cannot mount a file system')
      const disk = new PowerCutDisk(folder, 'frozen')
      onTestFinished(() => disk[Symbol.dispose]())
      const log = join(disk.mountPoint, 'node.log')
      // One hung call takes all threads of this pool.
      const before = `export UV_THREADPOOL_SIZE=1; exec 2>>'${log}'`
      const node = new StartedNode({ data: join(disk.mountPoint, 'data'), 'drain-ms': 2000 }, before)
      const freeze = (): unknown => execFileSync('fsfreeze', ['--freeze', disk.mountPoint])
      const thaw = (): void => void spawnSync('fsfreeze', ['--unfreeze', disk.mountPoint])
      onTestFinished(thaw)
      const url = await node.ready()
      expect(await put(url, 'k', 'kept')).toBe(201)

      freeze()
      await expect.poll(() => textOf(`${url}/readyz`), soon).toContain('hung disk')
      const { warnings, members } = await clusterOf(url)
      expect(warnings.join()).toContain('n has a hung disk')
      expect(await textOf(`${url}/healthz`)).toContain('alive')
      const metrics = await fetch(`${url}/metrics`)
      expect(metrics.headers.get('content-encoding')).toBe('gzip')
      expect(await metrics.text()).toContain('quorate_ready 0')
      expect(await textOf(`${url}/v1/kv/b/k`)).toBe('kept')

      thaw()
      await node.serving(url)
      expect(await put(url, 'later', 'v')).toBe(201)
      await expect.poll(() => readFileSync(log, 'utf8'), soon).toMatch(/the disk hangs.*the disk answers again/s)

      freeze()
      expect(await put(url, 'dropped', 'v', { 'quorate-timeout': '2500' })).toBe(503)
      const ended = node.terminate()
      const addresses = [new URL(url).host, members[0]!.peerAddress]
      await expect.poll(() => Promise.all(addresses.map(isListening)), soon).toEqual([false, false])
      thaw()
      expect(await ended).toBe(0)
    })

  test.runIf(canTrace)('SIGTERM closes the port although a request waits, and names the cause', async () => {
    const folder = scratchDirectory()
    const node = new StartedNode({ data: join(folder, 'data'), 'drain-ms': 2000 })
    const url = await node.ready()
    expect(await put(url, 'k', 'v')).toBe(201)
    const delay = `inject=${WRITES},${SYNCS}:delay_enter=600s`
    const strace = spawn('strace', ['-f', '-p', String(node.child.pid), '-o', '/dev/null', '-e', delay])
    // strace cannot detach in good order from a process that is exiting.
    onTestFinished(() => void strace.kill('SIGKILL'))
    await once(strace.stderr, 'data')
    const waiting = put(url, 'waiting', 'v', { 'quorate-timeout': '30000' }).catch(() => 'cut')
    expect(await put(url, 'late', 'v', briefly)).toBe(503)
    node.child.kill('SIGTERM')
    await expect.poll(() => node.stderr, soon).toContain('the disk does not answer')
    await expect.poll(() => isListening(new URL(url).host), soon).toBe(false)
    expect(await waiting).toBeOneOf([503, 'cut'])
    strace.kill('SIGKILL')
    expect(await node.ended).toBe(0)
  })
})

test('a node whose lock was taken over exits with 1, and does not advise replacing the directory', async () => {
  const data = scratchDirectory()
  const node = new StartedNode({ data })
  expect(await put(await node.ready(), 'k', 'v')).toBe(201)
  renameSync(join(data, '.lock.1'), join(data, '.lock.2'))
  expect(await node.ended).toBe(1)
  expect(node.stderr.trim().split('\n').at(-1)).toContain(`another process has taken over ${data}`)
  expect(node.stderr).not.toContain('empty directory')
})

describe('new files', () => {
  /** The files and folders that a Node process syncs while its stdout goes to `folder/out`. */
  function syncedBy(folder: string, ...args: string[]): string[] {
    const script = 'strace --seccomp-bpf -fy -e trace=fsync -o trace "$@" >out'
    execFileSync('sh', ['-c', script, 'sh', process.execPath, ...args], { cwd: folder, stdio: 'pipe' })
    return [...readFileSync(join(folder, 'trace'), 'utf8').matchAll(/fsync\(\d+<(.*?)>/g)].map(([, path]) => path!)
  }

  test.runIf(canTrace)('the parents of a new data directory are synced', () => {
    const folder = scratchDirectory()
    const script = `import { FileDisk } from '${SOURCES}/server/io/file-disk.ts'; await (await FileDisk.open('a/b')).close()`
    expect(syncedBy(folder, '--eval', script)).toEqual(expect.arrayContaining([join(folder, 'a'), folder]))
  })

  test.runIf(canTrace)('the file behind the output of a backup is synced, and its folder', async () => {
    const folder = scratchDirectory()
    const url = await new StartedNode({ memory: true }).ready()
    const synced = syncedBy(folder, join(SOURCES, 'main.ts'), 'backup', '-', '--url', url)
    expect(synced).toEqual(expect.arrayContaining([join(folder, 'out'), folder]))
  })

  test.runIf(unlimited.mounted)('a file system without a size takes writes', async () => {
    expect(await put(await new StartedNode({ data: unlimited.path }).ready(), 'k', 'v')).toBe(201)
  })

  test('a renamed host starts empty only if it is told to, and learns of its earlier directory', () => {
    const folder = scratchDirectory()
    const warningOf = (hostname: string, flags = {}): string | null => {
      const outcome = resolveConfig({ hostname, flags, env: {}, configFile: null, readText: () => '' })
      if (outcome.type !== 'ok') expect.fail('the settings are invalid')
      const { settings, provenance } = outcome.configuration
      return checkForRenamedHost({ settings: { ...settings, data: join(folder, settings.data!) }, provenance })
    }
    // The nodes of `quorate dev` are no earlier names of the host.
    mkdirSync(join(folder, '.quorate/node-0'), { recursive: true })
    for (const file of ['node-0/manifest', 'node-0.log']) writeFileSync(join(folder, '.quorate', file), '')
    expect(warningOf('old')).toBeNull()
    mkdirSync(join(folder, '.quorate/old'), { recursive: true })
    writeFileSync(join(folder, '.quorate/old/manifest'), '')
    const message = expect.stringMatching(/no data in .*\.quorate\/new.*--name old\. .*--expect 1$/) as unknown
    expect(() => warningOf('new')).toThrow(expect.objectContaining({ status: 2, message }))
    for (const flags of [{ expect: '1' }, { join: 'db1' }])
      expect(warningOf('new', flags)).toMatch(/starts empty in .*\.quorate\/new.*--name old$/)
    expect(warningOf('old')).toBeNull()
    expect(warningOf('new', { name: 'other' })).toBeNull()
    expect(warningOf('new', { data: '.quorate/other' })).toBeNull()
  })
})
