// Runs `quorate restore`. It checks the whole file, plans without changing anything, and only then configures buckets,
// writes keys and prunes, in that order. All passes over the file use one descriptor. The steps are in `restore/`.

import { CommandError, EXIT } from '../command/exit-status.ts'
import { escapeText, quote } from '../command/text.ts'
import { BackupFile } from './backup-format.ts'
import type { BucketEntry } from './buckets.ts'
import { warnOfEvictions } from './evictions.ts'
import { BrokenInput } from './input/item.ts'
import { checkFitForPruning, checkPacking, type Contents, describe, verify, warnOfCaveats } from './restore/contents.ts'
import { KeyFilter } from './restore/key-filter.ts'
import { load } from './restore/load.ts'
import { checkOptions, type RestoreOptions, withPrefix } from './restore/options.ts'
import { Pruner } from './restore/prune.ts'
import { questionOf } from './restore/question.ts'
import { Report } from './restore/report.ts'
import type { RestoreEnvironment, Run } from './restore/run.ts'
import { openScratch } from './restore/scratch.ts'
import { configureTargets, planTargets, type Target } from './restore/settings.ts'
import { openBase, withBase } from './restore/with-base.ts'
import { raiseRevisions } from './revisions.ts'
import { openBackup } from './source.ts'

export async function runRestore(file: string, options: RestoreOptions, env: RestoreEnvironment): Promise<void> {
  checkOptions(options)
  await using baseHandle = await openBase(file, options, env)
  await using handle = await openBackup(file, env)
  const backup = await withBase(new BackupFile(handle, (await handle.stat()).size), file, baseHandle, options, env)
  const filter = await KeyFilter.of(options, env)
  const contents = await verify(backup, file, filter, options, env)
  if (options.prune) checkFitForPruning(contents, env)
  checkPacking(contents.packing, file, options, env)
  const sources = chosenBuckets(contents, options)
  warnOfCaveats(contents.caveats, env)
  // Without `await`, a failure would count as unhandled while the file is being closed.
  if (options.verify) return await describe(contents, file, options, env)
  await using connection = await env.connect()
  const run: Run = { file, backup, filter, contents, connection, options, env }
  const planned = await planTargets(connection, sources, options, env.warn)
  warnOfTargets(run, planned)
  try {
    await (options.prune ? restoreAndPrune(run, planned) : restore(run, planned, null))
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`restore incomplete, because the backup has changed: ${escapeText(error.message)}`)
  }
}

/**
 * Returns the backup's buckets to restore. `--prefix` without `--bucket` chooses only those that have matching keys, so
 * that no other bucket is created.
 */
function chosenBuckets({ header, counts }: Contents, { bucket: names, prefix }: RestoreOptions): BucketEntry[] {
  if (names === undefined)
    return header.buckets.filter(({ name }) => prefix === undefined || counts.get(name)?.keys !== 0)
  const absent = names.find((name) => !counts.has(name))
  if (absent === undefined) return header.buckets.filter(({ name }) => names.includes(name))
  const present = [...counts.keys()].map(quote).join(', ') || 'none'
  throw new CommandError(`the backup has no bucket ${quote(absent)}; it has ${present}`, EXIT.notFound)
}

function warnOfTargets({ contents, options, env }: Run, targets: readonly Target[]): void {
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

async function restoreAndPrune(run: Run, planned: readonly Target[]): Promise<void> {
  await using setFile = await openScratch()
  await using listFile = await openScratch()
  const pruner = new Pruner(run, planned, setFile, listFile)
  const deletes = await pruner.plan()
  const { agrees } = run.env
  if (agrees !== null) {
    const question = await questionOf(run, planned, deletes)
    if (question !== null && !(await agrees(question))) throw new CommandError('nothing was restored or deleted')
  }
  await restore(run, planned, pruner)
}

async function restore(run: Run, planned: readonly Target[], pruner: Pruner | null): Promise<void> {
  const targets = run.options.dryRun ? planned : await prepareCluster(run, planned)
  const report = new Report(run, targets)
  await load(run, targets, report, pruner)
  if (report.tally.failed === 0) {
    await run.connection.confirm()
    await pruner?.prune(targets, report)
    for (const { bucket } of run.options.dryRun ? [] : targets)
      await warnOfEvictions(run.connection, bucket, report.storedIn.get(bucket.name) ?? 0, run.env.warn)
  }
  await report.finish()
}

async function prepareCluster({ connection, contents, env }: Run, planned: readonly Target[]): Promise<Target[]> {
  const targets = await configureTargets(connection, planned, env.warn)
  if (targets.some(({ bucket }) => bucket.isAtomic)) await raiseRevisions(connection, contents.header, env.warn)
  return targets
}
