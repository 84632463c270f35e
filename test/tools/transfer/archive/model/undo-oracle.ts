// Judges a run of `undo`: each of its writes, even if it died afterwards, and then its outcome.

import { isDeepStrictEqual } from 'node:util'
import { isRecordKey } from '../../../../../src/support/prefix-scope.ts'
import { endsOf, fateOfBucket, fatesOfKey, type KeyFate, keysOf, modeOf, type Undo, type View } from './fates.ts'
import { ACCOUNTS, SECOND_MS } from './histories.ts'
import {
  amountOf,
  areAmong,
  areSame,
  differences,
  isDataType,
  type Mode,
  type Model,
  type Place,
  reaches,
  type State,
  type Values,
  valuesOf,
  without,
  type Write,
} from './model.ts'
import { named, type Rule, shown, type Violations } from './violation.ts'
import type { Run } from './world.ts'

export interface UndoRun {
  readonly model: Model
  readonly undo: Undo
  readonly run: Run
  /** When the first run of this command began, if earlier ones have died. */
  readonly firstStartedAtMs: number
  /** The key's values in the files that those runs and this one have saved. */
  readonly savedValues: (place: Place) => Values
}

const COUNTS = ['restored', 'deleted', 'unchanged', 'created', 'changedSince'] as const
const TRANSACTION_KEYS_MAX = 1000
type Summary = Partial<Record<(typeof COUNTS)[number], number> & { from: string; to: string; backup: string }>

export function* judgeUndo(job: UndoRun): Violations {
  for (const write of ownWrites(job)) {
    yield* judgeSettings(job, write)
    yield* judgeTransactions(job, write)
    for (const place of differences(write.before, write.after, write.atMs)) yield* judgeKeyWrite(job, write, place)
  }
  yield* judgeAtomicity(job)
  if (job.run.hasDied) return
  yield* judgeOutcome(job)
  yield* judgeSummary(job)
}

/** `real` is the run that followed, if nothing has disturbed it. */
export function* judgeDryRun(model: Model, dry: Run, real?: Run): Violations {
  if (model.writes.some(({ author }) => author === dry.author)) yield ['reports', 'a dry run has changed the cluster']
  // A run that is refused prints no summary.
  const counts = real?.stdout === '' ? [] : COUNTS
  const outcomeOf = (run: Run): string =>
    `status ${run.status}, counts ${counts.map((name) => summaryOf(run)[name]).join()}`
  if (real !== undefined && outcomeOf(dry) !== outcomeOf(real))
    yield ['reports', `the dry run has ${outcomeOf(dry)}, but the real run has ${outcomeOf(real)}`]
}

/** `advised` is the run of a command that a refusal of `undo` has named. */
export function* judgeAdvice(model: Model, { later }: Undo, refused: Run, advised: Run): Violations {
  const { startedAtMs, endedAtMs, author } = advised
  if ([refused, advised].every(({ stderr }) => stderr.includes('could leave half a transaction')))
    yield ['4', 'the advised command is refused for the same reason']
  // `judgeUndo` judges the writes of an undo.
  if (author.stretch !== undefined) return
  const before = model.stateAt(startedAtMs)
  const writesSince = model.writesBetween(later.endedAtMs, startedAtMs)
  for (const place of differences(later.state, before, endedAtMs)) {
    const [held, left] = [valuesOf(before, place, endedAtMs), valuesOf(model.state, place, endedAtMs)]
    if (!areSame(held, left) && writesSince.some((write) => reaches(write, place)))
      yield ['4', `the advised command turned ${named(place)} from ${shown(held)}, a later write, into ${shown(left)}`]
  }
}

export function sumOf(state: State, bucket: string): number {
  return ACCOUNTS.reduce((sum, key) => sum + amountOf(valuesOf(state, { bucket, key }, 0)), 0)
}

function* judgeSettings({ model, undo }: UndoRun, { before, after, atMs }: Write): Violations {
  for (const bucket of new Set([...before.keys(), ...after.keys()])) {
    const settings = after.get(bucket)?.settings
    if (isDeepStrictEqual(before.get(bucket)?.settings, settings)) continue
    const fate = undo.buckets.includes(bucket) ? fateOfBucket(model, undo, bucket, atMs) : 'present'
    if (fate === 'stays-deleted') yield ['2', `undo brought back "${bucket}", which was deleted after the later point`]
    else if (before.has(bucket) || fate === 'present') yield ['3', `undo changed the settings of "${bucket}"`]
    else if (!after.get(bucket)?.isConfigured && undo.earlier.state.get(bucket)?.isConfigured)
      yield ['3', `undo brought back "${bucket}" without its settings`]
  }
}

