// `quorate simulate`: passes its arguments to the simulator's script, so the CLI does not import the simulator.

import type { Command } from 'commander'
import { runCloneScript } from '../clone-script.ts'

export function register(command: Command): void {
  command
    .argument('[arguments...]', 'arguments for the simulator; --help lists them')
    .helpOption(false)
    .allowUnknownOption()
    .passThroughOptions()
    .action(async (args: readonly string[]) => runCloneScript('scripts/simulate.ts', args))
}
