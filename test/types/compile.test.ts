// Compiles the type tests of this folder as an application would, in one run of the compiler.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import manifest from '../../package.json' with { type: 'json' }

const ROOT = resolve(import.meta.dirname, '../..')

/** Returns the compiler's errors. */
function compile(files: readonly string[]): string {
  const project = mkdtempSync(join(tmpdir(), 'quorate-types-'))
  onTestFinished(() => rmSync(project, { recursive: true }))
  symlinkSync(join(ROOT, 'node_modules'), join(project, 'node_modules'), 'junction')
  const entryPoints = Object.entries(manifest.exports).flatMap(([path, targets]) =>
    typeof targets === 'string' ? [] : [[`quorate${path.slice(1)}`, [join(ROOT, targets['quorate-source'])]] as const],
  )
  const compilerOptions = { paths: Object.fromEntries(entryPoints), declaration: false }
  const config = { extends: join(ROOT, 'tsconfig.json'), compilerOptions, files, include: [] }
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config))
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc')
  const { status, stdout, stderr } = spawnSync(process.execPath, [compiler], { cwd: project, encoding: 'utf8' })
  return status === 0 ? '' : `status ${status}\n${stdout}${stderr}`
}

test('a handle compiles with the calls and options of its mode, and with no others', () => {
  expect(compile([join(import.meta.dirname, 'handles.ts')])).toBe('')
})
