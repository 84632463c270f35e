// Tests `quorate dev` and `quorate start` with real processes, sockets and directories.

import { spawn, type ChildProcess } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { SLOW_FAILURE_DETECTION } from '../../../scripts/harness/cluster.ts'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { listenIfFree } from '../../../src/tools/cli/processes/free-ports.ts'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import { runCli } from '../../tools/cli/fake-node.ts'
import { IS_RELEASE } from '../../suites.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

interface Cluster {
  readonly process: ChildProcess
  /** Name, URL and pid of each ready line, in order. */
  readonly nodes: readonly { readonly name: string; readonly url: string; readonly pid: number }[]
  readonly exited: Promise<number | null>
  stdout(): string
  stderr(): string
}

const started: ChildProcess[] = []
const folders: string[] = []
afterEach(async () => {
  for (const child of started.splice(0)) {
    if (child.exitCode !== null || child.signalCode !== null) continue
    child.kill('SIGKILL')
    await new Promise((done) => child.once('exit', done))
  }
  for (const folder of folders.splice(0))
    rmSync(folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
})

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-dev-test-'))
  folders.push(folder)
  return folder
}

function quorate(...args: string[]): {
  child: ChildProcess
  stdout: () => string
  stderr: () => string
  exited: Promise<number | null>
} {
  const main = join(ROOT, 'src/main.ts')
  const child = spawn(process.execPath, [main, ...args], {
    cwd: newFolder(),
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  started.push(child)
  const output = { stdout: '', stderr: '' }
  child.stdout.on('data', (chunk: Buffer) => (output.stdout += chunk.toString()))
  child.stderr.on('data', (chunk: Buffer) => (output.stderr += chunk.toString()))
  const exited = new Promise<number | null>((done) => child.once('exit', done))
  return { child, stdout: () => output.stdout, stderr: () => output.stderr, exited }
}

async function dev(nodes: number | null, basePort: number, ...args: string[]): Promise<Cluster> {
  const { child, stdout, stderr, exited } = quorate(
    'dev',
    ...(nodes === null ? [] : ['--nodes', String(nodes)]),
    '--base-port',
    String(basePort),
    ...args,
  )
  await until(`ready; standard error: ${stderr()}`, () => stdout().includes('Ctrl-C') || child.exitCode !== null)
  if (child.exitCode !== null) throw new Error(`dev ended with ${child.exitCode}: ${stderr()}`)
  const found = [...stdout().matchAll(/^ready (\S+) (http:\S+) pid=(\d+)$/gm)].map(([, name = '', url = '', pid]) => ({
    name,
    url,
    pid: Number(pid),
  }))
  return { process: child, nodes: found, exited, stdout, stderr }
}

function alive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

async function noneLeft(cluster: Cluster): Promise<void> {
  await until('every node has ended', () => cluster.nodes.every(({ pid }) => !alive(pid)))
}

describe('quorate dev', () => {
  it('starts a cluster of five nodes, stops them all on exit, and keeps their data across a restart', async () => {
    const basePort = await freeBasePort(5)
    const data = newFolder()
    await using _taken = await listenIfFree('127.0.0.1', basePort + 19)
    const first = await dev(5, basePort, '--data', data, '--', ...SLOW_FAILURE_DETECTION)
    expect(first.stdout()).toContain(`Redis clients: ${[9, 29, 39, 49].map((above) => basePort + above).join(', ')}\n`)
    using sentinel = await RawClient.connect(basePort + 9)
    expect(await sentinel.send('ROLE')).toContain('$sentinel')
    expect(first.nodes.map(({ name, url }) => [name, url])).toEqual(
      [0, 1, 2, 3, 4].map((index) => [`node-${index}`, `http://127.0.0.1:${basePort + 10 * index}`]),
    )
    for (const { url } of first.nodes) expect((await fetch(`${url}/readyz`)).status).toBe(200)

    const path = '/v1/kv/greetings/hello'
    const put = await fetch(`${first.nodes[0]?.url}${path}`, {
      method: 'PUT',
      body: 'good day',
      headers: { 'quorate-w': 'all' },
    })
    expect(put.status).toBe(201)
    for (const { url } of first.nodes) expect(await (await fetch(`${url}${path}`)).text()).toBe('good day')
    for (const { name } of first.nodes) expect(existsSync(join(data, name))).toBe(true)
    for (const { name, pid } of first.nodes) expect(readFileSync(join(data, `${name}.pid`), 'utf8')).toBe(`${pid}\n`)
    for (const path of readdirSync(data)) expect(statSync(join(data, path)).mode & 0o077).toBe(0)

    first.process.kill('SIGTERM')
    expect(await first.exited).toBe(0)
    expect(first.nodes.filter(({ pid }) => alive(pid))).toEqual([])
    expect(readdirSync(data).filter((file) => file.endsWith('.pid'))).toEqual([])

    const second = await dev(5, basePort, '--data', data, '--', ...SLOW_FAILURE_DETECTION)
    expect(second.nodes).toHaveLength(5)
    expect(await (await fetch(`${second.nodes[4]?.url}${path}`)).text()).toBe('good day')
    second.process.kill('SIGINT')
    expect(await second.exited).toBe(0)
    expect(second.nodes.filter(({ pid }) => alive(pid))).toEqual([])
  })

  if (IS_RELEASE)
    it('starts all members of its folder, and fewer only if every key keeps a quorum', async () => {
      const basePort = await freeBasePort(6)
      const data = newFolder()
      const start = (nodes: number | null) => dev(nodes, basePort, '--data', data, '--', '--partitions', '16')
      const stop = async (cluster: Cluster): Promise<void> => {
        cluster.process.kill('SIGTERM')
        expect(await cluster.exited).toBe(0)
      }
      await stop(await start(6))
      await expect(start(2)).rejects.toThrow(/ended with 1: .*no quorum.*--nodes 6.*--data \S+-2\n/s)

      const all = await start(null)
      expect([all.nodes.length, all.stderr()]).toEqual([6, expect.not.stringContaining('quorum')])
      expect((await runCli(['cluster', 'leave', 'node-1', '--wait', '--url', all.nodes[0]!.url])).status).toBe(0)
      await stop(all)

      const fewer = await start(5)
      expect(fewer.nodes.map(({ name }) => name)).toEqual(['node-0', 'node-2', 'node-3', 'node-4'])
      expect(fewer.stderr()).toMatch(/node-1 is not a member.*without node-5, every key still has a quorum/s)
      await stop(fewer)
    })

  it('names the option that allows more time when it gives up', async () => {
    const data = mkdtempSync(join(tmpdir(), 'quorate-dev-'))
    onTestFinished(() => rmSync(data, { recursive: true }))
    const args = ['--nodes', '1', '--base-port', String(await freeBasePort(1)), '--data', data]
    const { status, stderr } = await runCli(['dev', ...args, '--ready-within', '1ms'])
    expect([status, stderr]).toEqual([1, expect.stringMatching(/quorate dev --ready-within 300\n$/)])
  })

  it("divides a container's memory among its nodes, and prints no secret", async () => {
    const limit = `--import=data:text/javascript,process.constrainedMemory=()=>${2 ** 30}`
    vi.stubEnv('NODE_OPTIONS', `${process.env['NODE_OPTIONS'] ?? ''} ${limit}`)
    onTestFinished(() => void vi.unstubAllEnvs())
    const options = ['--memory=true', '--ready-within', '1m', '--', '--secret', 'Zq7xWv9Kj3Yp']
    const cluster = await dev(2, await freeBasePort(2), ...options)
    for (const { url } of cluster.nodes) {
      const metrics = await (await fetch(`${url}/metrics`)).text()
      expect(metrics).toMatch(new RegExp(`^quorate_storage_memory_bytes_max\\S* ${384 * 2 ** 20}$`, 'm'))
    }
    process.kill(cluster.nodes[1]?.pid ?? Number.NaN, 'SIGKILL')
    await until('it prints the command', () => /to restart it: .*\n/.test(cluster.stderr()))
    expect(cluster.stderr()).toContain("--memory-shared-by 2 --secret '********'")
    cluster.process.kill('SIGTERM')
    await cluster.exited
    await noneLeft(cluster)
  })

  it('prints a restart command for a dead node without restarting it, and leaves no nodes running when it is killed', async () => {
    const cluster = await dev(3, await freeBasePort(3), '--memory')
    expect(cluster.nodes).toHaveLength(3)
    process.kill(cluster.nodes[2]?.pid ?? 0, 'SIGKILL')
    await until('it prints the restart command', () => /to restart it: .*\n/.test(cluster.stderr()))
    expect(cluster.stderr()).toContain('node-2 (pid')
    expect(cluster.stderr()).toMatch(/to restart it: npm run -s quorate -- start --name node-2 .*--join/)
    expect((await fetch(`${cluster.nodes[0]?.url}/healthz`)).status).toBe(200)
    expect(cluster.nodes.map(({ pid }) => alive(pid))).toEqual([true, true, false])
    cluster.process.kill('SIGKILL')
    await noneLeft(cluster)
  })

  it('stops its nodes when it runs under npm and npm receives SIGTERM', async () => {
    const args = ['dev', '--nodes', '1', '--base-port', String(await freeBasePort(1)), '--memory']
    const npm = spawn('npm', ['run', '-s', 'quorate', '--', ...args], {
      cwd: ROOT,
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    started.push(npm)
    let stdout = ''
    npm.stdout.on('data', (chunk: Buffer) => (stdout += chunk.toString()))
    await until('ready', () => stdout.includes('Ctrl-C'))
    const pid = Number(/pid=(\d+)/.exec(stdout)?.[1])
    expect(alive(pid)).toBe(true)
    npm.kill('SIGTERM')
    await until('the node has ended', () => !alive(pid))
  })

  it('reports a port that is in use and exits with 1', async () => {
    const basePort = await freeBasePort(2)
    const taken = createServer()
    await new Promise<void>((done) => taken.listen(basePort + 10, '127.0.0.1', done))
    try {
      const { exited, stderr, stdout } = quorate('dev', '--nodes', '2', '--base-port', String(basePort), '--memory')
      expect(await exited).toBe(1)
      expect(stderr()).toContain(`port ${basePort + 10} is in use`)
      expect(stdout()).toBe('')
    } finally {
      await new Promise((done) => taken.close(done))
    }
  })
})

describe('quorate start', () => {
  it('forms a single-node cluster and exits with 0 on SIGTERM', async () => {
    const { child, stdout, stderr, exited } = quorate(
      'start',
      '--name',
      'alone',
      '--port',
      '0',
      '--peer-port',
      '0',
      '--memory',
    )
    await until(`ready; ${stderr()}`, () => stdout().includes('\n') || child.exitCode !== null)
    const [, url = ''] = /^ready alone (http:\/\/127\.0\.0\.1:\d+) pid=\d+$/m.exec(stdout()) ?? []
    expect((await fetch(`${url}/readyz`)).status).toBe(200)
    child.kill('SIGTERM')
    expect(await exited).toBe(0)
  })
})
