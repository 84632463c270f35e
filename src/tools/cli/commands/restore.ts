// `quorate restore`: checks a backup, and loads it into a cluster.

import type { Command } from 'commander'
import type { CommandIo } from '../command-io.ts'
import { collect } from '../flag-values.ts'
import { addNodeFlags } from '../node-command.ts'
import { addWriteFlags, environmentOf } from '../transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<file>', 'a file from "quorate backup"; "-" reads standard input')
    .option(
      '--verify',
      'only check the file, and show what it holds and whether it is a snapshot; this needs no cluster',
    )
    .option('--unverified', 'accept a backup that was unpacked or packed again, and so has lost its checksum')
    .option('--bucket <bucket>', 'only this bucket (repeatable)', collect)
    .option('--overwrite', "replace other values and settings by the backup's (default: keep them)")
    .option('--keep-settings', 'configure no bucket, and restore into the buckets as they are')
    .addHelpText('after', '\nTo resume an interrupted restore, run it again: stored keys are not written twice.')
  addWriteFlags(command).action(async (file: string) => {
    const { runRestore } = await import('../../transfer/restore.ts')
    await runRestore(file, command.optsWithGlobals(), environmentOf(command, io))
  })
}
