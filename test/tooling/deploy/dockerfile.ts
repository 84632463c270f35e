// Parses a Dockerfile into stages of instructions. It supports only the syntax that this project's Dockerfile uses.

export interface Instruction {
  readonly word: string
  readonly rest: string
}

export interface Stage {
  readonly name: string
  /** An earlier stage, or an image. */
  readonly from: string
  readonly instructions: readonly Instruction[]
}

export function readDockerfile(text: string): readonly Stage[] {
  const lines = text
    .split('\n')
    .filter((line) => !/^\s*#/.test(line))
    .join('\n')
    .replace(/\\\n\s*/g, ' ')
    .split('\n')
    .filter((line) => line.trim() !== '')
  const stages: { name: string; from: string; instructions: Instruction[] }[] = []
  for (const line of lines) {
    const [, word = '', rest = ''] = /^(\S+)\s+(.*)$/.exec(line) ?? []
    if (word === 'FROM') {
      const [, from = '', name = 'image'] = /^(\S+)(?:\s+AS\s+(\S+))?$/.exec(rest) ?? []
      stages.push({ name, from, instructions: [] })
    } else stages.at(-1)?.instructions.push({ word, rest })
  }
  return stages
}

/** The argument of the last instruction of this kind, which is the one that Docker uses. */
export function last(stage: Stage, word: string): string {
  const found = stage.instructions.findLast((instruction) => instruction.word === word)
  if (found === undefined) throw new Error(`the Dockerfile has no ${word}`)
  return found.rest
}

/** Parses the exec form: a JSON array after any options. */
export function execForm(rest: string): readonly string[] {
  const words: unknown = JSON.parse(rest.slice(rest.indexOf('[')))
  if (!Array.isArray(words)) throw new Error(`not in exec form: ${rest}`)
  return words.map(String)
}
