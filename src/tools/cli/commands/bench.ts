// `quorate bench`: generates load against a running cluster. In a clone it also lists and runs the repository's own
// benchmarks.

import { readdirSync } from 'node:fs'
import type { Command } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../../support/config/messages.ts'
import { runCloneScript } from '../clone-script.ts'
import { IS_CLONE, PROJECT_FOLDER } from '../clone.ts'
import { print, printStatus, type CommandIo } from '../terminal/command-io.ts'
import { addLoadFlags, runLoad } from '../bench/load-command.ts'
import { nodeFlags } from '../connection/node-command.ts'

const FOLDER = 'scripts/bench'
const USE_URL = '"quorate bench --url <url>" measures a running cluster'

export function register(command: Command, io: CommandIo): void {
  addLoadFlags(command)
  if (!IS_CLONE) {
    command.allowExcessArguments().action(async () => {
      const [name] = command.args
      if (name !== undefined) throw new UsageError(`bench takes no argument ${quote(name)}; ${USE_URL}`)
      await runLoad(command, io)
    })
    return
  }
  command
    .argument('[name]', "one of the repository's benchmarks; without a name or an option, they are listed")
    .argument('[arguments...]', 'arguments for that benchmark')
    .passThroughOptions()
    .action(async (name: string | undefined, args: readonly string[]) => {
      const hasOptions = command.options.some(
        (option) => command.getOptionValueSource(option.attributeName()) === 'cli',
      )
      if (name !== undefined) return runNamed(name, args, hasOptions, io)
      if (hasOptions || nodeFlags(command).url !== undefined) return runLoad(command, io)
      await print(io, `${benchmarks().join('\n')}\n`)
      printStatus(io, `"quorate bench <name>" runs one of these; ${USE_URL}`)
    })
}

async function runNamed(name: string, args: readonly string[], hasOptions: boolean, io: CommandIo): Promise<void> {
  const names = benchmarks()
  if (!names.includes(name))
    throw new UsageError(`there is no benchmark ${quote(name)}; there are: ${names.join(', ')}; ${USE_URL}`)
  if (hasOptions) throw new UsageError(`put the options of the benchmark "${name}" after its name`)
  await runCloneScript(`${FOLDER}/${name}.ts`, args, io)
}

function benchmarks(): string[] {
  return readdirSync(`${PROJECT_FOLDER}${FOLDER}`)
    .filter((file) => file.endsWith('.ts') && file !== 'run.ts')
    .map((file) => file.slice(0, -3))
    .toSorted()
}
