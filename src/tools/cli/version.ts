// Reads the version from package.json, which is three levels above this file's folder, in a clone and in the package.

import { readFileSync } from 'node:fs'

export function packageVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'))
  const named = typeof manifest === 'object' && manifest !== null && 'version' in manifest ? manifest.version : null
  return typeof named === 'string' ? named : 'unknown'
}
