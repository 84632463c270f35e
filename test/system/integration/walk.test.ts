// Runs the examples in the manual against real processes, so that their recorded output stays true.

import { exec, execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { MAIN, WITHOUT_SETTINGS } from '../../../scripts/harness/node-process.ts'
import { until } from '../../../scripts/harness/waiting.ts'
import { OutputMatcher } from '../../../scripts/walk/output-matcher.ts'
import { type Step, stepsOf } from '../../../scripts/walk/transcript.ts'
import { play } from '../../../scripts/walk/walk.ts'
import { IS_RELEASE } from '../../suites.ts'

const ROOT = resolve(import.meta.dirname, '../../..')

function page(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

const block = (language: string, ...lines: string[]): string => ['```' + language, ...lines, '```\n\n'].join('\n')

const README = page('README.md')
const TUTORIAL = page('docs/guides/tutorial.md')
const README_AND_TUTORIAL = README + TUTORIAL
const hasZsh = spawnSync('zsh', ['--version']).status === 0

/** Turns a recipe into a page: its comments are the prose, and the lines that begin with `#>` are the output. */
function pageOfRecipe(script: string): string {
  const parts = script.match(/(?:^#>.*\n)+|(?:^#(?!>).*\n)+|(?:^[^#\n].*\n+)+/gm) ?? []
  return parts
    .map((part) => {
      if (part.startsWith('#>')) return block('text', part.replaceAll(/^#> ?/gm, '').trimEnd())
      return part.startsWith('#') ? `${part.replaceAll(/^# ?/gm, '')}\n` : block('bash', part.trimEnd())
    })
    .join('')
}

const RECIPES = readdirSync(join(ROOT, 'examples/recipes'))
  .map((file) => pageOfRecipe(page(`examples/recipes/${file}`)))
  .join('')

const THE_END = block('bash', ': the end')
const atTheEnd =
  (work: (url: string) => Promise<void>) =>
  async ({ command }: Step, url: string) =>
    command === ': the end' ? work(url) : undefined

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
    )
    expect(npm.exitCode, `${name}: ${output}`).toBe(isServing() ? null : 0)
    const commands = output.match(/(?<=^ +)curl (?!.*LINK_IN_THE_RESPONSE).*$/gm) ?? []
    expect(commands.length > 0, `${name}: ${output}`).toBe(isServing())
    for (const command of commands) await promisify(exec)(`${command} --fail`, { cwd })
  } finally {
    // Like Ctrl-C, this signals the whole process group.
    if (npm.exitCode === null && npm.pid !== undefined) process.kill(-npm.pid, 'SIGINT')
    await closed
    rmSync(cwd, { recursive: true })
  }
}

async function runFirstProgram(url: string): Promise<string> {
  const program = /^```js\n([^]*?)^```/m.exec(page('docs/guides/installing.md'))?.[1] ?? ''
  const flags = ['--conditions=quorate-source', '--input-type=module']
  const args = [...flags, '--eval', program.replace('http://127.0.0.1:7480', url)]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: ROOT, env: WITHOUT_SETTINGS })
  return stdout
}

describe('the examples in the manual', () => {
  it('work in the README, beside the first program of the installation guide', { timeout: 600_000 }, async () => {
    let printed = ''
    await play(README + THE_END, { before: atTheEnd(async (url) => void (printed = await runFirstProgram(url))) })
    expect(printed).toContain('dark')
  })

  it('start three nodes by hand, as the help of start does', async () => {
    const section = /^## Three nodes by hand[^]*?^## /m.exec(page('docs/operations/production.md'))?.[0] ?? ''
    const help = spawnSync(process.execPath, [MAIN, 'start', '--help'], { encoding: 'utf8' }).stdout
    const flagsIn = (text: string) =>
      text
        .replaceAll('\\\n', '')
        .match(/(?<=start )--name.*/g)
        ?.map((line) => line.match(/--\S+ \S+/g)?.sort())
    expect(flagsIn(section)).toHaveLength(3)
    expect(flagsIn(help)).toEqual(flagsIn(section))
    expect(help.indexOf('--expect')).toBeLessThan(help.indexOf('--allowed-hosts'))
    // One terminal runs all three.
    expect(await play(section.replaceAll(/\n(?=npm run.*--name [bc])/g, ' &\n'))).toBe(2)
  })

  it('work in the tutorial', { timeout: 600_000 }, async () => {
    expect(await play(TUTORIAL)).toBeGreaterThan(25)
  })

  if (IS_RELEASE)
    it('work in the README after a bench, beside the example applications', { timeout: 900_000 }, async () => {
      const examples = readdirSync(join(ROOT, 'examples')).flatMap((file) => /^.+(?=\.ts$)/.exec(file) ?? [])
      expect(examples).toContain('cart')
      const bench = block('bash', 'npm run -s quorate -- bench --duration 1 --quiet > /dev/null')
      await play([{ markdown: README + bench }, { markdown: README + THE_END, isClusterUsed: true }], {
        before: atTheEnd(async (url) => {
          for (const example of examples) await runExample(example, url)
        }),
      })
    })

  if (IS_RELEASE)
    it('work in a tutorial that starts over', { timeout: 900_000 }, async () => {
      // The reader stops while repairs are paused and a replica lacks a key.
      const [firstHalf, rest] = TUTORIAL.split('The three clocks are equal')
      expect(rest).toBeDefined()
      await play([{ markdown: firstHalf! }, { markdown: TUTORIAL }])
    })

  if (IS_RELEASE)
    it.skipIf(!hasZsh)('work in zsh too, also after nodes were killed', { timeout: 600_000 }, async () => {
      const kill = block('bash', 'kill -9 $(cat .quorate/node-{3,4}.pid)')
      const again = README.replace('npm ci && npm start', '')
      const passes = [{ markdown: README + kill }, { markdown: again, isClusterUsed: true }, { markdown: TUTORIAL }]
      expect(await play(passes, { shell: 'zsh' })).toBeGreaterThan(20)
    })

  if (IS_RELEASE)
    it.for([
      ['the capacity guide', page('docs/operations/capacity.md'), 1],
      ['the recipes', RECIPES, 25],
      ['the example of leases', page('examples/leases.md'), 10],
    ] as const)('print what is shown in %s', async ([, markdown, stepsMin]) => {
      expect(await play(markdown)).toBeGreaterThanOrEqual(stepsMin)
    })
})

describe('the front pages', () => {
  // An interactive zsh has no comments, and both shells expand "!" from their history.
  it('have no command that a terminal reads differently from a script', () => {
    expect(stepsOf(README_AND_TUTORIAL).filter(({ command }) => /[#!\t]/.test(command))).toEqual([])
  })

  it('have no loop, at most three helpers of one line, and one kill, and delete no directory', () => {
    const commands = stepsOf(TUTORIAL)
      .map(({ command }) => command)
      .join('\n')
    expect(commands).not.toMatch(/\b(?:until|while|wait|sleep|rm|mv)\b/)
    expect(commands.match(/^\w+\(\) .*/gm)).toEqual(Array(3).fill(expect.stringMatching(/; }$/)))
    expect(commands.match(/kill/g)).toHaveLength(1)
  })

  it('name only sources that exist', () => {
    const paths = README_AND_TUTORIAL.match(/\b(?:src|scripts)\/[\w./-]+/g) ?? []
    expect(paths.length).toBeGreaterThan(6)
    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([])
  })
})

describe('a transcript', () => {
  it('has a step for each command of a console block', () => {
    expect(stepsOf(block('console', '$ one \\', '  more', 'a', '', 'b', '', '$ two') + block('sh', 'no'))).toEqual([
      { command: 'one \\\n  more', expected: ['a', '', 'b'], line: 2 },
      { command: 'two', expected: [], line: 8 },
    ])
  })

  it('has a step for each bash block, whose output follows it directly', () => {
    const text = [
      block('bash', 'one', 'two'),
      block('text', 'a'),
      block('bash', 'three'),
      'Prose\n',
      block('text', 'b'),
    ]
    expect(stepsOf(text.join(''))).toEqual([
      { command: 'one\ntwo', expected: ['a'], line: 2 },
      { command: 'three', expected: [], line: 11 },
    ])
  })

  it('repeats a block only if the page says so', async () => {
    const counting = block('bash', 'echo $((++count))') + block('text', '3')
    expect(await play(`Repeat this:\n\n${counting}`)).toBe(1)
    await expect(play(counting)).rejects.toThrow('this run printed\n  1')
  })

  it('is played in one shell, and fails on an error that the page does not show', async () => {
    expect(await play(block('console', '$ a=1', '$ echo $a', '1'))).toBe(2)
    await expect(play(block('bash', 'echo oops >&2'))).rejects.toThrow('not in the page:\n  oops')
    await expect(play(block('bash', 'exit'))).rejects.toThrow('the shell exited')
  })
})

describe('output comparison', () => {
  const [one, two, other] = ['76ccc7c0d29eee70', '24b42a52ec4e82e7', '00000000000000aa']

  it('lets ids vary, and nothing else', () => {
    const matcher = new OutputMatcher()
    const expected = [`${one}-1`, 'hinted=1']
    const actual = [`${two}-1`, 'hinted=1']
    expect(matcher.difference(expected, actual)).toBeNull()
    expect(matcher.difference(expected, actual.with(1, 'hinted=2'))).toContain('hinted=2')
    expect(matcher.difference(expected, actual.with(0, `${two}-2`))).toContain(`${two}-2`)
    expect(matcher.difference(expected, actual.slice(0, 1))).toContain('missing')
    expect(matcher.difference(expected, [...actual, 'more'])).toContain('not in the page')
  })

  it('maps ids one-to-one', () => {
    const matcher = new OutputMatcher()
    expect(matcher.difference([one, one], [two, two])).toBeNull()
    expect(matcher.difference([one], [other])).not.toBeNull()
    expect(matcher.difference([other], [two])).not.toBeNull()
  })

  it('skips lines at an ellipsis, but keeps their order', () => {
    const expected = ['…', 'b', '…', 'd', '…']
    expect(new OutputMatcher().difference(expected, ['a', 'b', 'c', 'd', 'e'])).toBeNull()
    expect(new OutputMatcher().difference(expected, ['d', 'b'])).toContain('missing')
  })
})
