// Judges what `archive`, `history` and `restore` make of the points.

import { isDeepStrictEqual } from 'node:util'
import { isRecordKey } from '../../../../../src/support/prefix-scope.ts'
import type { Ran } from '../../../cli/fake-node.ts'
import { keysOf, type Undo } from './fates.ts'
import {
  areSame,
  differences,
  type Line,
  liveAt,
  type Model,
  type Place,
  type Point,
  type Values,
  valuesIn,
  valuesOf,
} from './model.ts'
import { sumOf } from './undo-oracle.ts'
import { named, shown, type Violations } from './violation.ts'

/** What `history DIR BUCKET KEY --json` prints. */
export type KeyHistory = readonly (Line & { readonly startedAt: string })[]

export function valuesAt(history: KeyHistory, { startedAtMs, endedAtMs }: Omit<Point, 'state'>): Values {
  const row = history.findLast(({ startedAt }) => Date.parse(startedAt) <= startedAtMs)
  return liveAt(endedAtMs, row === undefined ? [] : valuesIn(row))
}

export function* judgeSuccess(command: string, { status, stderr }: Ran): Violations {
  if (status !== 0) yield ['points', `${command} failed with status ${status}: ${stderr}`]
}

/** A key that was written while the point was taken may have any of its states from that time. */
export function* judgePoint(model: Model, { startedAtMs, endedAtMs, state }: Point): Violations {
  const first = model.stateAt(startedAtMs)
  const states = [first, ...model.writesBetween(startedAtMs, endedAtMs).map(({ after }) => after)]
  for (const place of differences(first, state, endedAtMs)) {
    const values = valuesOf(state, place, endedAtMs)
    if (!states.some((one) => areSame(valuesOf(one, place, endedAtMs), values)))
      yield ['points', `the point has ${shown(values)} for ${named(place)}, which the key did not have then`]
  }
  for (const bucket of state.keys())
    if (sumOf(state, bucket) !== sumOf(first, bucket))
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

export function* judgeRestore({ state }: Model, point: Point, buckets: readonly string[], nowMs: number): Violations {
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
