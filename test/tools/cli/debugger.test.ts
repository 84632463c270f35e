// SIGUSR1 opens Node's debugger in no process that Quorate starts, and `--inspect` still does.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../../../scripts/harness/waiting.ts'
import { withoutSettings } from '../../../src/tools/cli/processes/child-node.ts'
import { freeBasePort } from '../../../scripts/harness/ports.ts'
import { stubNode } from '../../clients/client/stub-node.ts'
import { scratchDirectory, StartedNode } from './started-node.ts'

const SOURCES = resolve(import.meta.dirname, '../../../src')
const MAIN = join(SOURCES, 'main.ts')
const LISTENING = 'Debugger listening'
/** An ignored signal has no effect to wait for. Node opens its debugger within milliseconds. */
const REACTION_MS = 1000

function runNode(args: readonly string[], nodeOptions = '') {
  const env = { ...withoutSettings(), NODE_OPTIONS: `--inspect-port=127.0.0.1:0 ${nodeOptions}` }
  const child = spawn(process.execPath, args, { env })
  const run = { child, output: '', closed: once(child, 'close') }
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data: Buffer) => (run.output += data.toString()))
  onTestFinished(async () => {
    child.kill('SIGTERM')
    await run.closed
  })
  return run
}

async function untilShown(run: { readonly output: string }, text: string): Promise<void> {
  await until(
    () => `the output has "${text}":\n${run.output}`,
    () => run.output.includes(text),
  )
}

function familyOf(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean)
  return [pid, ...children.map(Number)]
}

test('a node goes on serving after SIGUSR1, without a debugger', async () => {
  const node = new StartedNode({ memory: true }, 'export NODE_OPTIONS=--inspect-port=127.0.0.1:0')
  const url = await node.ready()
  node.child.kill('SIGUSR1')
  await delay(REACTION_MS)
  expect((await fetch(`${url}/readyz`)).status).toBe(200)
  expect(await node.terminate()).toBe(0)
  expect(node.stderr).not.toContain(LISTENING)
})

test.runIf(process.platform === 'linux')('dev and its nodes ignore SIGUSR1', async () => {
  const data = scratchDirectory()
  const dev = runNode([MAIN, 'dev', '--nodes', '1', '--data', data, '--base-port', String(await freeBasePort(1))])
  await untilShown(dev, 'http://')
  const family = familyOf(dev.child.pid!)
  expect(family).toHaveLength(2)
  for (const pid of family) process.kill(pid, 'SIGUSR1')
  await delay(REACTION_MS)
  expect(familyOf(dev.child.pid!)).toEqual(family)
  const logs = execFileSync('find', [data, '-name', '*.log', '-exec', 'cat', '{}', '+'], { encoding: 'utf8' })
  expect(logs).toContain('node-0')
  expect(dev.output + logs).not.toContain(LISTENING)
})

test('a command ignores SIGUSR1', async () => {
  const node = await stubNode('hang')
  const get = runNode([MAIN, 'get', 'b', 'k', '--url', node.url, '--timeout', '60s'])
  await expect.poll(() => node.received.length).toBe(1)
  get.child.kill('SIGUSR1')
  await delay(REACTION_MS)
  expect([get.child.exitCode, get.child.signalCode]).toEqual([null, null])
  expect(get.output).not.toContain(LISTENING)
})

/** Prints the debugger's address at the end of the process. */
const REPORT = `import { url } from 'node:inspector'; process.on('exit', () => console.log('debugger at', url()))`
const preloading = (code: string): string[] => ['--import', `data:text/javascript,${encodeURIComponent(code)}`]

test('a command closes the debugger that a signal has opened while Node was starting', async () => {
  const early = `${REPORT}
    process.kill(process.pid, 'SIGUSR1')
    while (url() === undefined) await new Promise((resolve) => setTimeout(resolve, 10))`
  const version = runNode([...preloading(early), MAIN, 'version'])
  await version.closed
  expect(version.output).toContain('debugger at undefined')
})

test.for([
  ['its command line', ['--inspect'], ''],
  ['NODE_OPTIONS', [], '--inspect=127.0.0.1:0'],
] as const)('--inspect in %s opens the debugger', async ([, flags, nodeOptions]) => {
  const version = runNode([...flags, ...preloading(REPORT), MAIN, 'version'], nodeOptions)
  await version.closed
  expect(version.output).toContain('debugger at ws://127.0.0.1')
})

test('the client and quorate/testing leave the signals of an application alone', async () => {
  const imports = ['clients/client', 'tools/testing'].map((part) => JSON.stringify(join(SOURCES, part, 'index.ts')))
  const code = `${imports.map((path) => `await import(${path})`).join('\n')}
    console.log('listeners', process.listenerCount('SIGUSR1'))`
  const application = runNode(['--input-type=module', '--eval', code])
  await application.closed
  expect(application.output).toContain('listeners 0')
})
