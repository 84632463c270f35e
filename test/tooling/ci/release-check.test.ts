// Runs the release check on small shell commands in a scratch repository, and kills it in each possible way.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Step } from '../../../scripts/ci/release/step.ts'
import { Tree } from '../../../scripts/ci/release/tree.ts'
import { latencyNotesOf } from '../../../scripts/torture/latency-notes.ts'
import { Verdict } from '../../../scripts/torture/verdict.ts'

const CHECK = join(import.meta.dirname, 'stand-in-check.ts')
/** Starts a paused child and an orphan in a session of its own, and hangs. It passes at once if `fixed` exists. */
const HANGS = `test -e notes/fixed && exit 0
  sleep 300 & paused=$!; kill -STOP $paused
  orphan=$(setsid sleep 300 >/dev/null & echo $!)
  echo $PPID $$ $paused $orphan > notes/next; mv notes/next notes/pids; sleep 300`

interface Ended {
  readonly status: number | null
  readonly output: string
}

let root = ''
const runners: ChildProcess[] = []

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'quorate-release-check-'))
  mkdirSync(join(root, 'notes'))
  write('.gitignore', '.release-check\nnotes\nnode_modules\n')
  write('source', 'one')
  git('init')
  commit()
})

afterEach(() => {
  for (const runner of runners.splice(0)) runner.kill('SIGKILL')
  rmSync(root, { recursive: true, force: true, maxRetries: 5 })
})

function git(...args: string[]): void {
  const settings = ['user.name=Test', 'user.email=test@example.com', 'commit.gpgsign=false']
  execFileSync('git', [...settings.flatMap((one) => ['-c', one]), ...args], { cwd: root, stdio: 'pipe' })
}

function commit(): void {
  git('add', '.')
  git('commit', '--allow-empty', '-m', 'A commit')
}

function write(file: string, content: string = ''): void {
  mkdirSync(dirname(join(root, file)), { recursive: true })
  writeFileSync(join(root, file), content)
}

/** A step that runs alone, and first notes its name and seed. */
function step(name: string, script: string = '', more: Partial<Step> = {}): Step {
  const command = ['sh', '-c', `echo ${name} $QUORATE_TEST_SEED >> ${root}/notes/runs\n${script}`] as const
  return { name, command, inputs: 'checkout', minutes: 1, deadlineMs: 50_000, phase: 'one', load: 2, ...more }
}

function start(steps: Step[], args: string[] = [], env: object = {}): { runner: ChildProcess; ended: Promise<Ended> } {
  const runner = spawn(process.execPath, [CHECK, ...args], {
    cwd: root,
    env: { PATH: process.env['PATH'], STAND_INS: JSON.stringify(steps), ...env },
  })
  runners.push(runner)
  const ended = Promise.all([text(runner.stdout), text(runner.stderr), once(runner, 'close')]).then(
    ([stdout, stderr]) => ({ status: runner.exitCode, output: stdout + stderr }),
  )
  return { runner, ended }
}

function run(steps: Step[], ...args: string[]): Promise<Ended> {
  return start(steps, args).ended
}

/** The name and seed of each step that has started so far. */
function runs(): string[][] {
  const lines = readFileSync(join(root, 'notes/runs'), 'utf8').trim().split('\n')
  return lines.map((line) => line.split(' '))
}

function namesRun(): string {
  return runs()
    .map(([name]) => name)
    .join(' ')
}

/** The supervisor of the step that hangs, and then the step's processes. */
async function hangingProcesses(): Promise<number[]> {
  const file = join(root, 'notes/pids')
  await expect.poll(() => existsSync(file)).toBe(true)
  return readFileSync(file, 'utf8').split(' ').map(Number)
}

function isAlive(pid: number): boolean {
  try {
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ')
  } catch {
    return false
  }
}

