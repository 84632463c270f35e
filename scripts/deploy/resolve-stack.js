// Copies its input to its output, and replaces each position in the bundled server with the position in the sources:
//
//   journalctl -u quorate | node scripts/deploy/resolve-stack.js
//
// For a container, mount this script into the same image at /app/scripts/deploy/resolve-stack.js. A node does not load the
// source maps itself, because they would make it larger and slower to start.
//
// A file of the bundle has a hash of its content in its name, so the positions of another build are left as they are.
/// <reference types="node" />

import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { createInterface } from 'node:readline'

const BUNDLE = new URL('../../dist/bundle/', import.meta.url)
const POSITION = /file:\/\/[^\s"]*\/bundle\/([\w.-]+\.js):(\d+):(\d+)/g

/** @type {Map<string, SourceMap | null>} */
const maps = new Map()

/** @param {URL} file */
function readMap(file) {
  if (!existsSync(file)) return null
  const payload = /** @type {import('node:module').SourceMapPayload} */ (JSON.parse(readFileSync(file, 'utf8')))
  return new SourceMap(payload)
}

/** @type {(position: string, name: string, line: string, column: string) => string} */
const resolve = (position, name, line, column) => {
  if (!maps.has(name)) maps.set(name, readMap(new URL(`${name}.map`, BUNDLE)))
  const origin = maps.get(name)?.findOrigin(Number(line), Number(column))
  if (origin === undefined || !('fileName' in origin)) return position
  return `${origin.fileName.replace(/^(\.\.\/)+/, '')}:${origin.lineNumber}:${origin.columnNumber}`
}

for await (const line of createInterface(process.stdin)) process.stdout.write(`${line.replace(POSITION, resolve)}\n`)
