// `quorate backup`: writes all buckets and their settings to one compressed file with a checksum.

import type { Command } from 'commander'
import type { CommandIo } from '../terminal/command-io.ts'
import { collect } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addReadFlags, environmentOf, READ_HELP } from '../transfers/transfer-command.ts'

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<file>', 'the file to write; "-" is standard output')
    .option(
      '--bucket <bucket>',
      "only this bucket, or those that match a pattern such as 'acme.*' (repeatable)",
      collect,
    )
    .option('--base <file>', 'make a differential backup: store only what differs from this full backup')
    .addHelpText(
      'after',
      `
A backup includes every strict write that was acknowledged before it began.
Its atomic buckets come from one snapshot, so each transaction is in it whole or not at all.
Without a snapshot within --retry-for, the command saves live data and exits with 4.${READ_HELP}

A differential backup counts all keys that it has read in "keys". It adds
"changed" for the stored records, "gone" for the keys that its buckets have lost
since the base, "unreadable" for those that keep the base's value, and "base",
with its "file", "startedAt" and "sha256".`,
    )
  addReadFlags(command).action(async (file: string) => {
    const { runBackup } = await import('../../transfer/dump.ts')
    await runBackup(file, command.optsWithGlobals(), environmentOf(command, io))
  })
}
