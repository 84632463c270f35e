// `quorate history`: lists the points of an archive, the keys that changed between two of them, or the states of one key.

import { type Command, Option } from 'commander'
import { CommandError, EXIT, UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import type { TimeRange } from '../../transfer/archive/history.ts'
import { time, TIME_HELP } from '../arguments/flag-values.ts'
import { type CommandIo, printExactJson, printIfRead, printStatus, warn } from '../terminal/command-io.ts'
import { printTable } from '../terminal/display.ts'

interface HistoryFlags extends TimeRange {
  readonly keys?: boolean
  readonly prefix?: string
  readonly json?: boolean
}

export function register(command: Command, io: CommandIo): void {
  command
    .argument('<directory>', 'an archive from "quorate archive"')
    .argument('[bucket]', "count only the keys of this bucket, or of a pattern such as 'acme.*'")
    .argument('[key]', 'show each state of this key, with the first point that has it')
    .option('--from <time>', 'leave out the points that ended earlier', time)
    .option('--to <time>', 'leave out the points that began later', time)
    .option('--keys', 'list the keys of the bucket that changed between --from and --to, for "undo --keys-from"')
    .option('--prefix <text>', 'with --keys, only those that start with this')
    .option('--json', 'print JSON')
    // A script may give this command the options that it gives to `archive`, `restore` and `undo`.
    .addOption(new Option('--url <address>').hideHelp())
    .on('option:url', () => warn(io, '--url has no effect on "quorate history"'))
    .addHelpText('after', `\n${TIME_HELP}\nThe deleted keys of a point include those that have expired.`)
    .action((directory: string, bucket?: string, key?: string) => {
      const flags = command.optsWithGlobals<HistoryFlags>()
      return (flags.keys ? listKeys : showHistory)(io, flags, directory, bucket, key)
    })
}

async function listKeys(
  io: CommandIo,
  flags: HistoryFlags,
  directory: string,
  bucket?: string,
  key?: string,
): Promise<void> {
  const { from, to, prefix, json } = flags
  if (bucket === undefined || key !== undefined || from === undefined || to === undefined)
    throw new UsageError('--keys needs a bucket, --from and --to, and takes no key')
  const { changedKeyLines } = await import('../../transfer/archive/history-keys.ts')
  const messages = { warn: (line: string) => warn(io, line), note: (line: string) => printStatus(io, line) }
  for await (const lines of changedKeyLines(directory, { from, to, bucket: [bucket], prefix, json }, messages))
    if (!(await printIfRead(io, lines))) return
}

async function showHistory(
  io: CommandIo,
  flags: HistoryFlags,
  directory: string,
  bucket?: string,
  key?: string,
): Promise<void> {
  if (flags.prefix !== undefined) throw new UsageError('--prefix needs --keys')
  const { Archive } = await import('../../transfer/archive/points.ts')
  const { hasBucket, mayHave, pointsWithin, rowOf, statesOf } = await import('../../transfer/archive/history.ts')
  const { listOf } = await import('../../transfer/archive/point-at.ts')
  let isDamaged = false
  const onFlaw = (line: string): void => {
    isDamaged = true
    warn(io, line)
  }
  const archive = await Archive.read(directory, onFlaw)
  if (bucket !== undefined && !(await hasBucket(archive, bucket)))
    throw new CommandError(`no point of ${quote(directory)} has a bucket that matches ${quote(bucket)}`, EXIT.notFound)
  const points = pointsWithin(archive, flags).filter((point) => bucket === undefined || mayHave(point, bucket))
  if (bucket === undefined || key === undefined) {
    const rows = points.map((point) => rowOf(point, bucket))
    const cells = rows.map(({ startedAt, endedAt, changed, deleted, isDaily, repeats, leftOut = [], isComplete }) => {
      const repeated = repeats.filter((name) => !leftOut.includes(name))
      const notes = [
        isDaily && 'daily',
        repeated.length > 0 && `repeats ${listOf(repeated)}`,
        leftOut.length > 0 && `lacks ${listOf(leftOut)}`,
        !isComplete && 'may lack keys',
      ]
      return [startedAt, endedAt, changed, deleted, notes.filter(Boolean).join(', ')]
    })
    await (flags.json
      ? printExactJson(io, rows)
      : printTable(io, ['started', 'ended', 'changed', 'deleted', 'note'], cells))
  } else {
    const states = await statesOf(archive, points, { bucket, key }, onFlaw)
    const rows = states.map(({ line, ...times }) => ({
      ...times,
      ...(line === null ? { key, deleted: true } : (JSON.parse(line) as object)),
    }))
    const cells = states.map(({ startedAt, endedAt, line }) => [startedAt, endedAt, line?.trimEnd() ?? '(no value)'])
    await (flags.json ? printExactJson(io, rows) : printTable(io, ['started', 'ended', 'state'], cells))
  }
  if (isDamaged)
    throw new CommandError('the archive is damaged; the points that need none of those files still restore')
}
