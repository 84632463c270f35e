#!/usr/bin/env node
// The installed `quorate` command. It is not a product of the build, because Bun, and any package manager whose scripts
// are turned off, installs a git URL without building it. Such an installation would silently have no command.
/// <reference types="node" />

import { existsSync } from 'node:fs'

const main = new URL('../dist/main.js', import.meta.url)

if (existsSync(main)) await import(main.href)
else {
  process.stderr.write(
    'quorate was installed from its sources, and the package manager did not build it.\n' +
      'Remove the package, run "npm ci && npm pack" in a clone, and install the tarball that this makes.\n',
  )
  process.exitCode = 1
}