/** The model's values are small, so only the number of keys can exceed a transaction. */
function* judgeAtomicity(job: UndoRun): Violations {
  const { undo } = job
  const changes = ownWrites(job).map(({ before, after, atMs }) => differences(before, after, atMs))
  for (const bucket of new Set(changes.flat().map((place) => place.bucket))) {
    const isIn = (place: Place): boolean => place.bucket === bucket
    const steps = changes.filter((places) => places.some(isIn)).length
    const fits = modeOf(undo, bucket) === 'atomic' && keysOf(undo).filter(isIn).length <= TRANSACTION_KEYS_MAX
    if (fits && steps > 1) yield ['1', `undo changed "${bucket}" in ${steps} steps instead of one transaction`]
  }
}

function* judgeTransactions(job: UndoRun, { before, after, atMs }: Write): Violations {
  const { undo } = job
  if (undo.skipChanged) return
  const changed = differences(before, after, atMs).filter(({ key }) => !isRecordKey(key))
  for (const bucket of new Set(changed.map((place) => place.bucket))) {
    if (modeOf(undo, bucket) !== 'atomic') continue
    const places = keysOf(undo).filter((place) => place.bucket === bucket)
    const fatesOf = (place: Place): KeyFate[] => fatesOfKey(viewAt(job, atMs), place)
    // An earlier undo that accepted less may have changed the sum, or have put back some of the keys.
    const keepsSum =
      undo.prefix === undefined &&
      sumOf(undo.earlier.state, bucket) === sumOf(undo.later.state, bucket) &&
      places.every((place) => fatesOf(place).length === 1 && !fatesOf(place).includes('back'))
    if (keepsSum && sumOf(before, bucket) !== sumOf(after, bucket))
      yield ['1', `undo turned the sum of "${bucket}" from ${sumOf(before, bucket)} into ${sumOf(after, bucket)}`]
    const staying = places.find((place) => fatesOf(place).every(stays))
    if (staying) yield ['1', `undo wrote to "${bucket}", although ${named(staying)} stays`]
  }
}

function* judgeKeyWrite(job: UndoRun, write: Write, place: Place): Violations {
  const { model, undo, run } = job
  const mode = modeOf(undo, place.bucket)
  const valuesIn = (state: State): Values => valuesOf(state, place, write.atMs)
  const [before, after] = [valuesIn(write.before), valuesIn(write.after)]
  const [earlier, later] = [valuesIn(undo.earlier.state), valuesIn(undo.later.state)]
  const deed = `undo turned ${named(place)} from ${shown(before)} into ${shown(after)}`
  const writesSince = (timeMs: number): Write[] =>
    model.writesBetween(timeMs, write.atMs).filter((one) => reaches(one, place))

  if (!keysOf(undo).some((one) => isDeepStrictEqual(one, place))) {
    const isLater = writesSince(endsOf(undo, place.bucket).later.startedAtMs).length > 0
    return yield [isLater ? '2' : '3', `${deed}, although it is not among the keys of the stretch`]
  }
  const wasPutBack = writesSince(job.firstStartedAtMs).some(
    (one) =>
      one.author.stretch?.(place.bucket) === run.author.stretch?.(place.bucket) && valuesIn(one.after).length > 0,
  )
  if (mode === 'counter' && wasPutBack && after.length > 0 && before.length > 0)
    return yield ['4', `${deed}, and so put the counter back twice`]

  // A touch keeps the ETag, so no condition can notice one that follows the last read.
  const { readAtMs = write.atMs } = write
  const unseen = writesSince(readAtMs)
  const isOnlyTouched = unseen.length > 0 && unseen.every(({ targets }) => targets.some(({ isTouch }) => isTouch))
  const fates = fatesOfKey(viewAt(job, isOnlyTouched ? readAtMs : write.atMs), place)
  const isRaced = writesSince(run.startedAtMs).some(({ author }) => author !== run.author)
  const wasDue = fatesOfKey(viewAt(job, run.startedAtMs), place).includes('due')
  if (isRaced && (wasDue || fates.includes('due')) && isMerged(mode, { before, after, earlier, later })) return
  if (fates.includes('left')) return yield [undo.keysFrom ? '5' : '3', `${deed}, although it was not chosen`]
  if (!fates.includes('due')) return yield ['2', `${deed}, although it was written after the later point`]
  // Siblings, sets and maps may take several writes.
  if (mode !== 'set' && mode !== 'map' && !areAmong(after, earlier))
    yield [ruleOf(mode), `${deed}, but its earlier values are ${shown(earlier)}`]
  const unsaved = without(without(without(before, after), earlier), job.savedValues(place))
  if (unsaved.length > 0 && areSame(before, later)) yield ['reports', `${deed}, and did not save ${shown(unsaved)}`]
}

