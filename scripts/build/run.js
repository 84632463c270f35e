// Builds `dist`: the entry points with their types, the command and the console. Package managers run it as `prepare`:
// after an install in a clone, before they pack a tarball, and for an install from a git URL.
// It is plain JavaScript because it must also run on the Node that runs npm, which may be too old for TypeScript.
/// <reference types="node" />

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../', import.meta.url))
const dist = join(root, 'dist')

if (existsSync(join(root, 'node_modules/typescript'))) {
  // Otherwise the output of a deleted source would stay in the package.
  rmSync(dist, { recursive: true, force: true })
  await import('./entry-points.js')
  await import('./declarations.js')
  await import('./pages.js')
  const { bundleServer } = await import('./server.js')
  await bundleServer(dist, 'main.js', (source) => source.replace(/\.ts$/, '.js'))
} else {
  process.stderr.write(
    'Quorate cannot be built, because its build tools are not installed. In a clone, run "npm ci" first.\n' +
      'npm 11 leaves them out of a global installation from a git URL. For that, run "npm ci && npm pack" in a clone, ' +
      'and install the tarball that this makes.\n',
  )
  process.exitCode = 1
}
