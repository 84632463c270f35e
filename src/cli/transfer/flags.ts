// The options that several transfer commands share.

import type { Command } from 'commander'
import type { Level } from '../../core/membership/bucket-settings.ts'
import { integer, level, secondsUpTo } from '../flag-values.ts'
import type { NodeFlags } from '../node-command.ts'

export interface TransferFlags extends NodeFlags {
  /** In seconds. */
  readonly retryFor: number
  readonly quiet?: boolean
}

export interface WriteFlags extends TransferFlags {
  readonly concurrency: number
  readonly w?: Level
  readonly failuresMax: number
}

function addTransferFlags(command: Command): Command {
  return command
    .option(
      '--retry-for <duration>',
      'how long to retry a request after transient failures; a number is seconds',
      secondsUpTo(3600),
      30,
    )
    .option('-q, --quiet', 'show no progress')
    .addHelpText(
      'after',
      '\n--url may name several nodes, separated by commas. The other members are found through them.',
    )
}

/** For export and backup. */
export function addReadFlags(command: Command): Command {
  command
    .option('--resume', 'continue the partial file of an interrupted run')
    .option('-r, --r <count>', 'replicas that each read waits for (default: enough to see every strict write)', level)
  return addTransferFlags(command)
}

/** For import and restore. */
export function addWriteFlags(command: Command): Command {
  command
    .option('-w, --w <count>', 'replicas that each put waits for: a number, one, quorum or all', level)
    .option('--concurrency <count>', 'number of records in flight', integer(1, 1024), 1024)
    .option('--failures-max <count>', 'stop after this many failed items', integer(1, 1_000_000_000), 100)
  return addTransferFlags(command)
}