/** Whether a write has only applied the difference between the points, and left a concurrent write as it is. */
function isMerged(mode: Mode | undefined, values: Record<'before' | 'after' | 'earlier' | 'later', Values>): boolean {
  const { before, after, earlier, later } = values
  if (mode === 'siblings') return areAmong(without(before, after), later) && areAmong(without(after, before), earlier)
  if (mode === 'counter') return amountOf(after) - amountOf(before) === amountOf(earlier) - amountOf(later)
  if (!isDataType(mode)) return false
  const entriesOf = ([value]: Values) => JSON.parse(value?.text ?? '{}') as Record<string, unknown>
  const isSame = (name: string, one: Values, other: Values): boolean => entriesOf(one)[name] === entriesOf(other)[name]
  // A removal leaves nothing that could win against the field that undo writes.
  const mayGoBack = (name: string): boolean =>
    !isSame(name, earlier, later) && (isSame(name, before, later) || !(name in entriesOf(before)))
  return Object.keys({ ...entriesOf(before), ...entriesOf(after) }).every(
    (name) => isSame(name, before, after) || (isSame(name, after, earlier) && mayGoBack(name)),
  )
}

function* judgeOutcome(job: UndoRun): Violations {
  const { model, undo, run } = job
  const { status } = run
  const hasWritten = ownWrites(job).length > 0
  const others = othersWrites(job)
  const bucketsWith = (wanted: string): string[] =>
    undo.buckets.filter((bucket) => fateOfBucket(model, undo, bucket, run.startedAtMs) === wanted)
  const hasReplacedBucket = others.some(({ targets }) => targets.some(({ key }) => key === undefined))
  if (hasReplacedBucket || bucketsWith('unclear').length > 0) return

  const [converted] = bucketsWith('other-mode')
  if (converted !== undefined) {
    if (hasWritten || status !== 1) yield ['3', `"${converted}" has another mode now, but undo did not refuse with 1`]
    return
  }
  if (status !== 0 && status !== 4) {
    const hasDataType = undo.buckets.some((bucket) => isDataType(modeOf(undo, bucket)))
    return yield [hasDataType ? '4' : '3', `undo failed with status ${status}`]
  }

  const keys = keysOf(undo).map((place) => ({ place, mode: modeOf(undo, place.bucket), ...fatesDuring(job, place) }))
  const guarded = undo.skipChanged ? [] : keys.filter(({ mode }) => mode === 'atomic')
  // A list that chooses no key to write splits no transaction, even if the bucket is created again.
  const hasWrittenKey = ownWrites(job).some(({ targets }) => targets.some(({ key }) => key !== undefined))
  const mayIgnore = ({ key }: Place): boolean => !hasWrittenKey && undo.keysFrom?.includes(key) === false
  const blocking = guarded.find(({ place, fates }) => fates.every(stays) && !mayIgnore(place))
  if (blocking && (hasWritten || status !== 4))
    return yield ['1', `${named(blocking.place)} stays, so undo must write nothing and exit with 4`]
  const mayBeBlocked = guarded.some(({ fates, isRaced }) => fates.some(stays) && (isRaced || !hasWritten))
  // A transaction that meets a changed key ends the run, which advises the command for the rest.
  const mayHaveCollided = keys.some(({ mode, isRaced }) => mode === 'atomic' && isRaced)
  if (status === 4 && (mayBeBlocked || (mayHaveCollided && run.stderr.includes('goes on with what is left')))) return

  for (const { place, mode, fates, isRaced } of keys) {
    const wanted = valuesOf(undo.earlier.state, place, run.endedAtMs)
    const held = valuesOf(model.state, place, run.endedAtMs)
    const isAsItWas = isRaced ? wasBackDuring(job, place) : areSame(held, wanted)
    const mayStay =
      fates.includes('left') || fates.includes('kept-record') || (status === 4 && fates.includes('changed'))
    if (status === 0 && fates.every((fate) => fate === 'changed'))
      yield ['2', `${named(place)} has changed again, but the status is 0`]
    else if (!isAsItWas && !mayStay)
      yield [
        isRecordKey(place.key) ? '1' : ruleOf(mode),
        `the status is ${status}, but ${named(place)} has ${shown(held)} instead of ${shown(wanted)}`,
      ]
  }
  for (const bucket of bucketsWith('comes-back'))
    if (!isDeepStrictEqual(model.state.get(bucket)?.settings, undo.earlier.state.get(bucket)?.settings))
      if (undo.earlier.state.get(bucket)?.isConfigured) yield ['3', `"${bucket}" is not back with its settings`]
  const mayFail = keys.some(
    ({ place, mode, fates }) =>
      fates.includes('changed') ||
      (mode === 'atomic' && fates.includes('left')) ||
      bucketsWith('stays-deleted').includes(place.bucket),
  )
  if (status === 4 && !mayFail) yield ['3', 'the status is 4, although no key has changed again']
}

