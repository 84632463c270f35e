// Runs `quorate export` and `quorate backup`. Both write the records of some buckets as lines, and can continue from
// the end of any page. The steps are in `dump/`.

import { CommandError, UsageError } from '../command/exit-status.ts'
import { quote } from '../command/text.ts'
import { MAY_LACK_KEYS, SALVAGED } from './backup-format.ts'
import { type Destination, openDestination } from './destination.ts'
import { BaseReader } from './differential/base.ts'
import { checkBase, refuseForeignBase, refuseOverwritingBase } from './dump/base-checks.ts'
import { protectEarlierFile } from './dump/earlier-file.ts'
import { backupLayout, differentialLayout, exportLayout, type Layout } from './dump/layout.ts'
import { noteLosses, writeBuckets } from './dump/passes.ts'
import type { Position } from './dump/position.ts'
import { incomplete, report } from './dump/report.ts'
import { type DumpOptions, isSalvage, type DumpRun, snapshotPolicyOf } from './dump/run.ts'
import { SnapshotKeeper } from './dump/snapshot.ts'
import { refuseUnknownBuckets, requiringMatches } from './dump/unknown-bucket.ts'
import { type Environment, NO_PROGRESS } from './environment.ts'
import { openOutput } from './output.ts'
import { openBackup } from './source.ts'
import { Stopwatch } from './summary.ts'

const OTHER_FORMAT =
  /\.(?:[cpt]sv|tab|xls[bmx]?|ods|xml|html?|ya?ml|toml|sql|sqlite|parquet|avro|rdb|pdf|zip|tar|tgz|zst|bz2|xz|7z)(?:\.gz)?$/i

export function runExport(
  file: string,
  options: DumpOptions & { bucket: string; prefix?: string },
  env: Environment,
): Promise<void> {
  if (OTHER_FORMAT.test(file))
    throw new UsageError(`export writes JSON Lines, but ${quote(file)} names another format; use .jsonl or .jsonl.gz`)
  return dump(file, exportLayout(options.bucket, options.prefix ?? '', /\.gz$/i.test(file)), options, env)
}

export function runBackup(file: string, options: DumpOptions & { bucket?: string[] }, env: Environment): Promise<void> {
  return dump(file, backupLayout(options.bucket ?? [], isSalvage(options)), options, env)
}

type Request = Pick<DumpRun, 'file' | 'destination' | 'layout' | 'options' | 'policy'>

async function dump(file: string, layout: Layout, options: DumpOptions, env: Environment): Promise<void> {
  const policy = snapshotPolicyOf(options)
  await using destination = await openDestination(file, env)
  refuseUnfitStream(destination, layout, options)
  const request = { file, destination, layout, options, policy }
  if (destination.type === 'stream' && destination.getsMessages && layout.isCompressed)
    await copyInSilence(request, env)
  else await copyAllOrDifference(request, env)
}

function refuseUnfitStream(destination: Destination, layout: Layout, options: DumpOptions): void {
  if (destination.type === 'file') return
  if (options.resume === true) throw new UsageError('--resume needs a regular file to continue')
  if (destination.isTerminal && layout.isCompressed)
    throw new UsageError(`the ${layout.command} is compressed and is not shown on a terminal; name a file`)
}

/**
 * Copies without writing progress or a summary to stderr, which goes to the same place as the compressed data and would
 * corrupt it. Warnings must not be suppressed, so the command fails if it has printed any.
 */
async function copyInSilence(request: Request, env: Environment): Promise<void> {
  await copyAllOrDifference(request, {
    ...env,
    summarize: async (json, text, usesOutput) => (usesOutput ? undefined : env.summarize(json, text)),
    startProgress: async () => NO_PROGRESS,
  })
  if (env.hasPrintedMessages())
    throw new CommandError(
      `the ${request.layout.command} is damaged by a warning, because stderr goes to the same place; redirect stderr elsewhere`,
    )
}

async function copyAllOrDifference(request: Request, env: Environment): Promise<void> {
  const { file, destination, layout, options } = request
  if (options.base === undefined) return copy(request, env)
  await using handle = await openBackup(options.base, env)
  await refuseOverwritingBase(handle, file, destination, env)
  const base = await checkBase(handle, options.base, await env.startProgress(destination.type === 'stream'))
  await using reader = new BaseReader(base)
  await copy({ ...request, layout: differentialLayout(layout.names, isSalvage(options), base, reader) }, env)
}

async function copy(request: Request, env: Environment): Promise<void> {
  const { destination, options } = request
  const layout = requiringMatches(request.layout, options, env.warn)
  await using connection = await env.connect()
  connection.hasLowPriority = true
  if (layout.base !== undefined) refuseForeignBase(layout.base, connection.clusterId)
  if (destination.type === 'file') await refuseUnknownBuckets(destination.path, { ...request, connection })
  await using output = await openOutput(destination, layout.job(connection.clusterId), options.resume === true, env)
  await using keeper = new SnapshotKeeper(connection)
  const run: DumpRun = { ...request, layout, connection, output, keeper, stopwatch: new Stopwatch(), env }
  if (isSalvage(options)) env.warn(`the ${layout.command} ${SALVAGED}`)
  let position: Position
  try {
    position = await writeBuckets(run)
    await connection.confirm()
    await noteLosses(run, position)
    if (position.mayLackKeys)
      env.warn(
        `the ${layout.command} ${MAY_LACK_KEYS}; "quorate cluster" says which buckets to restore from an earlier backup`,
      )
    await layout.end(output, position)
    await output.finish((path) => protectEarlierFile(path, run, position))
  } catch (error) {
    keeper.release()
    throw await incomplete(error, run)
  }
  await report(run, position)
}
