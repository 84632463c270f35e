// The commands of every page, and those in the product's messages, can be pasted into an interactive zsh.

import { spawnSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { shellWord } from '../../../src/support/shell-word.ts'
import { zshHazards } from './zsh.ts'

const PROGRAM = String.raw`(?:[A-Z_]+=\S+ )*(?:quorate|curl|redis-cli|redis-server|npm|npx|jq|docker|kubectl|helm|openssl|git|kill) `
/** The optional arguments in a synopsis, such as `[key]` or `[--wait]`. */
const OPTIONAL = / \[[-<a-zA-Z][^\]]*\]+/g
const HAS_ZSH = spawnSync('zsh', ['--version']).status === 0

const read = (file: string): string => readFileSync(join(PROJECT_ROOT, file), 'utf8')
const files = (...patterns: string[]): string[] => globSync(patterns, { cwd: PROJECT_ROOT })
const pages = files('*.md', '{docs,examples,scripts,src,test}/**/*.md').filter((page) => page !== 'CHANGELOG.md')

function blocksOf(markdown: string): string[] {
  return [...markdown.matchAll(/^ *```(sh|bash|console)\n([^]*?)^ *```$/gm)].map(([, language, text = '']) =>
    language === 'console' ? (text.match(/(?<=^\$ )(?:.*\\\n)*.*/gm) ?? []).join('\n') : text,
  )
}

function spansOf(markdown: string): string[] {
  const spans = markdown.replace(/^ *```[^]*?^ *```$/gm, '').match(/`[^`]+`/g) ?? []
  return spans.map((span) => span.slice(1, -1)).filter((span) => new RegExp(`^${PROGRAM}`).test(span))
}

/** A message puts a command in double quotes, after a colon, or on an indented line of its own. */
function hintsOf(source: string): string[] {
  const code = source
    .replace(/^\s*(?:\/\/|\/?\*).*/gm, '')
    .replace(/\$\{(?:curl|redis|COMMAND)\}/g, 'curl')
    .replace(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, 'X')
  const hint = new RegExp(`(?<=")${PROGRAM}[^"\`\\n]*|(?<=: |  )${PROGRAM}[^\`\\n]*`, 'g')
  return code.match(hint) ?? []
}

const hazardsIn = (file: string, commands: string[]): string[] =>
  commands.flatMap(zshHazards).map((hazard) => `${file}: ${hazard}`)
const withoutOptional = (command: string): string => command.replace(OPTIONAL, '')

const pasted = (script: string): string => {
  const options = { input: `${script}\n`, encoding: 'utf8', env: { PATH: process.env['PATH'], PS1: '' } } as const
  return spawnSync('zsh', ['-f', '-i', '+Z', '+o', 'promptsp', '+o', 'promptcr'], options).stdout
}

const HAZARDS = [
  'echo a # b',
  'echo http://a/b?c=1',
  'echo --scope read:*',
  'echo [::1]:7481',
  'echo "$(echo a?)"',
  'echo "a!b"',
  'h=a.b; echo $h:end',
  'k="a b"; printf %s, $k',
]
const HARMLESS = ['echo \'a # b?!c\' "[*]" a#b', '[ $? -ne 9 ] && echo "$(echo "a?")"', 'cat <<EOF\n# a?\nEOF']

test('finds comments, patterns, history expansion, modifiers and unsplit variables', () => {
  expect(HAZARDS.filter((script) => zshHazards(script).length === 0)).toEqual([])
  expect(HARMLESS.flatMap(zshHazards)).toEqual([])
  expect(hintsOf('print(`  ${curl} -s ${url(0)}/a   # b\\n`)').flatMap(zshHazards)).toHaveLength(1)
})

test.skipIf(!HAS_ZSH)('zsh differs from bash in just those samples', () => {
  const differs = (script: string): boolean =>
    pasted(script) !== spawnSync('bash', ['-c', script], { encoding: 'utf8' }).stdout
  expect([...HAZARDS, ...HARMLESS].filter(differs)).toEqual(HAZARDS)
})

test('the commands of all pages mean the same in zsh', () => {
  const hazards = pages.flatMap((page) =>
    hazardsIn(page, [...blocksOf(read(page)), ...spansOf(read(page)).map(withoutOptional)]),
  )
  expect(hazards).toEqual([])
})

test.skipIf(!HAS_ZSH)('zsh can parse the code blocks of all pages', () => {
  const blocks = pages.flatMap((page) => blocksOf(read(page)))
  expect(blocks.length).toBeGreaterThan(100)
  const { status, stderr } = spawnSync('zsh', ['-f', '-n'], { input: blocks.join('\n'), encoding: 'utf8' })
  expect([status, stderr]).toEqual([0, ''])
})

test('the commands in messages and help texts mean the same in zsh', () => {
  const sources = files('{bin,examples,src,scripts/build}/**/*.{js,ts,tsx}')
  const hints = sources.map((file) => [file, hintsOf(read(file)).map(withoutOptional)] as const)
  expect(hints.flatMap(([, commands]) => commands).length).toBeGreaterThan(100)
  expect(hints.flatMap(([file, commands]) => hazardsIn(file, commands))).toEqual([])
})

test.skipIf(!HAS_ZSH)('a word that a message quotes arrives as it is', () => {
  const words = ['a.b', '', '=ls', '~', '[::1]:7481', "it's $HOME!x `a` \\", '# a?', "a\t'\\\u001B\u202E"]
  const command = `printf '<%s>' ${words.map(shellWord).join(' ')}`
  expect(command).toMatch(/^[ -~]+$/)
  expect(pasted(command)).toBe(words.map((word) => `<${word}>`).join(''))
})