function* judgeSummary(job: UndoRun): Violations {
  const { undo, run } = job
  const { from, to, restored, deleted = 0, backup } = summaryOf(run)
  if (restored === undefined) {
    if (run.status === 0) yield ['reports', 'undo has printed no summary']
    return
  }
  const { earlier, later } = undo
  if (
    Date.parse(from ?? '') !== earlier.startedAtMs + earlier.skewMs ||
    Date.parse(to ?? '') !== later.endedAtMs + later.skewMs
  )
    yield ['reports', `undo names the stretch from ${from} to ${to}, which is not that of its two points`]
  const written = keysOf(undo).filter((place) => ownWrites(job).some((write) => reaches(write, place)))
  if (written.length > 0 && backup === undefined) yield ['reports', 'undo names no backup']
  const isQuiet = othersWrites(job).length === 0 && run.endedAtMs - run.startedAtMs < SECOND_MS
  const countMin = written.filter(({ key }) => !isRecordKey(key)).length
  if (isQuiet && run.status === 0 && (restored + deleted < countMin || restored + deleted > written.length))
    yield ['reports', `undo counts ${restored} restored and ${deleted} deleted keys, but wrote ${written.length}`]
}

/** The fates that the run may have found for a key. It is raced if the application wrote it meanwhile. */
function fatesDuring(job: UndoRun, place: Place): { fates: KeyFate[]; isRaced: boolean } {
  const { startedAtMs, endedAtMs } = job.run
  const races = othersWrites(job).filter((write) => reaches(write, place))
  // With `--to now`, the later point is taken during the run.
  const start = viewAt(job, Math.max(startedAtMs, endsOf(job.undo, place.bucket).later.startedAtMs))
  const views = [start, { ...start, nowMs: endedAtMs }, ...races.map(({ atMs }) => viewAt(job, atMs + 1))]
  const fates = views.flatMap((view) => fatesOfKey(view, place))
  // A write fails the condition of undo's own, even if it leaves the values as they are.
  const mayCollide = races.length > 0 && fates.includes('due')
  return { fates: mayCollide ? [...fates, 'changed'] : fates, isRaced: races.length > 0 }
}

function wasBackDuring(job: UndoRun, place: Place): boolean {
  const { model, undo, run } = job
  if (ownWrites(job).some((write) => reaches(write, place))) return true
  // An element that a client writes after the last read survives, so the update of undo may change nothing.
  const mode = modeOf(undo, place.bucket)
  const isRewrite = (write: Write): boolean => reaches(write, place) && valuesOf(write.after, place, 0).length > 0
  if ((mode === 'set' || mode === 'map') && othersWrites(job).some(isRewrite)) return true
  return [run.startedAtMs, ...othersWrites(job).map(({ atMs }) => atMs + 1)].some((atMs) =>
    [atMs, run.endedAtMs].some((nowMs) =>
      areSame(valuesOf(model.stateAt(atMs), place, nowMs), valuesOf(undo.earlier.state, place, nowMs)),
    ),
  )
}

function viewAt({ model, undo, run }: UndoRun, atMs: number): View {
  return { model, undo, author: run.author, atMs, nowMs: atMs }
}

function ownWrites({ model, run }: UndoRun): Write[] {
  return model.writes.filter(({ author }) => author === run.author)
}

function othersWrites({ model, run }: UndoRun): Write[] {
  return model.writesBetween(run.startedAtMs, run.endedAtMs).filter(({ author }) => author !== run.author)
}

function stays(fate: KeyFate): boolean {
  return fate === 'changed' || fate === 'left'
}

/** The rule that a key breaks if it is not put back. */
function ruleOf(mode: Mode | undefined): Rule {
  return isDataType(mode) ? '4' : '3'
}

function summaryOf({ stdout }: Run): Summary {
  return JSON.parse(stdout || '{}') as Summary
}
