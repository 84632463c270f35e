// Makes the `quorate` processes of the long suites and of `torture --bundle` start from a bundle of the current sources.
//
// These suites start hundreds of nodes, and most of a start goes into finding and loading more than a thousand modules.
// Tests, examples and supervisors all run `src/main.ts`, so a preload in `NODE_OPTIONS` redirects that file to the
// bundle. Unlike the package's bundle, it includes most libraries. The package and image tests run the real build.
//
// Meanwhile the tests share one checkout of each release that they run, which has such a bundle too.

import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { bundleServer } from '../build/server.js'
import { SHARED_RELEASES } from '../release/checkout.ts'

const ROOT = resolve(import.meta.dirname, '../..')
const MAIN = join(ROOT, 'src/main.ts')
const EXTERNAL = [
  // These load an addon or WebAssembly from their own folders.
  'msgpackr',
  'wasmoon-lua5.1',
  // Fastify requires these on demand, for features that a node does not use.
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
]
/**
 * A node optimizes its code early, which pays off over hours. Those of the suites live for seconds, and would spend a
 * quarter of their CPU time on it.
 */
const SHORT_LIFE_FLAGS = '--invocation-count-for-turbofan=30000'

/** Writes the bundle's entry file, and its other files beside that. `root` is where its processes see the checkout. */
export async function bundleCommand(entry: string, root: string = ROOT): Promise<void> {
  const locationOf = (source: string): string => pathToFileURL(join(root, 'src', source)).href
  await bundleServer(dirname(entry), basename(entry), locationOf, EXTERNAL)
}

/** Writes the bundle of a checkout into its folder `bundled`. The checkout may be moved afterwards. */
async function bundleRelease(root: string): Promise<void> {
  const folder = join(root, 'bundled')
  await bundleServer(folder, 'main.mjs', (source) => `../src/${source}`, EXTERNAL, root)
}

/** A process that preloads a TypeScript file keeps the sources, because that file may patch or mutate them. */
function preload(folder: string, v8Flags: string): string {
  return `
    import { existsSync } from 'node:fs'
    import module from 'node:module'
    import { pathToFileURL } from 'node:url'
    const [main, folder, v8Flags] = ${JSON.stringify([MAIN, folder, v8Flags])}
    const script = process.argv[1] ?? ''
    const isMain = script.endsWith('/src/main.ts')
    const bundle = script === main ? folder + '/main.mjs' : script.replace(/src.main.ts$/, 'bundled/main.mjs')
    const flags = [...process.execArgv, process.env.NODE_OPTIONS ?? '']
    if (v8Flags && isMain && process.argv[2] === 'start')
      process.getBuiltinModule?.('node:v8').setFlagsFromString(v8Flags)
    if (isMain && existsSync(bundle) && !flags.some((flag) => flag.includes('.ts'))) {
      module.enableCompileCache?.(folder)
      const hooks = module.registerHooks?.({
        resolve(specifier, context, next) {
          if (!specifier.endsWith('/src/main.ts')) return next(specifier, context)
          hooks.deregister()
          return { url: pathToFileURL(bundle).href, shortCircuit: true }
        },
      })
    }`
}

/** vitest calls this before it starts its workers, which inherit the environment, and calls the result at the end. */
export function setup(): Promise<() => void> {
  return startNodesFromBundle(SHORT_LIFE_FLAGS)
}

/** Applies to the processes that this one starts from now on. The result removes the bundle. */
export async function startNodesFromBundle(v8Flags: string = ''): Promise<() => void> {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-bundle-'))
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  await bundleCommand(join(folder, 'main.mjs'))
  // Unlike a file, a data URL also loads in a process with another user or root directory.
  const flag = `--import=data:text/javascript;base64,${Buffer.from(preload(folder, v8Flags)).toString('base64')}`
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} ${flag}`
  process.env[SHARED_RELEASES] = folder
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
}

// `checkOut` is synchronous, so it runs this file as a process.
if (import.meta.main) await bundleRelease(process.argv[2] as string)
