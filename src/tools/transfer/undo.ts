// Runs `quorate undo`: finds the two points around a stretch of time, plans without changing anything, asks, saves what
// it will replace, and then puts back what changed between those points. The steps are in `undo/`.

import { asResult, CommandError, EXIT, UsageError } from '../command/exit-status.ts'
import { counted, escapeText, quote } from '../command/text.ts'
import { getPoint } from './archive/archiver.ts'
import { Archive } from './archive/points.ts'
import { checkPrefixFlag } from './archive/stretch-changes.ts'
import { findStretches, NoLaterPoint, spanOf, type Stretch } from './archive/stretch.ts'
import { BrokenInput } from './input/item.ts'
import { KeyFilter } from './restore/key-filter.ts'
import type { RestoreEnvironment } from './restore/run.ts'
import { undoBucket } from './undo/bucket-undo.ts'
import { readChosenKeys } from './undo/chosen-keys.ts'
import { commandOf, type UndoOptions } from './undo/options.ts'
import { BucketPlan, type UndoRun } from './undo/plan.ts'
import { UndoReport } from './undo/report.ts'
import { saveReplaced } from './undo/save.ts'
import { checkNotDeleted, findTargets } from './undo/targets.ts'
import { refusalOf } from './undo/whole-transactions.ts'

interface FoundStretches {
  readonly archive: Archive
  readonly stretches: readonly Stretch[]
  /** Those that find these stretches again. */
  readonly options: UndoOptions
}

export async function runUndo(asked: UndoOptions, env: RestoreEnvironment): Promise<void> {
  const { directory, keysFrom } = asked
  checkPrefixFlag(asked.prefix)
  await using cleanUp = new AsyncDisposableStack()
  const chosen = keysFrom === undefined ? null : await readChosenKeys(keysFrom, env, cleanUp)
  try {
    const { archive, stretches, options } = await findOrEndStretches(asked, env, cleanUp)
    if (chosen !== null && stretches.length > 1)
      throw new UsageError(`--keys-from takes one bucket, but --bucket chooses ${stretches.length}`)
    const filter = await KeyFilter.of({ prefix: options.prefix ?? '' }, env)
    await using connection = await env.connect()
    if (stretches.some(({ earlier }) => earlier.point.clusterId !== connection.clusterId))
      throw new CommandError(`${quote(directory)} is the archive of another cluster; check --url`)
    const { featureLevel } = await connection.confirm()
    const { warn } = env
    const run = { archive, connection, featureLevel, options, filter, chosen, report: new UndoReport(warn), warn }
    await planAndUndo(run, stretches, env)
  } catch (error) {
    if (!(error instanceof BrokenInput)) throw error
    throw new CommandError(`a point of ${quote(directory)} cannot be read: ${escapeText(error.message)}`)
  }
}

/** If no point began after `--to`, it gets one. */
async function findOrEndStretches(
  asked: UndoOptions,
  env: RestoreEnvironment,
  cleanUp: AsyncDisposableStack,
): Promise<FoundStretches> {
  const earlier = await Archive.read(asked.directory, env.warn)
  const found = await findStretches(earlier, asked, cleanUp).catch(asResult(NoLaterPoint))
  if (!(found instanceof NoLaterPoint)) return { archive: earlier, stretches: found, options: asked }
  if (asked.to > Date.now())
    throw new CommandError(
      '--to is in the future, so no point began after it; for this moment, pass --to now',
      found.status,
    )
  const { archive, point } = await getPoint(earlier, asked.bucket, env)
  // The running archive may be on a machine whose clock is behind.
  const options = { ...asked, to: Math.max(asked.from, Math.min(asked.to, Date.parse(point.startedAt))) }
  return { archive, stretches: await findStretches(archive, options, cleanUp), options }
}

