// Finds the script of a Quorate node. The tests that start a cluster may be bundled.

import { createRequire } from 'node:module'

/** The main script of the installed package. Undefined if this module runs from the sources, as the node then does. */
export function serverScript(): string | undefined {
  if (ownLocation().endsWith('/server-script.ts')) return undefined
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
