// Finds a Node.js executable that can run a Quorate node. The tests that start a cluster may run on an older one.

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

const MAJOR_MIN = 24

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
    const manifest = createRequire(import.meta.url).resolve('node/package.json')
    const { version } = JSON.parse(readFileSync(manifest, 'utf8')) as { readonly version: string }
    const path = join(dirname(manifest), 'bin', 'node')
    return Number.parseInt(version, 10) >= MAJOR_MIN && existsSync(path) ? path : null
  } catch {
    return null
  }
}
