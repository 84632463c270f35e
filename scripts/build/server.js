// Bundles the sources of the `quorate` command, which saves a start the loading of hundreds of modules. Its libraries stay
// outside, where a package manager can audit and update them. It is plain JavaScript for the same reason as `run.js`.
//
// The command shares no file with the entry points that applications import. A process runs either of them, since
// `quorate/testing` starts its nodes as child processes, so no object meets a second copy of its class.
/// <reference types="node" />

import { join, relative, sep } from 'node:path'
import { build } from 'rolldown'
import manifest from '../../package.json' with { type: 'json' }
import { filesOf } from './copied-libraries.js'
import { ROOT } from './inputs.js'

/**
 * Writes the command to `entry` in `folder`, and its other modules to `bundle` beside that.
 * @param {string} folder
 * @param {string} entry
 * @param {(source: string) => string} locationOf Takes a path below `src`, and returns the URL that this module sees as
 *   its own. A relative one starts at `folder`.
 * @param {string[]} external The packages that are loaded from `node_modules`.
 * @param {string} root The checkout whose sources are bundled.
 * @returns {Promise<string[]>} The files that the bundle is made of.
 */
export async function bundleServer(
  folder,
  entry,
  locationOf,
  external = Object.keys(manifest.dependencies),
  root = ROOT,
) {
  const sources = join(root, 'src')
  const result = await build({
    input: join(sources, 'main.ts'),
    cwd: root,
    platform: 'node',
    external: external.map((name) => new RegExp(`^${name}(/|$)`)),
    plugins: [keepLocations(sources, locationOf), requireHttp()],
    onLog: (_level, log) => {
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
    },
    output: {
      dir: folder,
      entryFileNames: entry,
      chunkFileNames: 'bundle/[name]-[hash].js',
      sourcemap: true,
      sourcemapExcludeSources: true,
      keepNames: true,
      comments: false,
      // V8 stores a source with one character beyond Latin-1 in two bytes per character.
      charset: 'ascii',
    },
  })
  return filesOf(result)
}

/**
 * Lets each module find the files around it as if it had not been bundled.
 * @param {string} sources
 * @param {(source: string) => string} locationOf
 * @returns {import('rolldown').Plugin}
 */
function keepLocations(sources, locationOf) {
  /** @type {(code: string, file: string) => import('rolldown').TransformResult} */
  const handler = (code, file) => {
    if (!file.startsWith(sources)) return null
    const source = relative(sources, file).replaceAll(sep, '/')
    const folder = `new URL('${source === 'main.ts' ? '.' : '..'}', import.meta.url)`
    const url = `new URL(${JSON.stringify(locationOf(source))}, ${folder})`
    const filename = `process.getBuiltinModule('node:url').fileURLToPath(${url})`
    const dirname = `process.getBuiltinModule('node:path').dirname(${filename})`
    /** @type {Record<string, string>} */
    const values = { url: `${url}.href`, filename, dirname }
    // No line moves, so the source map stays valid.
    return { code: code.replace(/import\.meta\.(\w+)/g, (all, name) => values[String(name)] ?? all), map: null }
  }
  return { name: 'keep-locations', transform: { filter: { code: /import\.meta/ }, handler } }
}

/**
 * Turns each import of `node:http` into a `require`. An import evaluates all exports, and those for WebSockets load
 * Node's own copy of undici, which takes a tenth of a start.
 * @returns {import('rolldown').Plugin}
 */
function requireHttp() {
  const id = '\0http.cjs'
  return {
    name: 'require-http',
    resolveId: {
      filter: { id: /^node:http$/ },
      handler: (_source, _importer, { kind }) => (kind === 'import-statement' ? id : null),
    },
    load: { filter: { id: /^\0http/ }, handler: () => "module.exports = require('node:http')" },
  }
}
