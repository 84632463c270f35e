// Bundles the `quorate` command with its libraries. Unbundled, most of a start goes into finding and loading more than
// a thousand modules. It is plain JavaScript for the same reason as `run.js`.
//
// The command shares no file with the entry points that applications import. A process runs either of them, since
// `quorate/testing` starts its nodes as child processes, so no object meets a second copy of its class.
/// <reference types="node" />

import { join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { licences } from './licences.js'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const SOURCES = join(ROOT, 'src')
const EXTERNAL = [
  // This loads WebAssembly from its own folder.
  'wasmoon-lua5.1',
  // Fastify requires these on demand, for features that a node does not use. The package leaves them out.
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
]

/**
 * Writes the command to `entry` in `folder`, and everything that it loads to `bundle` beside that.
 * @param {string} folder
 * @param {string} entry
 * @param {(source: string) => string} locationOf Takes a path below `src`, and returns the URL that this module sees as
 *   its own. A relative one starts at `folder`.
 */
export async function bundleServer(folder, entry, locationOf) {
  await build({
    input: join(SOURCES, 'main.ts'),
    cwd: ROOT,
    platform: 'node',
    external: EXTERNAL,
    plugins: [keepLocations(locationOf), prebuiltAddon(), requireHttp(), licences('bundle/licences.txt')],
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
}

/**
 * Lets each module find the files around it as if it had not been bundled.
 * @param {(source: string) => string} locationOf
 * @returns {import('rolldown').Plugin}
 */
function keepLocations(locationOf) {
  /** @type {(code: string, file: string) => import('rolldown').TransformResult} */
  const handler = (code, file) => {
    if (!file.startsWith(SOURCES)) return null
    const source = relative(SOURCES, file).replaceAll(sep, '/')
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
 * Lets msgpackr find its native addon without the package `msgpackr-extract`, whose install script makes pnpm refuse an
 * installation. Quorate depends on the packages with the prebuilt binaries instead, which have no script. Their loader
 * derives their names from the manifest in the folder that it is given.
 * @returns {import('rolldown').Plugin}
 */
function prebuiltAddon() {
  const name = 'msgpackr-extract'
  const id = '\0addon.js'
  const code = `module.exports = require('node-gyp-build-optional-packages')(import.meta.dirname + '/${name}')`
  return {
    name: 'prebuilt-addon',
    resolveId: { filter: { id: /^msgpackr-extract$/ }, handler: () => id },
    load: { filter: { id: /^\0addon/ }, handler: () => code },
    generateBundle() {
      this.emitFile({ type: 'asset', fileName: `bundle/${name}/package.json`, source: JSON.stringify({ name }) })
    },
  }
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
