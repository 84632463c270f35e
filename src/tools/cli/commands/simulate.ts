// `quorate simulate`: tests a merge function in the simulator. In a clone it passes its arguments to the simulator's
// script, which does the same for `--merge` and has further modes for those who work on Quorate.

import { type Command, Option } from 'commander'
import { CommandError, EXIT, UsageError } from '../../command/exit-status.ts'
import { escapeText } from '../../command/text.ts'
import { runCloneScript } from '../clone-script.ts'
import { IS_CLONE } from '../clone.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { integer } from '../arguments/flag-values.ts'
import { MERGE_CONTRACT, simulateMerge } from '../merge-simulation.ts'
import { MERGE_SEEDS_DEFAULT, parseSeeds } from '../arguments/seed-range.ts'

interface Flags {
  readonly merge: string
  readonly seeds: string
  readonly seed?: number
}

export function register(command: Command, io: CommandIo): void {
  if (IS_CLONE) return passToScript(command, io)
  const seed = new Option('--seed <number>', 'run only this seed').argParser(integer(0, Number.MAX_SAFE_INTEGER))
  command
    .requiredOption('--merge <file>', 'the module that exports your merge function')
    .option('--seeds <from..to>', 'run these seeds, each with operations and faults of its own', MERGE_SEEDS_DEFAULT)
    .addOption(seed.conflicts('seeds'))
    .addHelpText('after', `\n${MERGE_CONTRACT}`)
    .action(async (flags: Flags) => {
      const seeds = flags.seed === undefined ? parseSeeds(flags.seeds) : { from: flags.seed, count: 1 }
      if (typeof seeds === 'string') throw new UsageError(escapeText(seeds))
      const status = await simulateMerge(flags.merge, seeds, io)
      if (status !== EXIT.done) throw new CommandError('', status)
    })
}

function passToScript(command: Command, io: CommandIo): void {
  command
    .argument('[arguments...]', 'arguments for the simulator; --help lists them')
    .helpOption(false)
    .allowUnknownOption()
    .passThroughOptions()
    .action(async (args: readonly string[]) => runCloneScript('scripts/simulate/run.ts', args, io))
}
