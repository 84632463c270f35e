// A vitest reporter that says how to repeat a run whose seed is not the fixed one.

import type { Reporter } from 'vitest/node'
import { replayAdvice } from './seed.ts'

export default class SeedReporter implements Reporter {
  /** A run may be interrupted, so the advice also comes first. */
  onTestRunStart(): void {
    process.stdout.write(replayAdvice())
  }

  onTestRunEnd(): void {
    process.stdout.write(replayAdvice())
  }
}
