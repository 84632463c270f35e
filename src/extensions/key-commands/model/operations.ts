// The operation that runs a command, which is a list of steps, on one key.

import type { Failure, KeyOptions, RetryOptions } from '../../../dynamo/coordinator/operations.ts'
import type { Step, StepResult } from './steps.ts'

declare module '../../../dynamo/coordinator/operations.ts' {
  interface Operations {
    /** Runs steps on a key of an atomic bucket as one linearizable write. */
    execute(options: ExecuteOptions): Promise<ExecuteOutcome>
  }
}

export interface ExecuteOptions extends KeyOptions, RetryOptions {
  readonly steps: readonly Step[]
}

/** `results` has one entry per step. `not-atomic`: nothing ran, as the bucket is neither atomic nor a cache. */
export type ExecuteOutcome =
  | { readonly type: 'executed'; readonly results: readonly StepResult[] }
  | { readonly type: 'not-atomic'; readonly conflict: string }
  | Failure
