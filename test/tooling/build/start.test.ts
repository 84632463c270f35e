// The script behind `npm start`, in a project whose build and sources only print their names.

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { PROJECT } from '../../../scripts/check/process.ts'

const WRITE_STAMP = `
  const { digestOf, INPUTS, STAMP } = require('./scripts/build/inputs.js')
  fs.writeFileSync(STAMP, digestOf(INPUTS))`

function startAfter(change: string): string {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-start-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  cpSync(join(PROJECT, 'scripts/build'), join(cwd, 'scripts/build'), { recursive: true })
  for (const folder of ['src/core', 'dist']) mkdirSync(join(cwd, folder), { recursive: true })
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(cwd, 'src/core/a.ts'), '1\n')
  writeFileSync(join(cwd, 'src/main.ts'), "console.log('sources', process.argv[2])")
  writeFileSync(join(cwd, 'dist/main.js'), "console.log('build', process.argv[2])")
  execFileSync(process.execPath, ['--input-type=commonjs', '-e', WRITE_STAMP], { cwd })
  execFileSync('sh', ['-ec', change], { cwd })
  return execFileSync(process.execPath, ['scripts/build/start.js', 'dev'], { cwd, encoding: 'utf8' })
}

test("the build runs despite a new date, an editor's lock and a change outside the sources", () => {
  expect(startAfter('touch src/core/a.ts README.md; ln -s nowhere src/.lock')).toBe('build dev\n')
})

test.for([
  ['an edit that keeps the size and the date', 'echo 2 >new; touch -r src/core/a.ts new; mv new src/core/a.ts'],
  ['a renamed file', 'mv src/core/a.ts src/core/b.ts'],
  ['a deleted file', 'rm src/core/a.ts'],
  ['a new file behind a link', 'mkdir other; touch other/b.ts; ln -s ../other src/other'],
  ['a changed lock file', 'echo {} >package-lock.json'],
  ['an unfinished build', 'rm dist/inputs.sha256'],
] as const)('the sources run after %s', ([, change]) => {
  expect(startAfter(change)).toBe('sources dev\n')
})
