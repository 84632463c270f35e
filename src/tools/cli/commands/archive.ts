// `quorate archive`: adds a point to a directory every minute, for `history`, `restore` and `undo`.

import { type Command, InvalidArgumentError } from 'commander'
import { unquote } from '../../../support/config/units.ts'
import { durationMsOf } from '../../../support/duration.ts'
import type { CommandIo } from '../terminal/command-io.ts'
import { collect, secondsUpTo } from '../arguments/flag-values.ts'
import { addNodeFlags } from '../connection/node-command.ts'
import { addMetricsFlags } from '../transfers/metrics-flags.ts'
import { addTransferFlags } from '../transfers/transfer-command.ts'

const DAY_SECONDS = 86_400
const KEEP_DAYS_MAX = 3650

/** Other backup tools read `30` as days and `6m` as months. Here they would be so short that all daily points went. */
function keep(text: string): number {
  const units = unquote(text).match(/[a-z]+/gi) ?? []
  const seconds = units.every((unit) => /^[hdw]/i.test(unit)) ? keptSecondsOf(text) : null
  if (seconds !== null) return seconds
  throw new InvalidArgumentError(
    `Expected hours, days or weeks up to ${KEEP_DAYS_MAX}d, such as 36h, 14d or 4w; a month is 30d, and a year 365d.`,
  )
}

function keepAll(text: string): number {
  const seconds = unquote(text) === '0' ? 0 : keptSecondsOf(text)
  if (seconds !== null) return seconds
  throw new InvalidArgumentError(`Expected a duration with a unit up to ${KEEP_DAYS_MAX}d, such as 90min, 12h or 2d.`)
}

/** Null for a bare number too. */
function keptSecondsOf(text: string): number | null {
  const ms = durationMsOf(unquote(text))
  return ms !== null && ms <= KEEP_DAYS_MAX * DAY_SECONDS * 1000 ? Math.round(ms) / 1000 : null
}

export function register(command: Command, io: CommandIo): void {
  addNodeFlags(command)
    .argument('<directory>', 'the archive, which is created if it is missing')
    .option('--every <duration>', 'the time between two points (default: 1m)', secondsUpTo(DAY_SECONDS))
    .option('--keep-all <duration>', 'how long every point stays (default: 2d, or a shorter --keep)', keepAll)
    .option('--keep <duration>', "how long each day's first point stays, in h, d or w (default: 14d)", keep)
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
A point repeats a bucket from the point before if it cannot be read, or if reading it that often
would take over a tenth of a node's time. Each day's first point and --once read every bucket that they can.
What undo has saved also stays for --keep, which is never shorter than --keep-all.
Without --keep or --keep-all, a longer time that the last point was given still applies.
The last daily point before a bucket lost half of its keys stays twice as long as --keep.
A pause or a jump of the clock ages the points by about a day at most, or by their usual interval if that is longer.
The command pauses rather than leave less than a tenth of the file system free, or 5 GiB if that is less.`,
    )
  addTransferFlags(addMetricsFlags(command)).action(async (directory: string) => {
    const { runArchive } = await import('../transfers/archive-command.ts')
    await runArchive(directory, command, io)
  })
}
