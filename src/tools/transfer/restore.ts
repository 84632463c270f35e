// Runs `quorate restore`. It checks the whole file, plans without changing anything, and only then configures buckets,
// writes keys and prunes, in that order. All passes over the file use one descriptor. The steps are in `restore/`.

import { stat } from 'node:fs/promises'
import { messageOf } from '../../errors.ts'
import { CommandError, EXIT, UsageError } from '../command/exit-status.ts'
import { hintsWarning } from '../command/hints-warning.ts'
import { escapeText, quote } from '../command/text.ts'
import { checkAges, type OpenPoint, openPoint, warnOfLeftOut, warnOfRepeats } from './archive/point-at.ts'
import { BackupFile } from './backup-format.ts'
import { bucketsToWrite, chooses, isPattern } from './bucket-patterns.ts'
import { hasPendingHints } from './bucket-reader.ts'
import type { BucketEntry } from './buckets.ts'
import type { Warn } from './environment.ts'
import { evictionWarning } from './evictions.ts'
import { BrokenInput } from './input/item.ts'
import {
  checkFitForPruning,
  checkPacking,
  type BackupContents,
  describe,
  verify,
  warnOfCaveats,
} from './restore/contents.ts'
import { KeyFilter } from './restore/key-filter.ts'
import { checkLaterRecords } from './restore/later-records.ts'
import { load } from './restore/load.ts'
import { checkOptions, type Request, type RestoreOptions, withPrefix } from './restore/options.ts'
import { Pruner } from './restore/prune.ts'
import { questionOf } from './restore/question.ts'
import { Report } from './restore/report.ts'
import type { RestoreEnvironment, RestoreRun } from './restore/run.ts'
import { openScratch } from './restore/scratch.ts'
import { configureTargets, planTargets, setQuotas, type RestoreTarget } from './restore/settings.ts'
import { openBase, withBase } from './restore/with-base.ts'
import { raiseRevisions } from './revisions.ts'
import { openBackup } from './source.ts'

export async function runRestore(file: string, options: RestoreOptions, env: RestoreEnvironment): Promise<void> {
  checkOptions(options)
  const request = { file, options, env }
  await using files = new AsyncDisposableStack()
  const source = await openSource(request, files)
  const { backup } = source
  const filter = await KeyFilter.of(options, env)
  const contents = { ...(await verify(backup, filter, request)), ...('point' in source && { point: source.point }) }
  if (options.prune) checkFitForPruning(contents, env)
  checkPacking(contents.packing, request)
  warnOfLeftOut(contents.header, request)
  const sources = chosenBuckets(contents, request)
  const names = sources.map(({ name }) => name)
  if ('point' in source) checkAges(source, names, request)
  else warnOfRepeats(contents.header, names, env)
  warnOfCaveats(contents.caveats, env)
  // Without `await`, a failure would count as unhandled while the file is being closed.
  if (options.verify) return await describe(contents, request)
  await using connection = await env.connect()
  const run: RestoreRun = { ...request, backup, filter, contents, connection }
  const planned = await planTargets(run, sources)
  warnOfTargets(run, planned)
  try {
    if (options.overwrite) await checkLaterRecords(run, planned)
    await (options.prune ? restoreAndPrune(run, planned) : restore(run, planned, null))
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`restore incomplete, because the backup has changed: ${escapeText(error.message)}`)
  }
}

/** Opens a backup with its base, or a point of an archive. */
async function openSource(request: Request, files: AsyncDisposableStack): Promise<OpenPoint | { backup: BackupFile }> {
  const { file, options, env } = request
  if (file !== '-' && (await stat(file).catch(() => null))?.isDirectory()) {
    if (options.base !== undefined) throw new UsageError(`${quote(file)} is an archive; leave out --base`)
    return await openPoint(request, files)
  }
  if (options.at !== undefined) throw new UsageError('--at needs the directory of an archive')
  const baseHandle = files.use(await openBase(request))
  const handle = files.use(await openBackup(file, env))
  return { backup: await withBase(new BackupFile(handle, (await handle.stat()).size), baseHandle, request) }
}

/**
 * Returns the backup's buckets to restore. `--prefix` without `--bucket` chooses only those that have matching keys, so
 * that no other bucket is created.
 */
