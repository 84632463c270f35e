// Tells the user why `npm start` cannot work, before the shell or Node fails with an obscure error.
/// <reference types="node" />

import { existsSync } from 'node:fs'

if (process.platform === 'win32') refuse("Quorate's server does not support Windows; run it in WSL or in Docker.")
else if (!existsSync(new URL('../../node_modules', import.meta.url)))
  refuse('The dependencies are not installed; run "npm ci" first.')

/** @param {string} cause */
function refuse(cause) {
  process.stderr.write(`${cause}\n`)
  process.exitCode = 1
}
