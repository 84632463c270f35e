// What the plan of the release check is given, and what all its steps have in common.

import type { Step } from './step.ts'
import type { Tree } from './tree.ts'

/** The project's settings, and the runner that judges a step. The plan reaches a digest through the step itself. */
const COMMON_INPUTS = ['package.json', 'package-lock.json', 'tsconfig.json', '.npmrc', 'scripts/ci/release/runner.ts']

export interface Planning {
  readonly tree: Tree
  readonly seed: number
  /** Whether to leave nothing to `.ci/run` and the nightly workflow. */
  readonly isWhole: boolean
}

/** A step that runs Node with these arguments, beside the suites. */
export function scriptStep(name: string, args: readonly string[], inputs: Step['inputs'], minutes: number): Step {
  return {
    name,
    command: ['node', ...args],
    inputs: inputs === 'checkout' ? inputs : [...COMMON_INPUTS, ...inputs],
    minutes,
    // A deadline only has to end a hang, so it leaves room for a much slower machine.
    deadlineMs: (3 * minutes + 10) * 60_000,
    phase: 'suites',
    load: 1,
  }
}
