// Compiles `src` into `dist`, adds the CommonJS entry points, and bundles the command and the console. npm runs it as
// `prepack` before `npm pack`, and as `postprepare` after an install in a clone, which an install from a git URL includes.
// The manifest has no `prepare`, because npm takes that for an install script, and warns everyone who installs the package.
// It is plain JavaScript because it must also run on the Node that runs npm, which may be too old for TypeScript.
// Arguments go to the compiler.
/// <reference types="node" />

import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../', import.meta.url))
const compiler = `${root}node_modules/typescript/bin/tsc`

if (existsSync(compiler)) {
  // Otherwise the output of a deleted source would stay in the package.
  rmSync(`${root}dist`, { recursive: true, force: true })
  const args = [compiler, '-p', `${root}scripts/build/tsconfig.json`, ...process.argv.slice(2)]
  const step = (/** @type {string} */ name) => run([`${root}scripts/build/${name}.js`])
  process.exitCode = run(args) || step('commonjs') || step('entry-aliases') || step('server') || step('pages')
} else {
  process.stderr.write('dist was not built because TypeScript is not installed; run "npm ci --include=dev" first\n')
  // `npm ci --omit=dev` in a clone must succeed, since the sources run without a build. A package without `dist` must not be made.
  const isInstallInClone = ['ci', 'install'].includes(process.env['npm_command'] ?? '') && isStartedIn(root)
  process.exitCode = isInstallInClone ? 0 : 1
}

/** @param {readonly string[]} args */
function run(args) {
  return spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1
}

/** @param {string} folder */
function isStartedIn(folder) {
  return `${process.env['INIT_CWD']}/`.startsWith(folder)
}
