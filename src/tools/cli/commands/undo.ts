// `quorate undo`: puts back the keys that changed in one stretch of time, from an archive.

import type { Command } from 'commander'
import { collect, time, TIME_HELP } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { askerOf } from '../terminal/confirm.ts'
import { addTransferFlags, environmentOf } from '../transfers/transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<directory>', 'an archive from "quorate archive"')
    .requiredOption('--from <time>', 'a time before the first change to undo', time)
    .requiredOption('--to <time>', 'a time after the last one', time)
    .requiredOption('--bucket <bucket>', 'a siblings, lww or atomic bucket (repeatable)', collect)
    .option('--prefix <text>', 'only the keys that start with this')
    .option('--prune', 'also delete the keys that were created then')
    .option('--skip-changed', 'go on although atomic keys have changed again, which can leave half a transaction')
    .option('--dry-run', 'change nothing, and show the stretch and its counts')
    .option('-y, --yes', 'undo without asking, as a script must')
    .addHelpText(
      'after',
      `
${TIME_HELP}
A key that has changed again since stays as it is, and the status is then 4.
After a failure, run the command again: keys that are back are not written twice.`,
    )
  addTransferFlags(command).action(async (directory: string, flags: { yes?: true; dryRun?: true }) => {
    const { runUndo } = await import('../../transfer/archive/undo.ts')
    const agrees = flags.dryRun ? null : askerOf(io, flags.yes)
    await runUndo(directory, command.optsWithGlobals(), { ...environmentOf(command, io), agrees })
  })
}
