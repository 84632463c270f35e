// Parses and rewrites the transcript in a Markdown page. The transcript consists of the fenced blocks marked `console`:
// `$ ` begins a command, the following lines are its output, and a line with only `…` stands for omitted output.

export interface Step {
  /** The shell command, including lines continued with a backslash. */
  readonly command: string
  readonly expected: readonly string[]
  /** The line number of the command, starting at 1. */
  readonly line: number
}

const FENCE_OPEN = /^```console\s*$/
const FENCE_CLOSE = /^```\s*$/
const PROMPT = '$ '

/** Stands for any number of lines. */
export const ELLIPSIS = '…'

export function stepsOf(markdown: string): readonly Step[] {
  const steps: Step[] = []
  const lines = markdown.split('\n')
  for (let i = 0; i < lines.length; i++) {
    if (!FENCE_OPEN.test(lines[i] ?? '')) continue
    for (i++; i < lines.length && !FENCE_CLOSE.test(lines[i] ?? '');) {
      const line = i + 1
      if (!lines[i]?.startsWith(PROMPT)) throw new Error(`line ${line}: a console block must begin with "${PROMPT}"`)
      let command = (lines[i++] ?? '').slice(PROMPT.length)
      while (command.endsWith('\\')) command += `\n${lines[i++] ?? ''}`
      const expected: string[] = []
      while (i < lines.length && !FENCE_CLOSE.test(lines[i] ?? '') && !lines[i]?.startsWith(PROMPT)) {
        expected.push(lines[i++] ?? '')
      }
      steps.push({ command, expected: trimmed(expected), line })
    }
  }
  return steps
}

/** Replaces the commands and their output. `steps` is in the order of `stepsOf`. */
export function rewritten(markdown: string, steps: readonly Pick<Step, 'command' | 'expected'>[]): string {
  const lines = markdown.split('\n')
  const before = stepsOf(markdown)
  // Work backwards, so that earlier line numbers stay valid.
  for (const [index, { command, expected, line }] of [...before.entries()].reverse()) {
    const next = steps[index]
    if (next === undefined) continue
    const first = line - 1
    const answer = first + command.split('\n').length
    const from = expected.length === 0 ? answer : lines.indexOf(expected[0] ?? '', answer)
    lines.splice(from, expected.length, ...next.expected)
    lines.splice(first, command.split('\n').length, ...`${PROMPT}${next.command}`.split('\n'))
  }
  return lines.join('\n')
}

/** Drops empty lines at both ends: a page may space out its commands, and a value may lack a final newline. */
export function trimmed(lines: readonly string[]): readonly string[] {
  const from = lines.findIndex((line) => line !== '')
  return from < 0 ? [] : lines.slice(from, lines.findLastIndex((line) => line !== '') + 1)
}
