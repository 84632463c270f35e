// vitest runs this before each test file. It makes fast-check and `Math.random` follow the run's seed, chooses the
// file's clock, and makes warnings part of the output of the test that caused them.

import { join, relative } from 'node:path'
import * as fc from 'fast-check'
import { beforeEach, expect } from 'vitest'
import { testSeed } from '../scripts/ci/seed.ts'
import { SeededRandom } from '../src/simulator/machines/seeded-random.ts'
import { installSteppedClock } from './stepped-clock.ts'
import { hasSteppedClock } from './suites.ts'
import './wait-limits.ts'

// The compile cache is for this worker. The processes that a test starts must choose their own.
delete process.env['NODE_COMPILE_CACHE']

fc.configureGlobal({ seed: testSeed() })

const file = relative(import.meta.dirname, expect.getState().testPath ?? '')
if (hasSteppedClock(join('test', file))) installSteppedClock()

const ofFile = new SeededRandom(testSeed()).fork(file)
let random = ofFile
Math.random = () => random.next()

// Each test has its own sequence, so it draws the same numbers alone as after other tests.
beforeEach(() => {
  random = ofFile.fork(expect.getState().currentTestName ?? '')
})

// Node's own listener writes past vitest, which then cannot hide the warnings of a passing test.
process.removeAllListeners('warning').on('warning', (warning) => console.warn(`${warning.name}: ${warning.message}`))
