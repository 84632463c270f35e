// Writes the completion script for fish: a `complete` line for each subcommand, option and argument, with a condition
// on where the cursor is.

import { type CommandOutline, flatten, type Offer, type OptionOutline } from './outline.ts'

export function fishScript(program: CommandOutline): string {
  const commands = flatten(program)
  const valued = commands.flatMap(({ path, options }) =>
    options.filter(({ value }) => value !== null).flatMap(({ flags }) => flags.map((flag) => `${path} ${flag}`)),
  )
  return `# Completion of quorate for fish. Save it as ~/.config/fish/completions/quorate.fish.

set -g __quorate_commands ${commands.map(({ path }) => quoted(path)).join(' ')}
set -g __quorate_valued ${valued.map(quoted).join(' ')}

# Succeeds if the cursor is in this command. With a comparison, the number of arguments before it must pass that too.
function __quorate_in --argument-names wanted comparison position
    set -l command quorate
    set -l operands 0
    set -l is_value false
    set -l options_ended false
    for word in (commandline -opc)[2..]
        if $is_value
            set is_value false
        else if not $options_ended; and test "$word" = --
            set options_ended true
        else if not $options_ended; and string match -qr -- '^-.' $word
            contains -- "$command $word" $__quorate_valued; and set is_value true
        else if contains -- "$command $word" $__quorate_commands
            set command "$command $word"
        else
            set operands (math $operands + 1)
        end
    end
    test "$command" = "$wanted"; or return 1
    test -z "$comparison"; or test $operands $comparison $position
end

complete -c quorate -e
complete -c quorate -f
${commands.flatMap(linesOf).join('\n')}
`
}

function linesOf({ path, subcommands, options, operands, rest }: CommandOutline): string[] {
  const when = (comparison = ''): string => `complete -c quorate -n "__quorate_in ${quoted(path)}${comparison}"`
  const lines = [
    ...subcommands.map(({ name, summary }) => `${when(' -eq 0')} -a ${name} -d ${quoted(summary)}`),
    ...options.map((option) => `${when()} ${optionWords(option)}`),
  ]
  for (const [position, offer] of operands.entries()) {
    if (offer.type !== 'nothing') lines.push(`${when(` -eq ${position}`)} ${offerWords(offer)}`)
  }
  if (rest.type !== 'nothing') lines.push(`${when(` -ge ${operands.length}`)} ${offerWords(rest)}`)
  return lines
}

function optionWords({ flags, summary, value }: OptionOutline): string {
  const names = flags.map((flag) => (flag.startsWith('--') ? `-l ${flag.slice(2)}` : `-s ${flag.slice(1)}`))
  const taken = value === null ? [] : ['-r', offerWords(value)]
  return [...names, ...taken, '-d', quoted(summary)].join(' ')
}

function offerWords(offer: Offer): string {
  if (offer.type === 'words') return `-f -a ${quoted(offer.words.join(' '))}`
  return {
    nothing: '-f',
    files: '-F',
    directories: "-f -a '(__fish_complete_directories)'",
    programs: "-f -a '(__fish_complete_command)'",
  }[offer.type]
}

function quoted(text: string): string {
  return `'${text.replaceAll(/['\\]/g, '\\$&')}'`
}
