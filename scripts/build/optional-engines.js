// Removes `engines` from the optional packages in the lock file. Run it after npm has changed that file.
//
// npm silently leaves out an optional package whose `engines` do not match the Node that runs npm. The binaries of the
// build tools are such packages, but they run on the project's own Node (`project-node.js`), which may be newer.
/// <reference types="node" />

import { readFileSync, writeFileSync } from 'node:fs'

const path = new URL('../../package-lock.json', import.meta.url)
/** @type {(key: string, value: { optional?: unknown } | null) => unknown} */
const withoutEngines = (_key, value) => (value?.optional === true ? { ...value, engines: undefined } : value)
writeFileSync(path, `${JSON.stringify(JSON.parse(readFileSync(path, 'utf8')), withoutEngines, 2)}\n`)
