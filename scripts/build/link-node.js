// Links the Node that installs a clone to `node_modules/.bin/node`, where npm's scripts and `npx` look first. Without
// the link, `npx node` would fetch the package `node`.
/// <reference types="node" />

import { existsSync, realpathSync, rmSync, symlinkSync } from 'node:fs'

const commands = new URL('../../node_modules/.bin/', import.meta.url)
const link = new URL('node', commands)

// A production install, which lacks `tsc`, needs no link. On Windows, creating one needs privileges.
if (existsSync(new URL('tsc', commands)) && process.platform !== 'win32') {
  const target = realpathSync(process.execPath)
  rmSync(link, { force: true })
  symlinkSync(target, link)
}
