// Judges what `archive`, `history` and `restore` make of the points.

import { isDeepStrictEqual } from 'node:util'
import { isRecordKey } from '../../../../../src/support/prefix-scope.ts'
import type { Ran } from '../../../cli/fake-node.ts'
import { keysOf, type Undo } from './fates.ts'
import { MINUTE_MS } from './histories.ts'
import {
  areSame,
  differences,
  type Line,
  liveAt,
  type Model,
  type Place,
  type Point,
  type Reading,
  type State,
  type Values,
  valuesIn,
  valuesOf,
} from './model.ts'
import type { Outages } from './outages.ts'
import { sumOf } from './undo-oracle.ts'
import { named, shown, type Violations } from './violation.ts'
import type { Run } from './world.ts'

/** What `history DIR BUCKET KEY --json` prints. */
export type KeyHistory = readonly (Line & { readonly startedAt: string })[]

export function valuesAt(
  history: KeyHistory,
  { startedAtMs, endedAtMs }: Pick<Reading, 'startedAtMs' | 'endedAtMs'>,
): Values {
  const row = history.findLast(({ startedAt }) => Date.parse(startedAt) <= startedAtMs)
  return liveAt(endedAtMs, row === undefined ? [] : valuesIn(row))
}

export function* judgeSuccess(command: string, { status, stderr }: Ran): Violations {
  if (status !== 0) yield ['points', `${command} failed with status ${status}: ${stderr}`]
}

/** The buckets that were unreadable before a point, and after it. They change at most once in between. */
export interface Unreadable {
  readonly before: readonly string[]
  readonly after: readonly string[]
}

/** A run of `archive --once` adds a point, unless it would be the first and no bucket is readable. */
export function* judgeArchiveRun(model: Model, run: Run, outages: Outages): Violations {
  const rule = outages.size > 0 ? 'repeats' : 'points'
  const point = model.points.find(({ startedAtMs }) => startedAtMs >= run.startedAtMs)
  const hasNothing = model.points.length === 0 && model.state.keys().every((name) => outages.get(name) === 'all')
  if (hasNothing && run.status === 4) return
  if (point === undefined) yield [rule, `archive added no point, and exited with ${run.status}: ${run.stderr}`]
  else if (run.status !== (point.repeats.size > 0 ? 4 : 0))
    yield [rule, `archive repeated [${[...point.repeats.keys()].join(', ')}], but exited with ${run.status}`]
}

export function* judgeRepeats(model: Model, point: Point, { before, after }: Unreadable): Violations {
  for (const bucket of point.repeats.keys())
    if (![...before, ...after].includes(bucket)) yield ['repeats', `the point repeats "${bucket}", which was readable`]
  for (const bucket of before.filter((name) => after.includes(name)))
    if (model.stateAt(point.startedAtMs).has(bucket) && !point.repeats.has(bucket))
      yield ['repeats', `history does not show that the point repeats "${bucket}"`]
}

/** `reason` says why no two points fit the stretch. */
export function* judgeRefusal(model: Model, command: string, run: Ran | Run, reason: string): Violations {
  const hasWritten = 'author' in run && model.writes.some(({ author }) => author === run.author)
  if (hasWritten || run.status === 0) yield ['repeats', `${command} went ahead, although ${reason}`]
}

/** A key that was written while the point was taken may have any of its states from that time. */
export function* judgePoint(model: Model, { startedAtMs, endedAtMs, state, repeats }: Point): Violations {
  const first = model.stateAt(startedAtMs)
  const states = [first, ...model.writesBetween(startedAtMs, endedAtMs).map(({ after }) => after)]
  for (const place of differences(first, state, endedAtMs).filter(({ bucket }) => !repeats.has(bucket))) {
    const values = valuesOf(state, place, endedAtMs)
    if (!states.some((one) => areSame(valuesOf(one, place, endedAtMs), values)))
      yield ['points', `the point has ${shown(values)} for ${named(place)}, which the key did not have then`]
  }
  for (const bucket of state.keys())
    if (!repeats.has(bucket) && sumOf(state, bucket) !== sumOf(first, bucket))
      yield ['points', `the point has half a transaction of "${bucket}"`]
}

export function* judgeKeyHistory({ points }: Model, place: Place, history: KeyHistory): Violations {
  for (const [at, point] of points.entries()) {
    const [listed, wanted] = [valuesAt(history, point), valuesOf(point.state, place, point.endedAtMs)]
    if (!areSame(listed, wanted))
      yield ['points', `history shows ${shown(listed)} instead of ${shown(wanted)} for ${named(place)} in point ${at}`]
  }
}

export function* judgeKeyList(undo: Undo, { status, stdout, stderr }: Ran): Violations {
  const wanted = keysOf(undo).flatMap(({ key }) => (isRecordKey(key) ? [] : key))
  const listed = stdout.split('\n').slice(0, -1)
  if (status !== 0) yield ['5', `history --keys failed with status ${status}: ${stderr}`]
  else if (!isDeepStrictEqual(listed.toSorted(), wanted.toSorted()))
    yield ['5', `history --keys lists [${listed.join(', ')}], but [${wanted.join(', ')}] differ`]
}

export interface Restore {
  readonly point: Point
  readonly buckets: readonly string[]
  /** How long after the point's end `--at` is. */
  readonly lateMs: number
  /** The cluster before the command. */
  readonly before: State
}

export function* judgeRestore(model: Model, restore: Restore, run: Run): Violations {
  const { point, buckets, lateMs, before } = restore
  const held = buckets.filter((bucket) => point.state.has(bucket))
  const readAtMsOf = (bucket: string): number => point.repeats.get(bucket) ?? point.startedAtMs
  const isStale = (bucket: string): boolean =>
    lateMs > 0 && point.endedAtMs + lateMs - readAtMsOf(bucket) > 2 * MINUTE_MS
  const stale = held.find(isStale)
  if (stale !== undefined)
    return yield* judgeRefusal(model, 'restore', run, `"${stale}" is over two minutes older than --at`)

  const unread = buckets.filter((bucket) => !point.state.has(bucket))
  for (const bucket of unread)
    if (
      differences(before, model.state, run.endedAtMs).some((place) => place.bucket === bucket) ||
      before.has(bucket) !== model.state.has(bucket)
    )
      yield ['repeats', `restore took "${bucket}", which the point could not read, for a deleted bucket`]
  for (const bucket of buckets)
    if (point.repeats.has(bucket) && !run.stderr.includes(bucket) && run.status === 0)
      yield ['repeats', `restore does not say that "${bucket}" is not current in the point`]
  // A restore may refuse a bucket that it has nothing for.
  if (unread.length > 0 && run.status !== 0) return
  yield* judgeSuccess('restore', run)
  yield* judgeRestored(model, point, held, run.endedAtMs)
}

function* judgeRestored({ state }: Model, point: Point, buckets: readonly string[], nowMs: number): Violations {
  for (const place of differences(point.state, state, nowMs).filter(({ bucket }) => buckets.includes(bucket))) {
    const [held, wanted] = [valuesOf(state, place, nowMs), valuesOf(point.state, place, nowMs)]
    // A counter that exists keeps its expiry.
    const isCounter = state.get(place.bucket)?.settings.conflict === 'counter'
    if (!isCounter || held[0]?.text !== wanted[0]?.text)
      yield ['points', `restore left ${named(place)} with ${shown(held)} instead of ${shown(wanted)}`]
  }
  for (const bucket of buckets)
    if (!isDeepStrictEqual(state.get(bucket)?.settings, point.state.get(bucket)?.settings))
      yield ['points', `restore left "${bucket}" with other settings than the point has`]
}
