// `quorate archive`: adds a point to a directory every minute, for `history`, `restore` and `undo`.

import type { Command } from 'commander'
import type { CommandIo } from '../terminal/command-io.ts'
import { collect, secondsUpTo } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addMetricsFlags } from '../transfers/metrics-flags.ts'
import { addTransferFlags } from '../transfers/transfer-command.ts'

const DAY_SECONDS = 86_400
const KEEP_SECONDS_MAX = 3650 * DAY_SECONDS

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<directory>', 'the archive, which is created if it is missing')
    .option('--every <duration>', 'the time between two points (default: 1m)', secondsUpTo(DAY_SECONDS))
    .option('--keep-all <duration>', 'how long every point stays (default: 2d)', secondsUpTo(KEEP_SECONDS_MAX))
    .option('--keep <duration>', "how long each day's first point stays (default: 14d)", secondsUpTo(KEEP_SECONDS_MAX))
    .option(
      '--bucket <bucket>',
      "only this bucket, or those that match a pattern such as 'acme.*' (repeatable)",
      collect,
    )
    .option('--once', 'add one point, or ask the running archive for one, and exit')
    .addHelpText(
      'after',
      `
Each point has what a backup at that time would have, but of a cache only the settings.
A bucket with the setting changesSeconds costs a point only its changes; all keys of the others are read.
Points are delayed if they would take over a tenth of the nodes' time.
Without --keep or --keep-all, a longer time that the last point was given still applies.
The last daily point before a bucket lost half of its keys stays twice as long as --keep.
A gap between points adds at most an hour to their age, so a pause or a wrong clock deletes nothing.
The command pauses rather than leave less than a tenth of the file system free, or 5 GiB if that is less.`,
    )
  addTransferFlags(addMetricsFlags(command)).action(async (directory: string) => {
    const { runArchive } = await import('../transfers/archive-command.ts')
    await runArchive(directory, command, io)
  })
}
