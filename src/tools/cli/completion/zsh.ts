// Writes the completion script for zsh: one function for each command, which passes its outline to `_arguments`.

import { type CommandOutline, flatten, type Offer, type OptionOutline } from './outline.ts'

/** The last lines let the script work both as the file `_quorate` in `fpath` and through `source`. */
export function zshScript(program: CommandOutline): string {
  return `#compdef quorate
# Completion of quorate for zsh. Source this file after compinit, or save it as _quorate in a folder of fpath.

_quorate_program() {
  local -a operands=("\${(@)line:#--}")
  if (( $#operands <= $1 )); then _command_names -e; else _files; fi
}

${flatten(program).map(functionOf).join('\n\n')}

if [[ $funcstack[1] == _quorate ]]; then
  _quorate "$@"
else
  compdef _quorate quorate
fi
`
}

function functionOf(command: CommandOutline): string {
  const body = command.subcommands.length > 0 ? parentBody(command) : leafBody(command)
  return `${functionName(command)}() {\n${body}\n}`
}

function leafBody({ options, operands, rest }: CommandOutline): string {
  const positions = operands.map((offer, index) => `${index + 1}:argument:${actionOf(offer)}`)
  // `_arguments` counts a `--` before the program as an argument, so a function has to find the program's position.
  const restAction = operands.at(-1)?.type === 'programs' ? ` _quorate_program ${operands.length}` : actionOf(rest)
  positions.push(`*:argument:${restAction}`)
  return callOfArguments('-S', [...options.flatMap(optionSpecs), ...positions])
}

function parentBody({ options, subcommands }: CommandOutline): string {
  const entries = subcommands.map(({ name, summary }) => `    ${quoted(`${name}:${summary}`)}`)
  const calls = subcommands.map((one) => `        ${one.name}) ${functionName(one)} ;;`)
  return `  local curcontext=$curcontext state state_descr line
  local -A opt_args
  local -a subcommands=(
${entries.join('\n')}
  )
${callOfArguments('-C', [...options.flatMap(optionSpecs), '(-)1: :->command', '(-)*:: :->rest'])} && return
  case $state in
    command) _describe command subcommands ;;
    rest)
      case $words[1] in
${calls.join('\n')}
      esac
      ;;
  esac`
}

function callOfArguments(flag: string, specs: readonly string[]): string {
  return [`  _arguments ${flag}`, ...specs.map(quoted)].join(' \\\n    ')
}

/** The `*` allows an option to be repeated. Otherwise zsh would take the value of its second use for an argument. */
function optionSpecs({ flags, summary, value }: OptionOutline): string[] {
  const explanation = `[${summary.replaceAll(/[\\[\]:]/g, '\\$&')}]`
  return flags.map((flag) => {
    if (value === null) return `*${flag}${explanation}`
    return `*${flag}${flag.startsWith('--') ? '=' : '+'}${explanation}:value:${actionOf(value)}`
  })
}

/** An empty list offers nothing. An empty action would too, but it also keeps zsh from inserting an option. */
function actionOf(offer: Offer): string {
  if (offer.type === 'words') return `(${offer.words.join(' ')})`
  return { nothing: '()', files: '_files', directories: '_files -/', programs: ' _command_names -e' }[offer.type]
}

function functionName({ path }: CommandOutline): string {
  return `_${path.replaceAll(' ', '_')}`
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`
}
