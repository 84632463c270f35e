// Gives each entry point a second path in `dist`, which does not depend on where its source is. Applications may import
// an entry point by that path, as in `quorate/dist/client/index.js`. Each alias only re-exports the entry point, so both
// paths load the same module. It is plain JavaScript for the same reason as `run.js`.
/// <reference types="node" />

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import manifest from '../../package.json' with { type: 'json' }

const root = fileURLToPath(new URL('../../', import.meta.url))

/** The path of each alias, without an extension, and its entry point. */
const ALIASES = {
  './dist/client/index': manifest.exports['./client'],
  './dist/adapters/session': manifest.exports['./session'],
  './dist/adapters/keyv': manifest.exports['./keyv'],
  './dist/adapters/unstorage': manifest.exports['./unstorage'],
  './dist/testing/index': manifest.exports['./testing'],
}

for (const [alias, entryPoint] of Object.entries(ALIASES)) {
  const esModule = posix.relative(posix.dirname(alias), entryPoint.default)
  const commonJs = posix.relative(posix.dirname(alias), entryPoint.require.default)
  const hasDefault = /^export default |\bas default\b/m.test(readFileSync(join(root, entryPoint.types), 'utf8'))
  const path = join(root, alias)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(`${path}.js`, reexport(esModule, hasDefault))
  writeFileSync(`${path}.d.ts`, reexport(esModule, hasDefault))
  writeFileSync(`${path}.cjs`, `module.exports = require('${commonJs}')\n`)
  writeFileSync(`${path}.d.cts`, reexport(commonJs, hasDefault))
}

/**
 * @param {string} target
 * @param {boolean} hasDefault `export *` leaves out the default export.
 */
function reexport(target, hasDefault) {
  const named = `export * from '${target}'\n`
  return hasDefault ? `${named}export { default } from '${target}'\n` : named
}
