// `quorate history`: lists the points of an archive, or the states of one key in them.

import { type Command, Option } from 'commander'
import { CommandError } from '../../command/exit-status.ts'
import type { Stretch } from '../../transfer/archive/history.ts'
import { time, TIME_HELP } from '../arguments/flag-values.ts'
import { type CommandIo, printExactJson, warn } from '../terminal/command-io.ts'
import { printTable } from '../terminal/display.ts'

export function register(command: Command, io: CommandIo): void {
  command
    .argument('<directory>', 'an archive from "quorate archive"')
    .argument('[bucket]', 'count only the keys of this bucket')
    .argument('[key]', 'show each state of this key, with the first point that has it')
    .option('--from <time>', 'leave out the points that ended earlier', time)
    .option('--to <time>', 'leave out the points that began later', time)
    .option('--json', 'print JSON')
    // A script may give this command the options that it gives to `archive`, `restore` and `undo`.
    .addOption(new Option('--url <address>').hideHelp())
    .on('option:url', () => warn(io, '--url has no effect on "quorate history"'))
    .addHelpText('after', `\n${TIME_HELP}\nThe deleted keys of a point include those that have expired.`)
    .action((directory: string, bucket?: string, key?: string) =>
      showHistory(io, command.optsWithGlobals(), directory, bucket, key),
    )
}

async function showHistory(
  io: CommandIo,
  flags: Stretch & { readonly json?: boolean },
  directory: string,
  bucket?: string,
  key?: string,
): Promise<void> {
  const { Archive, covers } = await import('../../transfer/archive/points.ts')
  const { pointsWithin, rowOf, statesOf } = await import('../../transfer/archive/history.ts')
  let isDamaged = false
  const onFlaw = (line: string): void => {
    isDamaged = true
    warn(io, line)
  }
  const archive = await Archive.read(directory, onFlaw)
  const points = pointsWithin(archive, flags).filter((point) => bucket === undefined || covers(point, bucket))
  if (bucket === undefined || key === undefined) {
    const rows = points.map((point) => rowOf(point, bucket))
    const cells = rows.map(({ startedAt, endedAt, changed, deleted, isDaily, repeats, isComplete }) => {
      const notes = [isDaily && 'daily', repeats.length > 0 && 'no snapshot', !isComplete && 'may lack keys']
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
