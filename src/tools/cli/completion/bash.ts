// Writes the completion script for bash: one function that reads the line, and tables of the commands.

import { type CommandOutline, flatten, type Offer } from './outline.ts'

/**
 * Bash splits words at `=` and `:`, as in `--url=host:7480`, so the function first joins the pieces that no space
 * separates. It leaves file names to readline, which knows how to quote them.
 */
const READ_LINE = `_quorate() {
  local line=$COMP_LINE words=() piece i
  for ((i = 0; i <= COMP_CWORD; i++)); do
    piece=\${COMP_WORDS[i]}
    if ((i == 0)) || [[ $line == [[:space:]]* ]]; then words+=("$piece"); else words[\${#words[@]} - 1]+=$piece; fi
    line=\${line#*"$piece"}
  done

  local command=quorate commands switches valued option= operands=0 options_ended= word
  _quorate_command
  for word in "\${words[@]:1:\${#words[@]}-2}"; do
    if [[ $option ]]; then option=
    elif [[ ! $options_ended && $word == -- ]]; then options_ended=yes
    elif [[ ! $options_ended && $word == -?* ]]; then [[ " $valued " == *" $word "* ]] && option=$word
    elif [[ " $commands " == *" $word "* ]]; then command+=" $word"; _quorate_command
    else operands=$((operands + 1))
    fi
  done

  local typed=\${words[\${#words[@]} - 1]} offer= choices=
  if [[ $option ]]; then _quorate_offer "$option"
  elif [[ ! $options_ended && $typed == --*=* ]]; then _quorate_offer "\${typed%%=*}"
  elif [[ ! $options_ended && $typed == -* ]]; then choices="$switches $valued"
  elif [[ $commands ]]; then choices=$commands
  else
    _quorate_offer "$operands"
    # In name=value, readline replaces only the value.
    if [[ $typed == *=* && $2 != *=* ]]; then
      choices=$(compgen -W "$choices" -- "\${typed%%=*}=")
      choices=\${choices//"\${typed%%=*}="/}
    fi
  fi

  COMPREPLY=()
  case $offer in
    files) compopt -o default 2>/dev/null ;;
    directories) compopt -o dirnames 2>/dev/null ;;
    programs) compopt -o default 2>/dev/null; COMPREPLY=($(compgen -c -- "$2")) ;;
    *) COMPREPLY=($(compgen -W "$choices" -- "$2")) ;;
  esac
  return 0
}`

export function bashScript(program: CommandOutline): string {
  const commands = flatten(program)
  return `# Completion of quorate for bash. Source this file in ~/.bashrc.

# Sets the subcommands of $command, its switches, and its options that take a value.
_quorate_command() {
  case $command in
${commands.map(commandCase).join('\n')}
  esac
}

# Sets what $command takes for an option, or as the argument at a position.
_quorate_offer() {
  case "$command $1" in
${commands.flatMap(offerCases).join('\n')}
  esac
}

${READ_LINE}

complete -F _quorate quorate
`
}

function commandCase({ path, subcommands, options }: CommandOutline): string {
  const names = subcommands.map(({ name }) => name)
  const switches = options.filter(({ value }) => value === null).flatMap(({ flags }) => flags)
  const valued = options.filter(({ value }) => value !== null).flatMap(({ flags }) => flags)
  return `    '${path}') commands='${names.join(' ')}' switches='${switches.join(' ')}' valued='${valued.join(' ')}' ;;`
}

function offerCases({ path, options, operands, rest }: CommandOutline): string[] {
  const cases: string[] = []
  const add = (pattern: string, offer: Offer): void => {
    const action = offer.type === 'words' ? `choices='${offer.words.join(' ')}'` : `offer=${offer.type}`
    cases.push(`    ${pattern}) ${action} ;;`)
  }
  for (const { flags, value } of options) {
    if (value !== null && value.type !== 'nothing') add(flags.map((flag) => `'${path} ${flag}'`).join(' | '), value)
  }
  for (const [position, offer] of operands.entries()) {
    // The pattern for the rest would match this position too.
    if (offer.type !== 'nothing' || rest.type !== 'nothing') add(`'${path} ${position}'`, offer)
  }
  if (rest.type !== 'nothing') add(`'${path} '[0-9]*`, rest)
  return cases
}
