// Finds the script of a Quorate node, and a Node.js executable that can run it. The tests that start a cluster may be
// bundled, and may run on an older Node.js.

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

const MAJOR_MIN = 24

/** The main script of the installed package. Undefined if this module runs from the sources, as the node then does. */
export function serverScript(): string | undefined {
  if (ownLocation().endsWith('/server-runtime.ts')) return undefined
  try {
    return createRequire(ownLocation()).resolve('quorate/dist/main.js')
  } catch (error) {
    const message = `startCluster runs the installed package "quorate", which is not found from ${ownLocation()}`
    throw new Error(`${message}; keep the bundle inside the project that has installed it`, { cause: error })
  }
}

function ownLocation(): string {
  // esbuild leaves `import.meta` empty in a CommonJS bundle.
  return import.meta.url ?? __filename
}

export function serverExecPath(): string {
  if (Number.parseInt(process.versions.node, 10) >= MAJOR_MIN) return process.execPath
  const installed = fromNodePackage()
  if (installed !== null) return installed
  throw new Error(
    `a Quorate node needs Node ${MAJOR_MIN} or newer, and this is Node ${process.versions.node}; run "npm install --save-dev node@${MAJOR_MIN}", or pass the path of a newer executable as execPath`,
  )
}

/** The executable of the npm package `node`, if a recent enough one is installed. */
function fromNodePackage(): string | null {
  try {
    const manifest = createRequire(ownLocation()).resolve('node/package.json')
    const { version } = JSON.parse(readFileSync(manifest, 'utf8')) as { readonly version: string }
    const path = join(dirname(manifest), 'bin', 'node')
    return Number.parseInt(version, 10) >= MAJOR_MIN && existsSync(path) ? path : null
  } catch {
    return null
  }
}
