// Finds the commands of a Markdown page, and the output that the page shows for them. There are two forms:
//
// - A `bash` block is pasted whole. Its output is the `text` block that follows it directly, or else nothing.
// - In a `console` block, `$ ` begins a command, and the following lines are its output.
//
// Other blocks, including those marked `sh`, are not run.

export interface Step {
  /** One or more lines for the shell. */
  readonly command: string
  readonly expected: readonly string[]
  /** The line number of the command, starting at 1. */
  readonly line: number
}

const BLOCK = /^```(bash|console)\n([^]*?)\n```$(?:\n+```text\n([^]*?)\n```$)?/gm
const PROMPTED = /^\$ ((?:.*\\\n)*.*)((?:\n(?!\$ ).*)*)/gm

/** A line of output that stands for any number of lines. */
export const ELLIPSIS = '…'

export function stepsOf(markdown: string): readonly Step[] {
  return [...markdown.matchAll(BLOCK)].flatMap((block) => {
    const [, language, body = '', output = ''] = block
    const line = linesBefore(block) + 2
    return language === 'bash' ? [{ command: body, expected: linesOf(output), line }] : promptedSteps(body, line)
  })
}

function promptedSteps(body: string, line: number): Step[] {
  if (!body.startsWith('$ ')) throw new Error(`line ${line}: a console block must begin with "$ "`)
  return [...body.matchAll(PROMPTED)].map((match) => {
    const [, command = '', output = ''] = match
    return { command, expected: linesOf(output), line: line + linesBefore(match) }
  })
}

function linesBefore({ input, index }: RegExpExecArray): number {
  return input.slice(0, index).split('\n').length - 1
}

/** Drops empty lines at both ends: a page may space out its commands, and a value may lack a final newline. */
export function linesOf(output: string): readonly string[] {
  const text = output.replaceAll('\r\n', '\n').replaceAll(/^\n+|\n+$/g, '')
  return text === '' ? [] : text.split('\n')
}
