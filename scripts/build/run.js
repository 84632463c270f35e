// Compiles `src` into `dist`, adds the CommonJS entry points, and bundles the command and the console. npm runs it as
// `prepare`: after `npm ci`, before `npm pack`, and during an install from a git URL.
// It is plain JavaScript because it must also run on the Node that runs npm, which may be too old for TypeScript.
// Arguments go to the compiler.
/// <reference types="node" />

import { spawnSync } from 'node:child_process'
import { existsSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../', import.meta.url))
const compiler = `${root}node_modules/typescript/bin/tsc`
const isGlobal = process.env['npm_config_global'] === 'true'

if (existsSync(compiler)) {
  // Otherwise the output of a deleted source would stay in the package.
  rmSync(`${root}dist`, { recursive: true, force: true })
  const args = [compiler, '-p', `${root}scripts/build/tsconfig.json`, ...process.argv.slice(2)]
  const step = (/** @type {string} */ name) => run([`${root}scripts/build/${name}.js`])
  process.exitCode = run(args) || step('commonjs') || step('server') || step('pages')
} else {
  // During a global install from a git URL, npm does not give the clone its development dependencies.
  const advice = isGlobal
    ? 'to install globally, run "npm pack <git URL>", then "npm install -g" with the file that it writes'
    : 'run "npm ci --include=dev" first'
  process.stderr.write(`dist was not built because TypeScript is not installed; ${advice}\n`)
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
  return !isGlobal && `${process.env['INIT_CWD']}/`.startsWith(folder)
}
