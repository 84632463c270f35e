// Judges which files an archive keeps.
//
// An archive cannot tell a pause from a jump of its clock, so the model knows only bounds of the age that it gives a
// file. A file must stay while the upper bound is within its time, and must be gone once the lower bound is one interval
// and a day beyond it.

import { DAY_MS, MINUTE_MS, type Schedule, WEEK_MS } from './histories.ts'
import { liveAt, type Model, type Moment, type Point } from './model.ts'
import type { Violations } from './violation.ts'

/** The steps between two points make an interval this much longer at most. */
const DRIFT_MS = MINUTE_MS

/** `files` are in the directory just after a command. */
export function* judgeKept(model: Model, schedule: Schedule, files: readonly string[], now: Moment): Violations {
  const due = [
    ...model.points.flatMap((point) =>
      filesOf(point).map((file) => ({ file, born: point, keepMs: keepMsOf(point, schedule) })),
    ),
    ...[...model.otherFiles]
      .filter(([file]) => /^before-undo-.*\.backup$/.test(file))
      .map(([file, born]) => ({ file, born, keepMs: schedule.keepMs })),
  ]
  for (const { file, born, keepMs } of due) {
    const { maxMs } = ageOf(model, schedule, born, now)
    if (maxMs <= keepMs && !files.includes(file))
      yield ['retention', `${file} is gone at an age of at most ${hours(maxMs)}, but must stay for ${hours(keepMs)}`]
  }
}

/** `files` are in the directory just before a point is added, when they have stayed the longest. */
export function* judgeGone(model: Model, schedule: Schedule, files: readonly string[], now: Moment): Violations {
  const { everyMs, keepMs, keepAllMs } = schedule
  const isOverdue = (born: Moment, timeMs: number): boolean =>
    ageOf(model, schedule, born, now).minMs > timeMs + everyMs + DAY_MS + DRIFT_MS
  const mayStay = (point: Point): boolean =>
    !isOverdue(point, Math.max(keepMsOf(point, schedule), isBeforeLoss(model, point) ? 2 * keepMs : 0))
  for (const file of files) {
    const point = model.pointsEver.find((one) => filesOf(one).includes(file))
    const born = point ?? model.otherFiles.get(file) ?? now
    if (point ? !mayBuildOn(model, point).some(mayStay) : isOverdue(born, Math.max(keepMs, keepAllMs)))
      yield ['retention', `${file} is still there at an age of ${hours(ageOf(model, schedule, born, now).minMs)}`]
  }
}

/** Without a daily point, a day's first point would go after `--keep-all`, and would keep the earlier ones as its bases. */
export function* judgeDaily({ pointsEver }: Model): Violations {
  const dayOf = ({ startedAtMs, skewMs }: Moment): number => Math.floor((startedAtMs + skewMs) / DAY_MS)
  const last = pointsEver.at(-1) as Point
  if (!pointsEver.some((point) => point.isDaily && dayOf(point) === dayOf(last)))
    yield ['retention', `${last.file} is the first point of its day, but no daily point`]
}

function filesOf({ file }: Point): string[] {
  return [file, `${file}.point`]
}

function keepMsOf({ isDaily }: Point, { keepAllMs, keepMs }: Schedule): number {
  return Math.max(keepAllMs, isDaily ? keepMs : 0)
}

/** The point, and the later ones until the next daily point. */
function mayBuildOn({ pointsEver }: Model, point: Point): Point[] {
  const later = pointsEver.slice(pointsEver.indexOf(point) + 1)
  const end = later.findIndex(({ isDaily }) => isDaily)
  return [point, ...(end < 0 ? later : later.slice(0, end))]
}

function isBeforeLoss({ pointsEver }: Model, point: Point): boolean {
  const next = pointsEver.slice(pointsEver.indexOf(point) + 1).find(({ isDaily }) => isDaily)
  if (!point.isDaily || next === undefined) return false
  return [...point.state].some(([name, { keys }]) => {
    const left = [...(next.state.get(name)?.keys.values() ?? [])].filter(
      (one) => liveAt(next.endedAtMs, one).length > 0,
    )
    return keys.size > 0 && left.length <= keys.size / 2
  })
}

/** A steady gap between two points counts in full. Any other may cost a day or one interval, in either direction. */
function ageOf(model: Model, { everyMs }: Schedule, born: Moment, now: Moment): { minMs: number; maxMs: number } {
  const age = { minMs: 0, maxMs: 0 }
  const moments = [...model.pointsEver.filter(({ startedAtMs }) => startedAtMs < now.startedAtMs), now]
  let earlierGapMs = 0
  for (const [at, to] of moments.entries()) {
    const from = moments[at - 1] ?? to
    const trueMs = to.startedAtMs - from.startedAtMs
    const gapMs = Math.max(trueMs, trueMs + to.skewMs - from.skewMs)
    // Nothing tells the first gap, or the second of two long ones, from a slower schedule.
    const costMs = Math.max(DAY_MS, everyMs, Math.min(WEEK_MS, earlierGapMs))
    earlierGapMs = at === 0 ? WEEK_MS : gapMs
    if (to.startedAtMs <= born.startedAtMs) continue
    const livedMs = to.startedAtMs - Math.max(from.startedAtMs, born.startedAtMs)
    const isSteady = from.skewMs === to.skewMs && trueMs <= everyMs + DRIFT_MS
    age.minMs += isSteady ? livedMs : -Math.max(DAY_MS, everyMs)
    age.maxMs += isSteady ? livedMs : Math.min(gapMs, everyMs + costMs)
  }
  return age
}

function hours(ms: number): string {
  return `${(ms / (60 * MINUTE_MS)).toFixed(2)} hours`
}
