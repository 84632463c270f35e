// Adds a CommonJS form of the package's entry points to `dist`, for Jest and for TypeScript's `node16`, neither of which
// can require an ES module. Each `.cjs` and `.d.cts` file lies beside the `.js` and `.d.ts` file that it is made from.
// It is plain JavaScript for the same reason as `run.js`.
/// <reference types="node" />

import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import manifest from '../../package.json' with { type: 'json' }

const root = fileURLToPath(new URL('../../', import.meta.url))
const dist = join(root, 'dist')
const entries = Object.values(manifest.exports).flatMap((targets) =>
  typeof targets === 'string' ? [] : [join(root, targets.default)],
)

await build({
  input: entries,
  platform: 'node',
  external: (id) => !id.startsWith('.') && !isAbsolute(id),
  output: {
    dir: dist,
    format: 'cjs',
    preserveModules: true,
    preserveModulesRoot: dist,
    entryFileNames: '[name].cjs',
    // `require` returns the same shape as it does for the ES module.
    exports: 'named',
    esModule: true,
    strict: true,
  },
})

// The loop also visits the files that it adds.
const modules = new Set(entries.map((file) => file.replace(/\.js$/, '')))
for (const name of modules) {
  const text = readFileSync(`${name}.d.ts`, 'utf8').replace(/(["'])(\.\.?\/[^"']+)\.[jt]s\1/g, (_, quote, path) => {
    modules.add(join(dirname(name), String(path)))
    return `${quote}${path}.cjs${quote}`
  })
  writeFileSync(`${name}.d.cts`, text)
}
