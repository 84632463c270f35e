// Removes the fields from the lock file for which npm would silently leave out a binary of the build tools. Run it after
// npm has changed that file. Those binaries are optional packages, and two of their fields are in the way:
//
// - `engines`. npm compares it with its own Node, but the tools run on the project's (`project-node.js`).
// - `libc`, if it names glibc. The npm of Node 20.0 and 20.1 never recognizes that library.
/// <reference types="node" />

import { readFileSync, writeFileSync } from 'node:fs'

const path = new URL('../../package-lock.json', import.meta.url)
writeFileSync(path, `${JSON.stringify(JSON.parse(readFileSync(path, 'utf8')), withoutConditions, 2)}\n`)

/**
 * @param {string} _key
 * @param {{ optional?: unknown, libc?: string[] } | null} value
 */
function withoutConditions(_key, value) {
  if (value?.optional !== true) return value
  return { ...value, engines: undefined, libc: value.libc?.includes('glibc') ? undefined : value.libc }
}
