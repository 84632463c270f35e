// Finds the commands of a Markdown page, and the output that the page shows for them. There are two forms:
//
// - A `bash` block is pasted whole. Its output is the `text` block that follows it directly, or else nothing.
// - In a `console` block, `$ ` begins a command, and the following lines are its output.
//
// A block is repeated until it prints its output if the paragraph before it tells the reader to "repeat" it. A block
// marked `sh` is run only if it starts a cluster or a node, in a terminal of its own.

export interface Step {
  /** One or more lines for the shell. */
  readonly command: string
  readonly expected: readonly string[]
  /** The line number of the command, starting at 1. */
  readonly line: number
  readonly isRepeated?: true
  /** Set for a command that keeps running in a terminal of its own. */
  readonly starts?: 'cluster' | 'node'
}

const BLOCK = /^```(bash|console|sh)\n([^]*?)\n```$(?:\n+```text\n([^]*?)\n```$)?/gm
const PROMPTED = /^\$ ((?:.*\\\n)*.*)((?:\n(?!\$ ).*)*)/gm

/** A line of output that stands for any number of lines. */
export const ELLIPSIS = '…'

export function stepsOf(markdown: string): readonly Step[] {
  return [...markdown.matchAll(BLOCK)].flatMap((block) => {
    const [, language, body = '', output = ''] = block
    const line = linesBefore(block) + 2
    if (language === 'sh') return startingSteps(body, line)
    if (language === 'console') return promptedSteps(body, line)
    const introduction = markdown.slice(0, block.index).trimEnd().split('\n\n').at(-1) ?? ''
    return [
      { command: body, expected: linesOf(output), line, ...(/\brepeat\b/i.test(introduction) && { isRepeated: true }) },
    ]
  })
}

function startingSteps(body: string, line: number): Step[] {
  const cluster = /^npm ci && (npm start\b.*)$/.exec(body)?.[1]
  if (cluster !== undefined) return [{ command: cluster, expected: [], line, starts: 'cluster' }]
  return body.includes('quorate -- start ') ? [{ command: body, expected: [], line, starts: 'node' }] : []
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
