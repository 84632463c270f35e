// The top level of the CLI: finds the command, runs it, and maps its result or error to an exit status.

import { setImmediate as nextIteration } from 'node:timers/promises'
import { Command, CommanderError } from 'commander'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { isClosedPipe } from '../command/file-errors.ts'
import { escapeText, quote } from '../command/text.ts'
import { reasonOf, systemCode } from '../../server/io/system-error.ts'
import { changesSomething, COMMANDS, commandOf, OTHER_COMMANDS } from './catalogue.ts'
import {
  printJson,
  printRaw,
  processIo,
  printStatus,
  styled,
  warn,
  type CommandIo,
  type ProcessIo,
} from './terminal/command-io.ts'
import { JsonResult } from './terminal/json-result.ts'
import { readCommandLine } from './arguments/command-line.ts'
import { countAgesFrom } from './arguments/flag-values.ts'
import { refuseInvalidText } from './arguments/invalid-text.ts'
import { refuseDryRunKeptByNpm, refuseOptionsAsValues, refuseOptionsKeptByNpm } from './arguments/swallowed-options.ts'
import { addNodeFlags } from './connection/node-command.ts'
import { withoutUrlCredentials } from './connection/proxy-address.ts'
import { packageVersion } from './version.ts'

/** Runs one command line (without `node` and the script) to its end. Never throws; the result is the exit status. */
export async function run(argv: readonly string[], streams: ProcessIo = processIo()): Promise<number> {
  const io = { ...streams, result: new JsonResult() }
  let hasLostMessages = false
  io.stderr.on('error', (error) => (hasLostMessages ||= !isClosedPipe(error)))
  // Errors on stdout are ignored here, because `printRawIfRead` reports a failed write.
  io.stdout.on('error', () => {})
  const status = await execute(argv, io).then(
    () => EXIT.done,
    (error: unknown) => conclude(error, io),
  )
  // A stream emits its error after the write has returned.
  await nextIteration()
  // A command fails if it could not write to stderr, unless the reader had closed the pipe. `start` is exempt: a node
  // counts the lines that it cannot log, and its exit status says only how it has stopped.
  return status === EXIT.done && hasLostMessages && commandOf(argv) !== 'start' ? EXIT.failed : status
}

async function execute(argv: readonly string[], io: CommandIo): Promise<void> {
  // Commander cannot wait for a write, so its help and version are printed when it is done.
  let help = ''
  const program = await assemble(argv, io, (text) => (help += text))
  try {
    const { words, warnings } = readCommandLine(program, argv)
    for (const warning of warnings) warn(io, warning)
    await program.parseAsync([...words], { from: 'user' })
    await io.result.flush()
  } finally {
    if (help !== '') await printRaw(io, help)
  }
}

async function assemble(argv: readonly string[], io: CommandIo, writeOut: (text: string) => void): Promise<Command> {
  const startMs = Date.now()
  const program = new Command('quorate')
    .description('A leaderless, Dynamo-style key-value store with tunable quorums.')
    .version(packageVersion(), '-V, --version')
    .enablePositionalOptions()
    .showHelpAfterError('(add --help for the options)')
    .exitOverride()
    .configureOutput({
      writeOut,
      writeErr: (text) => void io.stderr.write(text),
      getOutHasColors: () => io.stdout.isTTY === true,
      getErrHasColors: () => io.stderr.isTTY === true,
      // Commander quotes the user's words unescaped. Keep only its own line break, which precedes a suggestion.
      outputError: (text) =>
        printError(
          io,
          withoutUrlCredentials(text)
            .trimEnd()
            .split(/\n(?=\(Did you mean [^\n]*$)/),
        ),
    })
  addNodeFlags(program)
  const chosen = commandOf(argv)
  for (const { name, summary, group, load } of COMMANDS) {
    const command = program.command(name).description(summary).helpGroup(group)
    if (name !== chosen) continue
    const { register } = await load()
    register(command, io)
    countAgesFrom(startMs, command)
    showUsageAfterError(command, 'quorate')
    refuseOptionsAsValues(command, argv)
    refuseOptionsKeptByNpm(command, argv, io.env)
    command.hook('preAction', (_command, parsed) => {
      if (changesSomething(name, parsed)) refuseDryRunKeptByNpm(io.env)
      refuseInvalidText(name, argv)
    })
  }
  program.commandsGroup(OTHER_COMMANDS).helpCommand(true)
  program.addHelpText('after', HELP_AFTER)
  return program
}

function showUsageAfterError(command: Command, parents: string): void {
  const path = `${parents} ${command.name()}`
  const node = command.options.some(({ long }) => long === '--url') ? '; --url host:port names the node' : ''
  command.showHelpAfterError(`Usage: ${path} ${command.usage()}\n(add --help for the options${node})`)
  for (const subcommand of command.commands) showUsageAfterError(subcommand, path)
}

function printError(io: CommandIo, lines: readonly string[]): void {
  for (const line of lines) printStatus(io, styled(io.stderr, 'red', line))
}

const HELP_AFTER = `
Exit status: 0 done, 1 the operation failed, 2 usage, 3 not found, 4 quorum not met.

  quorate dev --nodes 5                     a cluster on this machine
  quorate put greetings hello 'good day'    through the node at QUORATE_URL
  quorate get greetings hello --r 3`

async function printJsonOfFailure(error: unknown, io: CommandIo): Promise<void> {
  if (error instanceof CommandError && error.json instanceof Object) await printJson(io, error.json)
  await io.result.flush()
}

async function conclude(error: unknown, io: CommandIo): Promise<number> {
  // The command's own failure decides the status, even if its JSON cannot be written.
  await printJsonOfFailure(error, io).catch((failure: unknown) => conclude(failure, io))
  if (error instanceof CommanderError) {
    // Commander has already printed its message. Explicitly requested help or version output is a success.
    return ['commander.helpDisplayed', 'commander.version'].includes(error.code) || isHelpCommand(error)
      ? EXIT.done
      : EXIT.usage
  }
  if (error instanceof CommandError) {
    if (error.message !== '') printError(io, error.message.split('\n'))
    return error.status
  }
  if (error instanceof Error && systemCode(error) !== null && 'path' in error) {
    printError(io, [`cannot use ${quote(String(error.path))}: ${reasonOf(error)}`])
    return EXIT.failed
  }
  const { message, stack = message } = error instanceof Error ? error : new Error(String(error))
  printError(io, `quorate failed: ${stack.replace(message, () => escapeText(message))}`.split('\n'))
  return EXIT.failed
}

/**
 * Detects `quorate help get`. Commander uses the same code, with exit code 1, when it prints help because the command
 * is missing.
 */
function isHelpCommand(error: CommanderError): boolean {
  return error.code === 'commander.help' && error.exitCode === 0
}
