// What a step of the release check is, and what is stored about it.

export interface Step {
  /** Also the name of its files, so it has only lowercase letters, digits and hyphens. */
  readonly name: string
  /** It passes if it exits with 0. `node` is the Node that runs the check. */
  readonly command: readonly [string, ...string[]]
  readonly env?: Readonly<Record<string, string>>
  /**
   * The paths of what the step may read, besides the files in its command. A file brings along what it names by a
   * relative path, directly or not. A folder stands for its files, except Markdown pages and test files. The step runs
   * in a copy of all these. With `checkout`, it runs in the checkout, and every file there is an input.
   */
  readonly inputs: readonly string[] | 'checkout'
  /** An estimate of its time on two slow cores, beside other steps. */
  readonly minutes: number
  readonly deadlineMs: number
  /** Only steps of the same phase run beside each other. */
  readonly phase: string
  /** How much of the machine's capacity the step takes. `Infinity` makes it run alone. */
  readonly load: number
  /** Something that no two steps may use at once. */
  readonly exclusive?: string | undefined
}

export interface Result {
  /** A step is stored as `interrupted` before it starts, so that this is what remains if the runner is killed. */
  readonly outcome: 'passed' | 'failed' | 'interrupted'
  readonly seconds: number
  /** Why the step failed, or the count of its tests. It may be empty. */
  readonly detail: string
  readonly latencyNotes: readonly string[]
  /** The number of earlier attempts that failed. A step that passes only sometimes may have found a real bug. */
  readonly earlierFailures: number
}

export function failuresOf(result: Result | undefined): number {
  if (result === undefined) return 0
  return result.earlierFailures + (result.outcome === 'failed' ? 1 : 0)
}
