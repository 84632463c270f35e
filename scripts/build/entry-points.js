// Bundles the entry points that applications import. Each has a CommonJS form too, for Jest and for TypeScript's
// `node16`, neither of which can require an ES module. It is plain JavaScript for the same reason as `run.js`.
/// <reference types="node" />

import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import manifest from '../../package.json' with { type: 'json' }
import { licences } from './licences.js'

const root = fileURLToPath(new URL('../../', import.meta.url))

/** @type {Record<string, string>} The source of each entry point, by its path in `dist` without an extension. */
const input = {}
for (const targets of Object.values(manifest.exports)) {
  if (typeof targets === 'string') continue
  const name = posix.relative('dist', targets.default).replace(/\.js$/, '')
  input[name] = join(root, targets['quorate-source'])
}

await bundle('esm', 'js')
await bundle('cjs', 'cjs')

/**
 * @param {'esm' | 'cjs'} format
 * @param {string} extension
 */
async function bundle(format, extension) {
  await build({
    input,
    platform: 'node',
    external: Object.keys(manifest.dependencies),
    plugins: [portableMessagePack(), licences('shared/licences.txt')],
    transform: { target: 'node20' },
    onLog: (_level, log) => {
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
    },
    output: {
      dir: join(root, 'dist'),
      format,
      entryFileNames: `[name].${extension}`,
      chunkFileNames: `shared/[name].${extension}`,
      keepNames: true,
      comments: { jsdoc: false },
      // `require` returns the same shape as it does for the ES module.
      exports: 'named',
      esModule: true,
      strict: format === 'cjs',
    },
  })
}

/**
 * Takes the form of msgpackr that looks for no native addon, which an application's own bundler could not include.
 * @returns {import('rolldown').Plugin}
 */
function portableMessagePack() {
  const portable = fileURLToPath(import.meta.resolve('msgpackr/pack'))
  return { name: 'portable-message-pack', resolveId: { filter: { id: /^msgpackr$/ }, handler: () => portable } }
}
