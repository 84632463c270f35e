// Makes the `quorate` processes of the long suites start from one bundle of the current sources.
//
// These suites start hundreds of nodes, and most of a start goes into finding and loading more than a thousand modules.
// Tests, examples and supervisors all run `src/main.ts`, so a preload in `NODE_OPTIONS` redirects that file to the
// bundle. The package and image tests run the real build, and `npm run test:release` uses no bundle.

import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'rolldown'

const ROOT = resolve(import.meta.dirname, '..')
const MAIN = join(ROOT, 'src/main.ts')
/** These load native code or WebAssembly from their own folders. */
const EXTERNAL = ['msgpackr-extract', 'wasmoon-lua5.1']

/** Lets each module find its neighbouring files as if it had not been bundled, in a checkout at `root`. */
function keepLocations(root: string): Plugin {
  const handler = (code: string, source: string): string => {
    const file = join(root, relative(ROOT, source))
    return code
      .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(file)))
      .replaceAll('import.meta.filename', JSON.stringify(file))
      .replaceAll(/import\.meta\.dirname|\b__dirname\b/g, JSON.stringify(dirname(file)))
  }
  return { name: 'keep-locations', transform: { filter: { code: /import\.meta|__dirname/ }, handler } }
}

/** Writes the bundle's entry file, and its other files beside that. `root` is where its processes see the checkout. */
export async function bundleCommand(entry: string, root: string = ROOT): Promise<void> {
  await build({
    input: MAIN,
    platform: 'node',
    external: EXTERNAL,
    plugins: [keepLocations(root)],
    logLevel: 'silent',
    output: {
      dir: dirname(entry),
      entryFileNames: basename(entry),
      chunkFileNames: '[name]-[hash].mjs',
      keepNames: true,
      comments: false,
    },
  })
}

/** A process that preloads a TypeScript file keeps the sources, because that file may patch their classes. */
function preload(folder: string): string {
  return `
    import { existsSync } from 'node:fs'
    import module from 'node:module'
    const [main, folder, url] = ${JSON.stringify([MAIN, folder, pathToFileURL(join(folder, 'main.mjs'))])}
    if (process.argv[1] === main && existsSync(folder) && !process.execArgv.some((flag) => flag.includes('.ts'))) {
      module.enableCompileCache?.(folder)
      const hooks = module.registerHooks?.({
        resolve(specifier, context, next) {
          if (!specifier.endsWith('/src/main.ts')) return next(specifier, context)
          hooks.deregister()
          return { url, shortCircuit: true }
        },
      })
    }`
}

/** vitest calls this before it starts its workers, which inherit the environment, and calls the result at the end. */
export async function setup(): Promise<() => void> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bundle-'))
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  await bundleCommand(join(folder, 'main.mjs'))
  // Unlike a file, a data URL also loads in a process with another user or root directory.
  const flag = `--import=data:text/javascript;base64,${Buffer.from(preload(folder)).toString('base64')}`
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} ${flag}`
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}
