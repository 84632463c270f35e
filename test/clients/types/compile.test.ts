// Compiles the type tests of this folder and the TypeScript examples of the manual, as an application would.

import { spawnSync } from 'node:child_process'
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }

const ROOT = resolve(import.meta.dirname, '../../..')
const EXAMPLE = /^ *```(?:ts|typescript)\n(.*?)^ *```$/gms
const IMPORT = /^ *import\b[^']*'[^']+'.*$/gm

const pages = globSync(['README.md', 'docs/**/*.md'], { cwd: ROOT })
  .map((path) => ({ path, markdown: readFileSync(join(ROOT, path), 'utf8') }))
  .map((page) => ({ ...page, examples: [...page.markdown.matchAll(EXAMPLE)].map(([, code = '']) => code) }))
  .filter(({ examples }) => examples.length > 0)

/** Compiles files of this folder and `sources`, which are texts by their names. Returns the compiler's errors. */
function compile(files: readonly string[], sources: Readonly<Record<string, string>> = {}): string {
  const project = mkdtempSync(join(tmpdir(), 'quorate-types-'))
  onTestFinished(() => rmSync(project, { recursive: true }))
  symlinkSync(join(ROOT, 'node_modules'), join(project, 'node_modules'), 'junction')
  for (const [name, text] of Object.entries(sources)) writeFileSync(join(project, name), text)
  const entryPoints = Object.entries(manifest.exports).flatMap(([path, targets]) =>
    typeof targets === 'string' ? [] : [[`quorate${path.slice(1)}`, [join(ROOT, targets['quorate-source'])]] as const],
  )
  const paths = Object.fromEntries(entryPoints)
  const config = {
    extends: join(ROOT, 'tsconfig.json'),
    compilerOptions: { paths, declaration: false, noUnusedLocals: false },
    files: [...files.map((file) => join(import.meta.dirname, file)), ...Object.keys(sources)],
    include: [],
  }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc')
  const { status, stdout, stderr } = spawnSync(process.execPath, [compiler], { cwd: project, encoding: 'utf8' })
  return status === 0 ? '' : `status ${status}\n${stdout}${stderr}`
}

/**
 * Makes one module of a page's examples. Each is a block inside the one before, so it can use or redeclare that one's names.
 * Every statement but the imports stays on its line, so an error has the line number of the page.
 */
function moduleOf(markdown: string): string {
  const lines = markdown.split('\n').fill('')
  const imports = new Set<string>()
  let depth = 0
  for (const { 1: code = '', index } of markdown.matchAll(EXAMPLE)) {
    for (const statement of code.match(IMPORT) ?? []) imports.add(statement)
    const block = `;{\n${code.replace(IMPORT, (statement) => statement.replace(/.+/g, ''))}`.split('\n')
    lines.splice(markdown.slice(0, index).split('\n').length - 1, block.length, ...block)
    depth++
  }
  return [...lines, '}'.repeat(depth), ...imports].join('\n')
}

test('a handle compiles with the calls, options and values of its mode and schema, and with no others', () => {
  expect(compile(['handles.ts', 'schemas.ts'])).toBe('')
})

test('every TypeScript example of the manual compiles under strict', () => {
  expect(pages.length).toBeGreaterThanOrEqual(7)
  const sources = pages.map(({ path, markdown }) => [`${path.replace(/[\\/]/g, '-')}.mts`, moduleOf(markdown)] as const)
  // A wrong example shows that the compiler sees the examples, and that their handles have types.
  const wrong = moduleOf("# Page\n\n```ts\nconst prefs = await db.lww('prefs')\n```\n```ts\nprefs.lock('k')\n```\n")
  const errors = compile(['given.d.ts'], { ...Object.fromEntries(sources), 'wrong.mts': wrong })
  expect(errors.match(/.*error.*/g)).toEqual([expect.stringMatching(/^wrong\.mts\(7,7\).*'lock' does not exist/)])
})

test('no example gets past the compiler with a cast', () => {
  const withoutText = (code: string): string => code.replace(IMPORT, '').replace(/'.*?'|\/\/(?! *@ts-).*/g, '')
  const casts = pages.flatMap(({ path, examples }) =>
    examples
      .flatMap((code) => withoutText(code).split('\n'))
      .filter((line) => /\bas (?!const\b)|\bany\b(?!\()|[\w)\]]!(?!=)|@ts-/.test(line))
      .map((line) => `${path}: ${line}`),
  )
  expect(casts).toEqual([])
})
