// `quorate backup`: writes all buckets and their settings to one compressed file with a checksum.

import type { Command } from 'commander'
import type { CommandIo } from '../terminal/command-io.ts'
import { collect } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addReadFlags, environmentOf } from '../transfers/transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<file>', 'the file to write; "-" is standard output')
    .option('--bucket <bucket>', 'only this bucket (repeatable)', collect)
    .option('--base <file>', 'make a differential backup: store only what differs from this full backup')
    .addHelpText(
      'after',
      `
A backup includes every strict write that was acknowledged before it began.
Its atomic buckets come from one snapshot, so each transaction is in it whole or not at all.
Without a snapshot within --retry-for, the command saves live data and exits with 4.`,
    )
  addReadFlags(command).action(async (file: string) => {
    const { runBackup } = await import('../../transfer/dump.ts')
    await runBackup(file, command.optsWithGlobals(), environmentOf(command, io))
  })
}
