// Reads the version from package.json, which is two levels up from both the source file and the built file.

import { readFileSync } from 'node:fs'

export function packageVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'))
  const named = typeof manifest === 'object' && manifest !== null && 'version' in manifest ? manifest.version : null
  return typeof named === 'string' ? named : 'unknown'
}