function chosenBuckets({ header, counts }: BackupContents, { options, env }: Request): BucketEntry[] {
  const { bucket: names, prefix, into } = options
  if (names === undefined)
    return header.buckets.filter(({ name }) => prefix === undefined || counts.get(name)?.keys !== 0)
  const saved = [...counts.keys()]
  const chosen = new Set(names.flatMap((name) => savedBucketsFor(name, saved, env.warn)))
  if (into !== undefined && chosen.size > 1)
    throw new UsageError(
      `--into takes one bucket, but --bucket matches ${[...chosen].map(quote).join(', ')}; name one of them`,
    )
  return header.buckets.filter(({ name }) => chosen.has(name))
}

/** Throws if the name or pattern matches none of the `saved` buckets. */
function savedBucketsFor(name: string, saved: readonly string[], warn: Warn): string[] {
  const buckets = bucketsToWrite(name, saved)
  if (buckets.length === 0) {
    const wanted = `${isPattern(name) ? 'that matches ' : ''}${quote(name)}`
    const present = saved.map(quote).join(', ') || 'none'
    throw new CommandError(`the backup has no bucket ${wanted}; it has ${present}`, EXIT.notFound)
  }
  if (buckets.length < saved.filter((bucket) => chooses([name], bucket)).length)
    warn(
      `the backup has a bucket named ${quote(name)}, so only that one is chosen; ${quote(name.replace('*', '**'))} chooses all that match`,
    )
  return buckets
}

function warnOfTargets({ contents, options, env }: RestoreRun, targets: readonly RestoreTarget[]): void {
  const expectsKeys = options.prefix !== undefined || options.prune
  const noKey = `the backup has no key${withPrefix(options)}`
  if (expectsKeys && targets.length === 0) env.warn(noKey)
  for (const { source, bucket } of targets) {
    const { keys = 0, values = 0 } = contents.counts.get(source.name) ?? {}
    if (expectsKeys && keys === 0) env.warn(`${noKey} in ${quote(source.name)}`)
    if (!bucket.hasSiblings && values > keys)
      env.warn(`${quote(bucket.name)} keeps no siblings, so each key gets only its newest value`)
  }
}

async function restoreAndPrune(run: RestoreRun, planned: readonly RestoreTarget[]): Promise<void> {
  const { connection, contents } = run
  const [saved, live] = [contents.header.clusterId, connection.clusterId].map(quote)
  if (saved !== live) run.env.warn(`the backup is of another cluster: it has the id ${saved}, and this one has ${live}`)
  const flaws: string[] = []
  for (const { bucket } of planned)
    if (await hasPendingHints(connection, bucket))
      flaws.push(hintsWarning(bucket.name, 'keys and values that the backup lacks may come back'))
  await using cleanUp = new AsyncDisposableStack()
  const keys = planned.reduce((sum, { source }) => sum + (contents.counts.get(source.name)?.keys ?? 0), 0)
  const pruner = new Pruner(run, planned, await openScratch(cleanUp), keys)
  const deletes = await pruner.plan()
  const { agrees } = run.env
  if (agrees !== null) {
    const question = await questionOf(run, planned, deletes)
    if (question !== null && !(await agrees(question))) throw new CommandError('nothing was restored or deleted')
  }
  await restore(run, planned, pruner)
  if (flaws.length > 0) throw new CommandError(flaws.join('\n'))
}

async function restore(run: RestoreRun, planned: readonly RestoreTarget[], pruner: Pruner | null): Promise<void> {
  const { connection, contents, options, env } = run
  const targets = options.dryRun ? planned : await configureTargets(run, planned)
  const report = new Report(run, targets)
  try {
    if (!options.dryRun && targets.some(({ bucket }) => bucket.isAtomic))
      await raiseRevisions(connection, contents.header, env.warn)
    await load(run, targets, report, pruner)
  } catch (error) {
    // Another run would keep the bucket's settings, so one that fails sets the quotas too, if it can.
    if (!options.dryRun) await setQuotas(run, planned).catch((cause: unknown) => env.warn(messageOf(cause)))
    throw error
  }
  if (!options.dryRun) await setQuotas(run, planned)
  if (report.tally.failed === 0) {
    await connection.confirm()
    await pruner?.prune(targets, report)
    for (const { bucket } of options.dryRun ? [] : targets) {
      const warning = await evictionWarning(connection, bucket, report.storedIn.get(bucket.name) ?? 0)
      if (warning !== null) env.warn(warning)
    }
  }
  await report.finish()
}
