// Where Quorate cannot run, it says why. A preload gives a process the platform or the version of another user's Node.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import manifest from '../../../package.json' with { type: 'json' }
import { PROJECT } from '../../../scripts/check/process.ts'

const BEFORE_START = 'scripts/build/before-start.js'
const ON_WINDOWS = "Object.defineProperty(process, 'platform', { value: 'win32' })"
const WINDOWS = "Quorate's server does not support Windows; run it in WSL or in Docker.\n"

function run(preload: string, args: string[], cwd = PROJECT) {
  const flags = [`--import=data:text/javascript,${encodeURIComponent(preload)}`]
  return spawnSync(process.execPath, [...flags, ...args], { cwd, env: {}, encoding: 'utf8' })
}

test('npm start goes ahead in an installed clone, and otherwise names npm ci', () => {
  expect(run('', [BEFORE_START])).toMatchObject({ status: 0, stderr: '' })
  using clone = mkdtempDisposableSync(join(tmpdir(), 'quorate-clone-'))
  for (const file of [BEFORE_START, 'package.json']) cpSync(join(PROJECT, file), join(clone.path, file))
  const { status, stderr } = run('', [BEFORE_START], clone.path)
  expect(status).toBe(1)
  expect(stderr).toContain('run "npm ci" first')
})

test('on Windows, npm start fails with a sentence that names WSL and Docker', () => {
  expect(run(ON_WINDOWS, [BEFORE_START])).toMatchObject({ status: 1, stderr: WINDOWS })
})

test.for([
  ['start', WINDOWS],
  ['dev', WINDOWS],
  ['get', ''],
] as const)('on Windows, only the commands that run nodes print that sentence: %s', ([command, stderr]) => {
  expect(run(ON_WINDOWS, ['src/main.ts', command, '--help'])).toMatchObject({ status: 0, stderr })
})

test('the command refuses a Node that is older than package.json allows', () => {
  const major = Number(/\d+/.exec(manifest.engines.node))
  const on = (version: string) =>
    run(`Object.defineProperty(process.versions, 'node', { value: '${version}' })`, ['src/main.ts', 'version'])
  expect(on(`${major}.0.0`).status).toBe(0)
  const { status, stderr } = on(`${major - 1}.9.0`)
  expect(status).toBe(1)
  expect(stderr).toContain(`needs Node ${major} or newer`)
})
