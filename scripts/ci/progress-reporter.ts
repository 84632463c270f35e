// A vitest reporter that shows how far a run is. A terminal gets one line that is redrawn. A log gets a new line now and
// then, which names the file that has been running longest, so that a hang can be found.

import type { Reporter, TestCase, TestModule, TestSpecification } from 'vitest/node'

const TERMINAL_EVERY_MS = 1000
const LOG_EVERY_MS = 30_000
const ERASE_LINE = '\r\u001B[K'

export default class ProgressReporter implements Reporter {
  /** In the order in which they started. */
  readonly #running = new Set<string>()
  readonly #tests = { passed: 0, failed: 0, skipped: 0, pending: 0 }
  #files = 0
  #filesDone = 0
  #startedAt = 0
  #timer: NodeJS.Timeout | undefined

  onTestRunStart(files: readonly TestSpecification[]): void {
    this.#files = files.length
    this.#startedAt = performance.now()
    this.#timer = setInterval(() => this.#print(), process.stdout.isTTY ? TERMINAL_EVERY_MS : LOG_EVERY_MS).unref()
  }

  onTestModuleQueued(file: TestModule): void {
    this.#running.add(file.relativeModuleId)
  }

  onTestCaseResult(test: TestCase): void {
    const { state } = test.result()
    this.#tests[state]++
    if (state === 'failed') this.#erase()
  }

  onTestModuleEnd(file: TestModule): void {
    this.#running.delete(file.relativeModuleId)
    this.#filesDone++
    if (file.state() === 'failed') this.#erase()
  }

  onTestRunEnd(): void {
    clearInterval(this.#timer)
    this.#erase()
  }

  #print(): void {
    const seconds = Math.round((performance.now() - this.#startedAt) / 1000)
    const time = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
    const { passed, failed } = this.#tests
    // The wording differs from the run's last line, so that a log that is cut off here does not look complete.
    let line = `${time}  files ${this.#filesDone}/${this.#files}, tests ${passed + failed}, failures ${failed}`
    const [oldest] = this.#running
    if (oldest !== undefined) line += `; running ${oldest}`
    const { isTTY, columns } = process.stdout
    // A line that wraps could not be erased. Some terminals report no width.
    process.stdout.write(isTTY ? `${ERASE_LINE}${line.slice(0, (columns || 80) - 1)}` : `${line}\n`)
  }

  /** Makes room for the reporters that come after this one. */
  #erase(): void {
    if (process.stdout.isTTY) process.stdout.write(ERASE_LINE)
  }
}
