// Refuses a command line with an option that would silently have no effect, because something else has taken it:
//
// - In `--token $UNSET --dry-run`, commander would take `--dry-run` for the token.
// - In `npm run quorate restore FILE --dry-run`, npm keeps the option, and only sets `npm_config_dry_run`.

import type { Command, Option } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { parseBoolean } from '../../../support/config/units.ts'
import type { CommandIo } from '../terminal/command-io.ts'

type Environment = CommandIo['env']

/** Words that count as options even if the command does not declare them. Users expect them to prevent any change. */
const ALWAYS_OPTIONS = ['--dry-run', '--help', '-h']
/** Options that are also settings of npm, so their `npm_config_*` variables may come from npm's own configuration. */
const SETTINGS_OF_NPM = [
  'all',
  'dev',
  'dry-run',
  'force',
  'json',
  'prefix',
  'proxy',
  'scope',
  'timeout',
  'token',
  'yes',
]

/** The options of a command, including those of its subcommands and those that may precede its name. */
function optionsOf(command: Command): Option[] {
  const global = command.parent?.options.filter(({ long }) => long !== '--version') ?? []
  return [...[command, ...command.commands].flatMap(({ options }) => options), ...global]
}

export function refuseOptionsAsValues(command: Command, argv: readonly string[]): void {
  const options = optionsOf(command)
  const find = (flag: string): Option | undefined => options.find(({ long, short }) => flag === long || flag === short)
  for (let at = 0; at < argv.length && argv[at] !== '--'; at++) {
    const option = find(lastFlagIn(argv[at] ?? '', find))
    if (!option?.required) continue
    const [flag = ''] = (argv[++at] ?? '').split(/(?<=^--.*)=/)
    if (find(flag) === undefined && !ALWAYS_OPTIONS.includes(flag)) continue
    throw new UsageError(
      `error: ${option.long} is followed by the option ${flag}, so the value is missing; if that is the value, join the two with =`,
    )
  }
}

/** Skips the switches that begin a group of short options: `-qyw` ends in `-w`. */
function lastFlagIn(word: string, find: (flag: string) => Option | undefined): string {
  let rest = word
  while (rest.length > 2 && find(rest.slice(0, 2))?.required === false) rest = `-${rest.slice(2)}`
  return rest
}

/**
 * Throws if npm has consumed one of the command's options. It checks only this project's npm scripts, because another
 * project's script may use `npm_config_*` variables for itself.
 */
export function refuseOptionsKeptByNpm(command: Command, argv: readonly string[], env: Environment): void {
  const script = env['npm_lifecycle_event']
  if (env['npm_package_name'] !== 'quorate' || (script !== 'start' && script !== 'quorate')) return
  const given = argv.map((word) => word.split('=')[0])
  const kept = optionsOf(command).find((option) => {
    const name = option.name().replace(/^no-/, '')
    const isSet = env[`npm_config_${name.replaceAll('-', '_')}`] !== undefined
    return isSet && !SETTINGS_OF_NPM.includes(name) && !given.includes(option.long)
  })
  if (kept === undefined) return
  // `dev` passes on to its nodes what follows a second `--`.
  const npmStart = command.name() === 'dev' ? 'npm start --' : 'npm start -- --'
  const start = script === 'start' ? npmStart : `npm run -s quorate -- ${command.name()} …`
  const example = [start, kept.long, ...(/<.*>/.exec(kept.flags) ?? [])].join(' ')
  throw new UsageError(`error: npm has kept ${kept.long} for itself; put -- before the options: ${example}`)
}

/**
 * Throws if npm has consumed `--dry-run`, in any of the spellings that npm accepts. Call it for a parsed command that
 * would change something.
 */
export function refuseDryRunKeptByNpm(env: Environment): void {
  const isKept = Object.entries(env).some(
    ([name, value]) => /^npm_config_dry[-_]?run$/i.test(name) && value && parseBoolean(value) !== false,
  )
  if (!isKept) return
  throw new UsageError(
    'error: npm has kept --dry-run for itself, so this command would run for real; nothing was changed.\n' +
      'Put -- before the arguments, as in "npm run -s quorate -- restore FILE --dry-run". For a real run, leave out --dry-run.',
  )
}
