// What the commands of the `transfer` module share: their options, and their access to the cluster and the terminal.

import type { Command } from 'commander'
import type { ClusterConnection } from '../../transfer/cluster-connection.ts'
import type { Environment, Warn } from '../../transfer/environment.ts'
import {
  type CommandIo,
  print,
  printIfRead,
  printJson,
  printRawIfRead,
  printStatus,
  warn,
} from '../terminal/command-io.ts'
import { credentialsOf } from '../connection/credentials.ts'
import { integer, level, secondsUpTo } from '../arguments/flag-values.ts'
import { type NodeFlags, originsOf } from '../connection/node-command.ts'
import { startProgress } from '../terminal/progress.ts'

interface TransferFlags extends NodeFlags {
  /** In seconds. */
  readonly retryFor: number
  readonly quiet?: boolean
}

export async function openConnection(
  flags: TransferFlags,
  io: CommandIo,
  onWarning: Warn,
  knownId?: string,
): Promise<ClusterConnection> {
  const { ClusterConnection } = await import('../../transfer/cluster-connection.ts')
  const origins = originsOf(flags, io)
  return ClusterConnection.open(origins, await credentialsOf(flags, io), flags.retryFor * 1000, onWarning, knownId)
}

export function environmentOf(command: Command, io: CommandIo): Environment {
  const flags = command.optsWithGlobals<TransferFlags>()
  return {
    connect: (knownId) => openConnection(flags, io, (line) => warn(io, line), knownId),
    input: io.stdin,
    output: {
      isTerminal: io.stdout.isTTY === true,
      fd: io.stdout.fd,
      write: (data) => (io.stdout.isTTY ? printIfRead(io, data.toString()) : printRawIfRead(io, data)),
    },
    warn: (line) => warn(io, line),
    note: (line) => printStatus(io, line),
    hasPrintedMessages: () => (io.stderr.bytesWritten ?? 0) > 0,
    async summarize(json, text, usesOutput) {
      if (!usesOutput) await (flags.json ? printJson(io, json) : print(io, `${text}\n`))
      else if (flags.quiet) return
      else if (flags.json) await io.result.hold(json, (result) => printStatus(io, JSON.stringify(result)))
      else printStatus(io, text)
    },
    // A bar would mix with records that go to the same terminal.
    startProgress: (usesOutput = false) =>
      startProgress(io, flags.quiet === true || (usesOutput && io.stdout.isTTY === true)),
  }
}

export function addTransferFlags(command: Command): Command {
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

export const READ_HELP: string = `
If heavy writes end the snapshots, raise the nodes' --snapshot-bytes-max.

The result of --r 1 can lack acknowledged writes and deletes, and hold parts of
transactions and writes that were never committed, so keep the previous file.

The earlier FILE is kept under another name if the new one is incomplete, has no
snapshot, is of another cluster, or lacks many of a bucket's keys. Delete the
kept files yourself. A later run replaces only FILE.no-snapshot and FILE.keys-….

The summary goes to stderr if the output is stdout, a pipe or a device. With
--json it has these fields, which a backup file records too, unless it is unpacked:
  snapshot, snapshotAt  whether atomic buckets were read from a snapshot, and its time
  salvaged              some part was read with an --r that is too low for its bucket
  partial               some partitions had no complete replica within reach
  lost                  the number of keys that could not be read
  mayLackKeys           the cluster warned of lost keys`

/** For export and backup. */
export function addReadFlags(command: Command): Command {
  command
    .option('--resume', 'continue the partial file of an interrupted run')
    .option('--allow-empty', 'replace a file that holds keys even if a bucket is unknown, empty or left out')
    .option(
      '-r, --r <count>',
      'replicas that each read waits for; 1 saves what is left without a quorum (default: enough to see every strict write)',
      level,
    )
    .option('--require-snapshot', 'save nothing if the atomic buckets cannot be read from a snapshot')
    .option('--no-snapshot', 'read atomic buckets live, and accept parts of transactions')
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
