// Tells from its source whether a script can use only its declared keys. Such a script may run together with the
// connection's commands on other keys. Any other must run alone, because those commands could overtake it on a key that
// it has not revealed yet.
//
// Invariant: the answer is true only if it is certain. Every call must name its command, and its key as `KEYS[…]` or as
// a variable that holds one and has no other use.

import { hash } from 'node:crypto'
import { wordOf } from '../commands/arguments.ts'
import type { Shared } from '../commands/command.ts'
import { SCRIPTS_MAX } from '../limits.ts'
import type { Words } from '../parser.ts'
import { slices } from '../time-slices.ts'

const SOURCE_BYTES_MAX = 16 * 1024
/** A comment, a string, a word or a sign. What is not terminated extends to the end, which keeps the search linear. */
const TOKEN = /(?:--)?\[(=*)\[.*?(?:\]\1\]|$)|--[^\r\n]*|(["'])(?:\\.|.)*?(?:\2|\\?$)|\w+|\S/gs
const VARIABLE =
  / (?:local (\w+)((?: , \w+)*) = KEYS \[ \w+ \](?! (?:and |or |[^\w,;]))|for (\w+) , (\w+) in i?pairs \( KEYS \))/g
const CALL = / redis \. p?call \( '(\w+)'(?: , (?:KEYS \[ \w+ \]|unpack \( KEYS \)|(\w+))|(?= \)))(?= ([,)]))/g
const UNCERTAIN = / (?:_G|(?<!# )KEYS|redis(?! \. (?!p?call )))(?= )/

/** The cached results of `isCertain`, by the script's SHA-1. */
const answers = new Map<string, boolean>()

/**
 * `words` are those of EVAL or a variant. The answer is false if this node has never seen the source, or has no time to
 * read it now.
 */
export function usesOnlyDeclaredKeys(words: Words, { programs, commands }: Shared): boolean {
  const script = words[1] as Buffer
  const isBySha = wordOf(words[0]).startsWith('evalsha')
  const sha = isBySha ? wordOf(script) : hash('sha1', script)
  let answer = answers.get(sha)
  if (answer !== undefined) return answer
  const source = isBySha ? programs.scripts.get(sha) : script
  if (source === undefined || source.length > SOURCE_BYTES_MAX || !slices.hasTime()) return false
  if (answers.size >= SCRIPTS_MAX) answers.clear()
  answers.set(sha, (answer = isCertain(source.toString('latin1'), commands)))
  return answer
}

export function isCertain(source: string, commands: Shared['commands']): boolean {
  const tokens = (source.match(TOKEN) ?? [])
    .filter((token) => !token.startsWith('--'))
    .map((token) => (/^(?:["']|\[.)/s.test(token) ? `'${/^["'](\w+).$/.exec(token)?.[1] ?? ''}'` : token))
  const variables = new Set<string>()
  const rest = ` ${tokens.join(' ')} ; `
    .replaceAll(VARIABLE, (_all, local?: string, others?: string, index?: string, element?: string) => {
      variables.add(local ?? (element as string))
      return others ?? ` ${index}`
    })
    .replaceAll(CALL, (call, name: string, variable: string | undefined, next: string) => {
      const command = commands.get(name.toLowerCase())
      const mayHaveMoreKeys = next === ',' && command?.kind === 'key' && command.keyStep !== undefined
      return mayHaveMoreKeys || (variable !== undefined && !variables.has(variable)) ? call : ' ('
    })
  return !UNCERTAIN.test(rest) && !rest.split(' ').some((token) => variables.has(token))
}