describe.skipIf(process.platform !== 'linux')('the release check', () => {
  test('goes on after a failure, and a resumed run repeats only that step, with the same seed', async () => {
    const steps = [step('a', 'echo chatter'), step('b', 'echo the reason; test -e notes/fixed'), step('c')]
    const first = await run(steps)
    expect(first.output).toMatch(/^FAILED +b .*exited with 1\n {2}\| the reason\n[^]*\n2 passed, 1 failed\n$/m)
    expect(first.output).not.toContain('chatter')
    expect(first.status).toBe(1)
    expect((await run(steps, '--list')).output).toMatch(/^a +1 min +passed.*\nb +1 min +FAILED/m)

    write('notes/fixed')
    const second = await run(steps)
    expect(second.output).toMatch(/Passed only after failing.*\n +passed +b [^]*\n3 passed, 0 failed\n$/)
    expect(second.status).toBe(0)
    expect(namesRun()).toBe('a b c b')
    expect(new Set(runs().map(([, seed]) => seed)).size).toBe(1)
    expect(globSync('.release-check/b/*.log', { cwd: root })).toHaveLength(2)
  })

  test.for(['SIGKILL', 'SIGTERM', 'SIGINT'] as const)('leaves no process after %s, and resumes', async (signal) => {
    const steps = [step('a'), step('b', HANGS), step('c')]
    const { runner, ended } = start(steps)
    const processes = await hangingProcesses()
    runner.kill(signal)
    const { status, output } = await ended
    expect(status).not.toBe(0)
    expect(output.endsWith('\n1 passed, 2 failed\n')).toBe(signal !== 'SIGKILL')
    await expect.poll(() => processes.filter(isAlive)).toEqual([])

    write('notes/fixed')
    expect((await run(steps, '--resume')).output).toMatch(/\n3 passed, 0 failed\n$/)
    expect(namesRun()).toBe('a b b c')
  })

  test('refuses a second run, and ends what remains of a run that was killed with its supervisor', async () => {
    const steps = [step('a', HANGS)]
    const { runner, ended } = start(steps)
    const [supervisor = NaN, ...processes] = await hangingProcesses()
    const second = await run(steps, '--resume')
    expect([second.status, second.output]).toEqual([2, expect.stringContaining('Another release check is running')])

    process.kill(supervisor, 'SIGSTOP')
    runner.kill('SIGKILL')
    await ended
    process.kill(supervisor, 'SIGKILL')
    expect(processes.filter(isAlive)).toEqual(processes)
    write('notes/fixed')
    expect((await run(steps, '--resume')).status).toBe(0)
    expect(processes.filter(isAlive)).toEqual([])
  })

  test('kills a step and its descendants at the deadline, even if they ignore SIGTERM, and goes on', async () => {
    const { status, output } = await run([step('a', `trap '' TERM; ${HANGS}`, { deadlineMs: 6000 }), step('b')])
    expect(output).toMatch(/^FAILED +a .*killed at its deadline of 6 s[^]*\n1 passed, 1 failed\n$/m)
    expect(status).toBe(1)
    expect((await hangingProcesses()).filter(isAlive)).toEqual([])
  })

  test('keeps a result for as long as the inputs of its step stay, whatever is committed', async () => {
    const steps = [step('narrow', 'grep -q one source', { inputs: ['source'] }), step('wide')]
    await run(steps)
    write('other')
    expect((await run(steps, '--list')).output).toMatch(/^narrow +1 min +passed.*\nwide +1 min +outdated/m)
    expect((await run(steps)).status).toBe(0)
    write('source', 'two')
    expect((await run(steps)).status).toBe(1)
    write('source', 'one')
    commit()
    expect((await run(steps)).status).toBe(0)
    expect(namesRun()).toBe('narrow wide wide narrow wide')
  })

  test('lets a step read its inputs, the packages and earlier commits, and nothing else of the checkout', async () => {
    write('main.ts', "import './lib/used.ts'")
    write('lib/used.ts', "import '../main.ts'; read(`${import.meta.dirname}/../read.md`)")
    for (const file of ['read.md', 'lib/unused.ts', 'data/.a', 'data/b.md', 'data/c.test.ts', 'node_modules/d'])
      write(file)
    const id = execFileSync('git', ['rev-parse', '--short', 'HEAD'], { cwd: root, encoding: 'utf8' }).trim()
    const inputs = ['main.ts', 'data']
    const steps = [
      step('inside', `pwd > ${root}/notes/copy; cat read.md data/.a node_modules/d && git show ${id}:source`, {
        inputs,
      }),
      step('outside', 'cat source || cat lib/unused.ts || cat data/b.md || git show HEAD:source', { inputs }),
    ]
    expect((await run(steps, '--inputs', 'inside')).output).toBe('data/.a\nlib/used.ts\nmain.ts\nread.md\n')
    expect((await run(steps)).output).toMatch(/^passed +inside [^]*^FAILED +outside /m)
    expect(existsSync(readFileSync(join(root, 'notes/copy'), 'utf8').trim())).toBe(false)
  })

  test('gives a step another digest after any change to its files, its command, its variables or the packages', () => {
    let one = step('a', '', { inputs: ['source', 'data'] })
    const changes = [
      () => {},
      () => write('source', 'two'),
      () => chmodSync(join(root, 'source'), 0o755),
      () => write('data/new'),
      () => rmSync(join(root, 'source')),
      () => write('node_modules/.package-lock.json'),
      () => (one = { ...one, command: ['true'] }),
      () => (one = { ...one, env: { A: 'b' } }),
    ]
    const digests = new Set<string>()
    for (const change of changes) {
      change()
      digests.add(new Tree(root).digestOf(one))
    }
    expect(digests.size).toBe(changes.length)
  })

  test('after an edit during the run, counts only the steps that do not depend on it', async () => {
    const steps = [
      step('edits', 'echo two > source'),
      step('wide'),
      step('narrow', 'grep -q one source', { inputs: ['source'] }),
      step('apart', '', { inputs: [] }),
    ]
    expect((await run(steps)).output).toMatch(/has changed during this run[^]*\n1 passed, 3 failed\n$/)
    write('source', 'one')
    expect((await run(steps, '--list')).output).toMatch(/^edits .* interrupted\nwide .* not run\nnarrow .* passed/m)
  })

  test('runs named steps without losing other results, repeats a damaged result, and starts over', async () => {
    const steps = [step('x-1'), step('x-2'), step('y')]
    expect((await run(steps, 'x')).output).toMatch(/Not passed yet: 1 of 3 steps.*\n2 passed, 0 failed\n$/)
    expect((await run(steps, 'y')).output).toContain('Every step of the release check has passed')
    for (const file of globSync('.release-check/x-2/*.json', { cwd: root })) write(file, '{"outcome": "pas')
    await run(steps, '--resume', 'x')
    await run(steps, 'y')
    await start(steps, [], { QUORATE_TEST_SEED: 'fresh' }).ended
    expect(namesRun()).toBe('x-1 x-2 y x-2 y x-1 x-2 y')
  })

  test('runs light steps beside each other', async () => {
    const meets = (name: string, other: string): Step =>
      step(name, `touch notes/${name}; until test -e notes/${other}; do sleep 0.1; done`, { load: 1 })
    expect((await run([meets('a', 'b'), meets('b', 'a')])).status).toBe(0)
  })

  test('shows a missed latency without failing, also in a resumed run', async () => {
    const verdict = new Verdict()
    verdict.latency.expect(false, 'a request took 4 s')
    expect(verdict.violated).toBe(0)
    const steps = [step('a', `echo '${latencyNotesOf('elastic', verdict).join('\n')}'`)]
    const summary = /\nLatency and throughput.*\n {2}MISSED in elastic: a request took 4 s\n[^]*\n1 passed, 0 failed\n$/
    expect((await run(steps)).output).toMatch(summary)
    expect((await run(steps, '--resume')).output).toMatch(summary)
  })

  test('fails a step whose program does not exist', async () => {
    const { output } = await run([step('a', '', { command: ['no-such-program'] })])
    expect(output).toMatch(/no-such-program could not be started[^]*\n0 passed, 1 failed\n$/)
  })

  test('refuses unknown options and steps, and a malformed seed', async () => {
    const steps = [step('a')]
    await start(steps, [], { QUORATE_TEST_SEED: '5' }).ended
    const refusals = [
      ["Unknown option '--resum'", await run(steps, '--resum')],
      ['there is no step "b"; choose from a', await run(steps, 'b')],
      ['must be "fresh" or a whole number', await start(steps, ['--resume'], { QUORATE_TEST_SEED: 'x' }).ended],
    ] as const
    for (const [why, ended] of refusals)
      expect(ended).toEqual({ status: 2, output: expect.stringContaining(why) as string })
    expect(runs()).toEqual([['a', '5']])
  })
})
