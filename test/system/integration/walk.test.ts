// Runs the examples in the manual against real processes, so that their recorded output stays true.

import { exec, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { OutputMatcher } from '../../../scripts/walk/output-matcher.ts'
import { rewritten, stepsOf } from '../../../scripts/walk/transcript.ts'
import { play, type Played } from '../../../scripts/walk/walk.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

function page(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

function differencesIn(played: readonly Played[]): string[] {
  const differing = played.filter(({ difference }) => difference !== null)
  return differing.map(({ step, difference }) => `${step.command}\n${difference}`)
}

/** A reader comes to the tutorial with the keys that the README has written. */
function tutorialAfterReadme(): string {
  const blocks = page('README.md').match(/^```console\n[^]*?^```\n/gm) ?? []
  return page('docs/guides/tutorial.md').replace('## Write and read', (heading) => blocks.join('') + heading)
}

/** Runs an example to its end. If it is a server, sends it the requests that it suggests, and then stops it. */
async function runExample(name: string, url: string): Promise<void> {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-example-'))
  const env = { ...WITHOUT_SETTINGS, QUORATE_URL: url, PORT: '0', FORCE_COLOR: '0' }
  const npm = spawn('npm', ['run', '-s', 'example', name], { cwd: ROOT, env, detached: true })
  const closed = once(npm, 'close')
  let output = ''
  for (const stream of [npm.stdout, npm.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()))
  try {
    const isServing = (): boolean => /Listening on [^]*curl .*\n/.test(output)
    await until(
      () => `${name} ends or listens: ${output}`,
      () => isServing() || npm.exitCode !== null,
      120_000,
    )
    expect(npm.exitCode, `${name}: ${output}`).toBe(isServing() ? null : 0)
    const commands = output.match(/(?<=^ +)curl [^<\n]*$/gm) ?? []
    expect(commands.length > 0, `${name}: ${output}`).toBe(isServing())
    for (const command of commands) await promisify(exec)(`${command} --fail`, { cwd })
  } finally {
    // Like Ctrl-C, this signals the whole process group.
    if (npm.exitCode === null && npm.pid !== undefined) process.kill(-npm.pid, 'SIGINT')
    await closed
    rmSync(cwd, { recursive: true })
  }
}

async function runReadmeProgram(url: string): Promise<string> {
  const program = /^```js\n([^]*?)^```/m.exec(page('README.md'))?.[1] ?? ''
  const flags = ['--conditions=quorate-source', '--input-type=module']
  const args = [...flags, '--eval', program.replace('http://127.0.0.1:7480', url)]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT, env: WITHOUT_SETTINGS })
  return stdout
}

describe('the examples in the manual', () => {
  it('work on one cluster: the README, the tutorial and then the applications', { timeout: 600_000 }, async () => {
    const examples = readdirSync(join(ROOT, 'examples')).flatMap((file) => /^.+(?=\.ts$)/.exec(file) ?? [])
    expect(examples).toContain('cart')
    const markdown = tutorialAfterReadme()
    const played = await play(markdown, {
      afterwards: async (url) => {
        expect(await runReadmeProgram(url)).toContain('dark')
        for (const example of examples) await runExample(example, url)
      },
    })
    expect(differencesIn(played)).toEqual([])
    expect(played).toHaveLength(stepsOf(page('README.md')).length + stepsOf(page('docs/guides/tutorial.md')).length)
  })

  it.for([
    ['the capacity guide', page('docs/operations/capacity.md'), 1],
    ['the example of leases', page('examples/leases.md'), 10],
  ] as const)('print what is shown in %s', { timeout: 240_000 }, async ([, markdown, stepsMin]) => {
    const steps = stepsOf(markdown)
    expect(steps.length).toBeGreaterThanOrEqual(stepsMin)
    const played = await play(markdown)
    expect(differencesIn(played)).toEqual([])
    expect(played).toHaveLength(steps.length)
  })

  // `--write` would record wrong output too, so pin the results that the surrounding prose relies on.
  it('show the results that the tutorial describes', () => {
    const steps = stepsOf(page('docs/guides/tutorial.md'))
    const statusOf = (command: RegExp): string[] =>
      steps.filter((step) => command.test(step.command)).map(({ expected: [line = ''] }) => line.split(' ')[1] ?? line)
    expect(statusOf(/-i.* -X PUT .*carts\/alice.*'(?:milk|bread)'/)).toEqual(['201', '204'])
    expect(statusOf(/-i http.*carts\/alice$/)).toEqual(['300', '200', '404'])
    expect(statusOf(/Quorate-Context: (?!latest)/)).toEqual(['204'])
    const outputOf = (command: RegExp): string[] =>
      steps.filter((step) => command.test(step.command)).flatMap((step) => step.expected)
    expect(outputOf(/drafts\/letter/)).toEqual(['50', 'Dear Carol'])
    expect(outputOf(/settings\/theme/)).toEqual(['dark'])
    expect(statusOf(/-X DELETE .*carts/)).toEqual(['204'])
    const afterSleep = steps[steps.findIndex(({ command }) => command.startsWith('sleep ')) + 1]
    expect(afterSleep?.expected.join('\n')).toContain('"status":404')
    expect(statusOf(/bob.*Quorate-W: all/)).toEqual(['201'])
    expect(statusOf(/Quorate-Sloppy: false/)).toEqual(['503'])
    expect(statusOf(/carol.*Quorate-Context: latest/)).toEqual(['503'])
  })

  it('show each repair mending a replica on its own', () => {
    const steps = stepsOf(page('docs/guides/tutorial.md'))
    const countersRead = steps
      .filter(({ command }) => command.includes('explain=true'))
      .map(({ expected }) => expected.map((line) => /versions="\w+-(\d+)"/.exec(line)?.[1]).join(' '))
    expect(countersRead).toEqual(['2 2 2', '3 3 2', '3 3 3'])
    const logLines = steps
      .filter(({ command }) => command.startsWith('grep '))
      .map(({ expected: [line = ''] }): unknown => JSON.parse(line))
    expect(logLines).toMatchObject([
      { node: 'node-0', hints: 1, to: ['node-2'] },
      { node: 'node-2', keys: 1 },
    ])
  })

  it('show a loss that only a walk of the Merkle trees can find', () => {
    const outputs = stepsOf(page('docs/guides/tutorial.md'))
      .filter(({ command }) => command.includes('/v1/dev/replica/repairs/fig'))
      .map(({ expected }) => expected.join('\n'))
    const [, damaged = '', walk, repaired = ''] = outputs
    const distinctIn = (copies: string): number[] =>
      [/"clock":"\w+"/g, /"root":"\w+"/g].map((digest) => new Set(copies.match(digest)).size)
    expect(distinctIn(damaged)).toEqual([1, 2])
    expect(walk).toContain('"digests":33,"records":1,"repaired":1')
    expect(distinctIn(repaired)).toEqual([1, 1])
  })
})