async function planAndUndo(run: UndoRun, stretches: readonly Stretch[], env: RestoreEnvironment): Promise<void> {
  const { options, report } = run
  const plans = await plan(run, stretches)
  const refusal = refusalOf(plans, options)
  const span = spanOf(stretches)
  const between = `between ${span.from} and ${span.to}`
  const linesOfPlan = report.linesOfPlan(plans.length > 1)
  const summary = (): object => ({ ...span, ...report.counts, revived: report.revived })
  const writing = plans.filter(({ hasWrites, target }) => hasWrites || target.fate === 'to-revive')
  const agrees = writing.length > 0 ? env.agrees : null
  const showsPlan = options.dryRun === true || refusal !== null || agrees !== null
  report.nameChanged(showsPlan ? report.examples.changedSince : [])
  if (options.dryRun) {
    const text = [`${between}: ${report.describe(true)}; nothing was changed`, ...linesOfPlan].join('\n')
    await env.summarize({ ...summary(), dryRun: true, examples: report.examples }, text)
  } else if (refusal !== null) for (const line of linesOfPlan) env.note(line)
  if (refusal !== null) throw refusal
  for (const { target, keptRecords } of plans.filter((one) => one.keptRecords > 0))
    env.warn(
      `${counted(keptRecords, 'transaction')} in ${quote(target.bucket.name)} may have written keys that stay, and so will not run again`,
    )
  for (const { target, room } of writing.filter(({ target, together }) => target.bucket.isAtomic && together === null))
    env.warn(
      `${quote(target.bucket.name)} has over ${room.keysMax} changed keys, or too many bytes for one transaction, so it is undone key by key; stop the writers of its keys first`,
    )
  if (!options.dryRun) {
    if (agrees !== null) {
      for (const line of linesOfPlan) env.note(line)
      if (!(await agrees(`Undo the changes ${between}?`))) throw new CommandError('nothing was undone')
    }
    const backup = writing.length > 0 ? await carryOut(run, writing) : undefined
    const saved = backup === undefined ? '' : `; ${quote(backup)} has what was replaced`
    await env.summarize({ ...summary(), backup }, `${between}: ${report.describe(false)}${saved}`)
  }
  const { changedSince } = report.counts
  if (changedSince > 0)
    throw new CommandError(
      `${counted(changedSince, 'key')} changed again since; "quorate history" shows the states of a key`,
      EXIT.quorumNotMet,
    )
}

/** Atomic buckets go first, because a changed key in one of them ends the command. */
async function plan(run: UndoRun, stretches: readonly Stretch[]): Promise<BucketPlan[]> {
  const { chosen, report, warn } = run
  const targets = await findTargets(run, stretches)
  const plans: BucketPlan[] = []
  for (const target of targets.toSorted((a, b) => Number(b.bucket.isAtomic) - Number(a.bucket.isAtomic))) {
    plans.push(await BucketPlan.of(run, target))
    if (target.fate === 'to-revive') report.revived.push(target.bucket.name)
  }
  const unknown = (chosen?.size ?? 0) - (plans[0]?.listedKeys ?? 0)
  if (chosen !== null && unknown > 0)
    warn(
      `the list has ${counted(unknown, 'key')} that did not change between these points, or that --prefix leaves out`,
    )
  return plans
}

/** Returns the path of the backup that has what was replaced. */
async function carryOut(run: UndoRun, plans: readonly BucketPlan[]): Promise<string> {
  // The archive has gone on while the plan was made and the user read it.
  const archive = await Archive.open(run.archive.path)
  for (const { later } of plans) await later.catchUp(archive)
  await checkNotDeleted(
    run.connection,
    plans.map(({ target }) => target),
  )
  const backup = await saveReplaced(run, plans)
  run.report.beginWrites()
  try {
    for (const one of plans) await undoBucket(run, one)
    return backup
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    const rest = `${quote(backup)} has what may have been replaced, and ${commandOf(run.options)} goes on with what is left`
    throw new CommandError(`${error.message}\n${rest}`, error.status)
  }
}
