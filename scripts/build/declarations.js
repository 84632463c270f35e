// Writes the types of the entry points, for ES modules and for CommonJS. `dist/types` gets only the declarations that an
// entry point refers to. It is plain JavaScript for the same reason as `run.js`.
/// <reference types="node" />

import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import manifest from '../../package.json' with { type: 'json' }

const RELATIVE_IMPORT = /["'](\.\.?\/[^"']+)\.[jt]s["']/g

const root = fileURLToPath(new URL('../../', import.meta.url))
const emitted = join(root, 'dist/all-types')
const compiler = join(root, 'node_modules/typescript/bin/tsc')
const project = join(root, 'scripts/build/tsconfig.json')
execFileSync(process.execPath, [compiler, '--project', project, '--outDir', emitted], { stdio: 'inherit' })

/** @type {Set<string>} Paths below `src`, without an extension. */
const modules = new Set()

for (const targets of Object.values(manifest.exports)) {
  if (typeof targets === 'string') continue
  const name = posix.relative('src', targets['quorate-source']).replace(/\.ts$/, '')
  modules.add(name)
  const target = posix.relative(posix.dirname(targets.types), `dist/types/${name}.js`)
  let text = `export * from '${target}'\n`
  if (/^export default |\bas default\b/m.test(read(name))) text += `export { default } from '${target}'\n`
  write(targets.types.replace(/\.d\.ts$/, ''), text)
}

// The loop also visits the modules that it adds.
for (const name of modules) {
  const text = read(name)
  for (const [, path = ''] of text.matchAll(RELATIVE_IMPORT)) modules.add(posix.join(posix.dirname(name), path))
  write(`dist/types/${name}`, text)
}
rmSync(emitted, { recursive: true })

/** @param {string} name */
function read(name) {
  return readFileSync(join(emitted, `${name}.d.ts`), 'utf8')
}

/**
 * @param {string} path Relative to the project, and without an extension.
 * @param {string} text
 */
function write(path, text) {
  const file = join(root, path)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(`${file}.d.ts`, text.replace(RELATIVE_IMPORT, "'$1.js'"))
  writeFileSync(`${file}.d.cts`, text.replace(RELATIVE_IMPORT, "'$1.cjs'"))
}