describe('a transcript', () => {
  const text = [
    '# x',
    '```console',
    '$ one \\',
    '  more',
    'a',
    '',
    'b',
    '',
    '$ two',
    '```',
    '```sh',
    '$ no',
    '```',
  ].join('\n')

  it('consists of the commands and output in console blocks only', () => {
    expect(stepsOf(text)).toEqual([
      { command: 'one \\\n  more', expected: ['a', '', 'b'], line: 3 },
      { command: 'two', expected: [], line: 9 },
    ])
  })

  it('is rewritten in place', () => {
    const steps = [
      { command: 'uno', expected: ['c'] },
      { command: 'two', expected: ['d', 'e'] },
    ]
    const after = rewritten(text, steps)
    expect(after.split('\n')).toEqual([
      '# x',
      '```console',
      '$ uno',
      'c',
      '',
      '$ two',
      'd',
      'e',
      '```',
      '```sh',
      '$ no',
      '```',
    ])
    expect(rewritten(text, stepsOf(text))).toBe(text)
  })
})

describe('output comparison', () => {
  const [one, two, other] = ['76ccc7c0d29eee70', '24b42a52ec4e82e7', '00000000000000aa']

  it('lets names, dates and contexts vary, and nothing else', () => {
    const likeness = new OutputMatcher()
    const expected = [`quorate-version: ${one}-1`, 'Date: Sat, 21 Nov 2026 23:35:15 GMT', 'quorate-siblings: 1']
    const actual = [`quorate-version: ${two}-1`, 'Date: Sun, 22 Nov 2026 03:05:00 GMT', 'quorate-siblings: 1']
    expect(likeness.difference(expected, actual)).toBeNull()
    expect(likeness.difference(expected, actual.with(2, 'quorate-siblings: 2'))).toContain('siblings: 2')
    expect(likeness.difference(expected, actual.with(0, `quorate-version: ${two}-2`))).toContain(`${two}-2`)
    expect(likeness.difference(expected, actual.slice(0, 2))).toContain('missing')
    expect(likeness.difference(expected, [...actual, 'more'])).toContain('not in the transcript')
  })

  it('maps identifiers one-to-one and substitutes them into later commands', () => {
    const likeness = new OutputMatcher()
    expect(likeness.difference([`v ${one}-1`, 'pid=27320'], [`v ${two}-1`, 'pid=11'])).toBeNull()
    expect(likeness.difference([`v ${one}-2`], [`v ${two}-2`])).toBeNull()
    expect(likeness.difference([`v ${one}-2`], [`v ${other}-2`])).not.toBeNull()
    expect(likeness.difference([`v ${other}-2`], [`v ${two}-2`])).not.toBeNull()
    expect(likeness.inThisRun(`kill -9 27320; get ?sibling=${one}-1`)).toBe(`kill -9 11; get ?sibling=${two}-1`)
  })

  it('distinguishes some fallbacks from none, but ignores their number', () => {
    const likeness = new OutputMatcher()
    expect(likeness.difference(['hinted=1, durable=2'], ['hinted=2, durable=2'])).toBeNull()
    expect(likeness.difference(['hinted=1, durable=2'], ['hinted=0, durable=2'])).not.toBeNull()
    expect(likeness.difference(['hinted=0, durable=2'], ['hinted=1, durable=2'])).not.toBeNull()
  })

  it('accepts siblings in any order', () => {
    const list = (...texts: string[]): string => JSON.stringify({ siblings: texts.map((text) => ({ text })) })
    expect(new OutputMatcher().difference([list('bread', 'milk')], [list('milk', 'bread')])).toBeNull()
    expect(new OutputMatcher().difference([list('bread', 'milk')], [list('milk', 'milk')])).not.toBeNull()
  })
})
