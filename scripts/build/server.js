// Bundles the `quorate` command with its libraries. Unbundled, most of a start goes into finding and loading more than
// a thousand modules. It is plain JavaScript for the same reason as `run.js`.
//
// In the package, the bundle replaces `dist/main.js` and adds `dist/bundle`. The other files in `dist` stay, for the
// entry points that applications import. A process runs either the bundle or those files, since `quorate/testing` starts
// its nodes as child processes, and `simulate` passes only streams to its files, so no object meets a second copy of
// its class.
/// <reference types="node" />

import { readdirSync, readFileSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const SOURCES = join(ROOT, 'src')
const EXTERNAL = [
  // These load native code or WebAssembly from their own folders.
  'msgpackr-extract',
  'wasmoon-lua5.1',
  // Fastify requires these on demand, for features that a node does not use. Bundled, they would still be parsed.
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
    platform: 'node',
    external: EXTERNAL,
    plugins: [keepLocations(locationOf), leaveOutSimulator(locationOf), requireHttp(), licences()],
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
 * Lets `simulate` load the simulator unbundled. In the bundle it would share the engine with `start`, and so split the
 * server's code into two files that call each other through imports.
 * @param {(source: string) => string} locationOf
 * @returns {import('rolldown').Plugin}
 */
function leaveOutSimulator(locationOf) {
  const location = locationOf('tools/cli/merge-simulation.ts')
  const id = URL.canParse(location) ? location : `../${location}`
  return {
    name: 'leave-out-simulator',
    resolveId: { filter: { id: /\/merge-simulation\.ts$/ }, handler: () => ({ id, external: true }) },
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

/**
 * Adds the notices that the licences of the bundled libraries require.
 * @returns {import('rolldown').Plugin}
 */
function licences() {
  return {
    name: 'licences',
    generateBundle(_options, files) {
      const modules = Object.values(files).flatMap((file) => (file.type === 'chunk' ? file.moduleIds : []))
      const folders = modules.flatMap((file) => /^.*node_modules[/\\](?:@[^/\\]+[/\\])?[^/\\]+/.exec(file) ?? [])
      const source = [...new Set(folders)].sort().map(noticeOf).join('\n\n')
      this.emitFile({ type: 'asset', fileName: 'bundle/licences.txt', source })
    },
  }
}

/** @param {string} folder */
function noticeOf(folder) {
  const read = (/** @type {string} */ name) => readFileSync(join(folder, name), 'utf8')
  const { name, version, license } = /** @type {Record<string, string>} */ (JSON.parse(read('package.json')))
  const texts = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file))
  return [`${name} ${version} (${license})`, ...texts.map(read)].join('\n\n')
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  await bundleServer(join(ROOT, 'dist'), 'main.js', (source) => source.replace(/\.ts$/, '.js'))
