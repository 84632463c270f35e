// The entry point of `npm run test:release`. `plan.ts` has the steps, and `command.ts` the options.

import { RELEASE_WORKERS } from '../../../test/suites.ts'
import { PROJECT } from '../../check/process.ts'
import { releaseCheck } from './command.ts'
import { releaseSteps } from './plan.ts'

process.exitCode = await releaseCheck({ root: PROJECT, stepsFor: releaseSteps, capacity: RELEASE_WORKERS })
