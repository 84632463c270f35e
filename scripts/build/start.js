// The `quorate` command of `npm start`. It runs the build, whose nodes start sooner and need less memory, unless the
// sources have changed since. It never builds, because another cluster may be running from `dist`.
/// <reference types="node" />

import { isBuildCurrent } from './inputs.js'

const main = isBuildCurrent() ? '../../dist/main.js' : '../../src/main.ts'
await import(main)
