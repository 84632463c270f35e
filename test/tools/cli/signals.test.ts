// What signals do to real processes: under nohup, on a terminal that closes, and as process 1 of a container.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { stubNode } from '../../clients/client/stub-node.ts'
import { put, scratchDirectory } from './started-node.ts'

const MAIN = resolve(import.meta.dirname, '../../../src/main.ts')
const START = [MAIN, ...'start --memory --name n --port 0 --peer-port 0 --log-format json'.split(' ')]
const READY = /ready n (\S+) pid=(\d+)/
const STOP_SIGNALS = [
  ['SIGTERM', 143],
  ['SIGINT', 130],
] as const

function killIfAlive(pid: number): void {
  if (existsSync(`/proc/${Math.abs(pid)}`)) process.kill(pid, 'SIGKILL')
}

/** Runs a command in a process group of its own, as a shell does. */
function job(program: string, args: readonly string[]) {
  const child = spawn(program, args, { env: { ...withoutSettings(), SHELL: '/bin/sh' }, detached: true })
  const run = { pid: child.pid!, output: '', closed: once(child, 'close') }
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data: Buffer) => (run.output += data.toString()))
  onTestFinished(async () => {
    killIfAlive(-run.pid)
    await run.closed
  })
  return run
}

async function ready(output: () => string): Promise<{ url: string; pid: number }> {
  await expect.poll(output).toMatch(READY)
  const [, url = '', pid] = READY.exec(output())!
  return { url, pid: Number(pid) }
}

describe.runIf(process.platform === 'linux')('SIGHUP', () => {
  test.for(['1', '2'])('a node with --processes %s goes on under nohup', async (processes) => {
    const node = job('nohup', [process.execPath, ...START, '--processes', processes])
    const { url } = await ready(() => node.output)
    process.kill(-node.pid, 'SIGHUP')
    expect(await put(url, 'k', 'v')).toBeLessThan(300)
    process.kill(node.pid, 'SIGTERM')
    expect(await node.closed).toEqual([0, null])
    expect(node.output).not.toContain('SIGHUP')
  })

  test.for(['watch b k --limit 1', 'get b k --timeout 60s'])('"%s" goes on under nohup', async (line) => {
    const node = await stubNode('hang')
    const command = job('nohup', [process.execPath, MAIN, ...line.split(' '), '--url', node.url])
    await expect.poll(() => node.received.length).toBeGreaterThan(0)
    process.kill(-command.pid, 'SIGHUP')
    process.kill(command.pid, 'SIGTERM')
    expect(await command.closed).toEqual(line.startsWith('watch') ? [143, null] : [null, 'SIGTERM'])
  })

  test('the script that a command runs goes on under nohup', async () => {
    const preload = `--import=data:text/javascript,process.on('exit',()=>process.kill(process.pid,'SIGHUP'))`
    const command = job('nohup', ['env', `NODE_OPTIONS=${preload}`, process.execPath, MAIN, 'simulate', '--help'])
    expect(await command.closed, command.output).toEqual([0, null])
  })

  /** Starts a node on a terminal, closes that, and sends SIGHUP as an interactive shell would. */
  async function hangUp(redirections: string) {
    const folder = scratchDirectory()
    const read = (name: string): string => readFileSync(join(folder, name), { encoding: 'utf8', flag: 'a+' })
    const command = [process.execPath, ...START].map((word) => `'${word}'`).join(' ')
    const line = `cd '${folder}'; trap '' HUP; ${command} ${redirections}; echo $? >status`
    const terminal = job('script', ['--quiet', '--command', line, '/dev/null'])
    const node = await ready(() => terminal.output + read('log'))
    onTestFinished(() => killIfAlive(node.pid))
    process.kill(terminal.pid, 'SIGKILL')
    await terminal.closed
    process.kill(node.pid, 'SIGHUP')
    return { ...node, read }
  }

  test('a node that prints to a terminal drains and exits with 0 when that closes', async () => {
    const { read } = await hangUp('2>log')
    await expect.poll(() => read('status')).not.toBe('')
    expect(read('status'), read('log')).toBe('0\n')
    expect(read('log')).toContain('SIGHUP')
  })

  test('a node that prints to a file outlives the terminal that has its log', async () => {
    const { url, pid, read } = await hangUp('>log')
    expect(await put(url, 'k', 'v')).toBeLessThan(300)
    process.kill(pid, 'SIGTERM')
    await expect.poll(() => read('status')).not.toBe('')
    expect(read('status')).toBe('0\n')
  })
})

describe.runIf(spawnSync('unshare', ['--pid', '--fork', 'true']).status === 0)('as process 1', () => {
  function container(args: readonly string[]) {
    const run = job('unshare', ['--pid', '--fork', '--kill-child', process.execPath, ...args])
    const stop = (signal: NodeJS.Signals): Promise<unknown[]> => {
      process.kill(Number.parseInt(readFileSync(`/proc/${run.pid}/task/${run.pid}/children`, 'utf8')), signal)
      return run.closed
    }
    return Object.assign(run, { stop })
  }

  test.for(STOP_SIGNALS)('%s ends a command that waits for a node with %i', async ([signal, status]) => {
    const node = await stubNode('hang')
    const get = container([MAIN, 'get', 'b', 'k', '--url', node.url, '--timeout', '60s'])
    await expect.poll(() => node.received.length).toBe(1)
    expect(await get.stop(signal)).toEqual([status, null])
    expect(get.output).toBe('')
  })

  test('SIGTERM ends a command that is blocked in the read of a pipe', async () => {
    const node = await stubNode('hang')
    const pipe = join(scratchDirectory(), 'pipe')
    execFileSync('mkfifo', [pipe])
    const command = container([MAIN, 'put', 'b', 'k', '--file', pipe, '--url', node.url])
    await using writer = await open(pipe, 'w')
    // This is more than the pipe holds, so the command has begun to read.
    await writer.writeFile(Buffer.alloc(100_000))
    expect(await command.stop('SIGTERM')).toEqual([143, null])
  })

  describe.for([
    ['a command', 'true', [MAIN, 'version']],
    ['a node before its exec', '!process.env.RUNTIME_OF_QUORATE', START],
    ['a node after its exec', 'process.env.RUNTIME_OF_QUORATE', START],
  ] as const)('%s', ([, condition, args]) => {
    test.for(STOP_SIGNALS)('acts on a %s that arrives before its first statement', async ([signal, status]) => {
      const early = `data:text/javascript,if (${condition}) process.kill(process.pid, '${signal}')`
      expect(await container(['--import', early, ...args]).closed).toEqual([status, null])
    })
  })

  test('a node that serves drains on SIGTERM and exits with 0', async () => {
    const node = container(START)
    await ready(() => node.output)
    expect(await node.stop('SIGTERM')).toEqual([0, null])
  })
})
