// What the lock file must hold, so that a clone installs from any registry, and its tarball installs on any system.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import lock from '../../../package-lock.json' with { type: 'json' }
import { PROJECT } from '../../../scripts/check/process.ts'

const SCRIPT = 'scripts/build/addon-versions.js'
const checkAddon = (cwd: string) => spawnSync(process.execPath, [SCRIPT], { cwd, encoding: 'utf8' })

test('the lock file names no registry', () => {
  expect(Object.entries(lock.packages).filter(([, locked]) => 'resolved' in locked)).toEqual([])
})

test('an alias only adds a major version to the name of its package', () => {
  for (const [path, locked] of Object.entries(lock.packages))
    if (path !== '' && 'name' in locked) expect(path).toBe(`node_modules/${locked.name}${locked.version.split('.')[0]}`)
})

test("the optional dependencies are the binaries of msgpackr's addon", () => {
  expect(checkAddon(PROJECT)).toMatchObject({ status: 0, stderr: '' })
})

test('after an update of the addon alone, packing stops with the command that updates its binaries', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-addon-'))
  for (const file of [SCRIPT, 'package.json']) cpSync(join(PROJECT, file), join(folder.path, file))
  const binary = '@msgpackr-extract/msgpackr-extract-linux-x64'
  const packages = { 'node_modules/msgpackr-extract': { optionalDependencies: { [binary]: '99.0.0' } } }
  writeFileSync(join(folder.path, 'package-lock.json'), JSON.stringify({ packages }))
  const { status, stderr } = checkAddon(folder.path)
  expect(status).toBe(1)
  expect(stderr).toContain(`npm install --save-optional --save-exact ${binary}@99.0.0\n`)
})
