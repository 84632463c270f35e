// The release check with stand-in steps, for the clone in the working directory. STAND_INS has the steps as JSON.

import { releaseCheck } from '../../../scripts/ci/release/command.ts'
import type { Step } from '../../../scripts/ci/release/step.ts'

const steps = JSON.parse(process.env['STAND_INS'] ?? '') as Step[]
process.exitCode = await releaseCheck({ root: process.cwd(), stepsFor: () => steps, capacity: 2 })
