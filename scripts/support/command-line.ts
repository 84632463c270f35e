// Parses a script's arguments. Invalid arguments print the reason and the usage to stderr and exit with status 2.
// `--help` prints the usage.

import { parseArgs, type ParseArgsConfig } from 'node:util'

export function readArguments<T extends ParseArgsConfig>(config: T, usage: string): ReturnType<typeof parseArgs<T>> {
  if ((config.args ?? process.argv.slice(2)).includes('--help')) {
    process.stdout.write(`${usage.trimEnd()}\n`)
    process.exit(0)
  }
  try {
    return parseArgs(config)
  } catch (error) {
    if (error instanceof TypeError && 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS_'))
      return refuse(error.message, usage)
    throw error
  }
}

/** Parses an integer that is at least `least`. */
export function wholeNumber(name: string, text: string, least: number, usage: string): number {
  const number = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
  if (!(number >= least)) refuse(`--${name} takes a whole number, ${least} or more (got "${text}")`, usage)
  return number
}

export function refuse(why: string, usage: string): never {
  process.stderr.write(`${why}\n\n${usage.trimEnd()}\n`)
  process.exit(2)
}
