// `quorate completion`: prints a script that lets a shell complete the commands of the catalogue.

import { Command } from 'commander'
import { print, type CommandIo } from '../terminal/command-io.ts'
import { bashScript } from '../completion/bash.ts'
import { fishScript } from '../completion/fish.ts'
import { outlineOf } from '../completion/outline.ts'
import { zshScript } from '../completion/zsh.ts'
import { oneOf } from '../arguments/flag-values.ts'

type Register = (command: Command, io: CommandIo) => void

/** The table of commands. `catalogue.ts` loads this file, so it passes the table in to avoid an import cycle. */
type Catalogue = readonly {
  readonly name: string
  readonly summary: string
  readonly load: () => Promise<{ readonly register: Register }>
}[]

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript }

const HELP_AFTER = `
The bash script needs bash 4 or newer. Save the script, and again after each upgrade:

  quorate completion bash > ~/.quorate.bash    then add "source ~/.quorate.bash" to ~/.bashrc
  quorate completion zsh > ~/.quorate.zsh      then add "source ~/.quorate.zsh" to ~/.zshrc, after compinit
  quorate completion fish > ~/.config/fish/completions/quorate.fish`

export function registerFor(catalogue: Catalogue): Register {
  return (command, io) => {
    command
      .argument('<shell>', 'bash, zsh or fish', oneOf(Object.keys(SCRIPTS)))
      .addHelpText('after', HELP_AFTER)
      .action(async (shell: keyof typeof SCRIPTS) => {
        const program = await wholeProgram(catalogue, command.parent?.options ?? [], io)
        await print(io, SCRIPTS[shell](outlineOf(program)))
      })
  }
}

/** Builds a second commander program with all commands, because the running one has loaded only `completion`. */
async function wholeProgram(catalogue: Catalogue, globalOptions: Command['options'], io: CommandIo): Promise<Command> {
  const program = new Command('quorate').enablePositionalOptions()
  for (const option of globalOptions) program.addOption(option)
  for (const { name, summary, load } of catalogue) {
    const { register } = await load()
    register(program.command(name).description(summary), io)
  }
  return program
}
