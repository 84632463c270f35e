// Bundles the entry points that applications import. Each has a CommonJS form too, for Jest and for TypeScript's
// `node16`, neither of which can require an ES module. It is plain JavaScript for the same reason as `run.js`.
/// <reference types="node" />

import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import manifest from '../../package.json' with { type: 'json' }
import { filesOf } from './copied-libraries.js'
import { ROOT } from './inputs.js'

/** @type {Record<string, string>} The source of each entry point, by its path in `dist` without an extension. */
const input = {}
for (const targets of Object.values(manifest.exports)) {
  if (typeof targets === 'string') continue
  const name = posix.relative('dist', targets.default).replace(/\.js$/, '')
  input[name] = join(ROOT, targets['quorate-source'])
}

export const copiedFiles = [await bundle('esm', 'js'), await bundle('cjs', 'cjs')].flatMap(filesOf)

/**
 * @param {'esm' | 'cjs'} format
 * @param {string} extension
 */
function bundle(format, extension) {
  return build({
    input,
    platform: 'node',
    external: Object.keys(manifest.dependencies).filter((name) => name !== 'msgpackr'),
    plugins: [portableMessagePack()],
    transform: { target: 'node26' },
    onLog: (_level, log) => {
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
    },
    output: {
      dir: join(ROOT, 'dist'),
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
 * Copies the form of msgpackr that looks for no native addon, which an application's own bundler could not include.
 * msgpackr exports that form only as an ES module.
 * @returns {import('rolldown').Plugin}
 */
function portableMessagePack() {
  const portable = fileURLToPath(import.meta.resolve('msgpackr/pack'))
  return { name: 'portable-message-pack', resolveId: { filter: { id: /^msgpackr$/ }, handler: () => portable } }
}
