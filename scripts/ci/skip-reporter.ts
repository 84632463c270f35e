// A vitest reporter that names every skipped test, and fails the run for it in CI and before a release.

import type { Reporter, TestModule, Vitest } from 'vitest/node'

export default class SkipReporter implements Reporter {
  /** The pattern of `-t`. vitest also reports the tests that it leaves out as skipped. */
  #selected: RegExp | undefined

  onInit({ config }: Vitest): void {
    this.#selected = config.testNamePattern
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    const isFailure = ['CI', 'QUORATE_TEST_RELEASE'].some((name) => !/^(|0|false)$/.test(process.env[name] ?? ''))
    for (const test of files.flatMap((file) => [...file.children.allTests('skipped')])) {
      if (this.#selected?.test(test.fullName) === false) continue
      const result = test.result()
      const why = result.state === 'skipped' && result.note ? ` (${result.note})` : ''
      process.stdout.write(`${isFailure ? 'failed: this run may not skip' : 'skipped:'} ${test.fullName}${why}\n`)
      if (isFailure) process.exitCode = 1
    }
  }
}
