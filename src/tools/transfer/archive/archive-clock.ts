// The clock on which an archive measures ages.
//
// The wall clock will not do: after a long pause, or a jump ahead, every point would have expired at once. So the gap
// between two points counts for about a day at most. But cron may add a point only once a week, or none at weekends,
// and those gaps must count in full. Cron tells nobody its schedule, so the clock remembers the long gaps and looks for
// three that end at even distances. Points that are added by hand split some gaps, but do not move those ends. Once it
// has found a schedule, the gaps that led to it count too.

export const HOUR_MS = 3_600_000
export const DAY_MS: number = 24 * HOUR_MS
const WEEK_MS = 7 * DAY_MS

/** A gap up to this counts in full. The hour is for a nightly run that starts late. */
const SHORT_GAP_MS_MAX = DAY_MS + HOUR_MS
/** How far a scheduled run may be from its time. It covers a change to summer time. */
const JITTER_MS = 2 * HOUR_MS
/** A schedule is looked for among at most this many gaps, which ended within this time. */
const RECENT_GAPS_MAX = 40
const RECENT_MS = 5 * WEEK_MS
/** With more points than this in a period, the period is not the interval between them. */
const SPARSE_POINTS_MAX = 4

/** A gap between two points of which `archivedMs` has only a part. */
export interface Gap {
  /** How many points came before the gap. */
  readonly points: number
  /** The wall time and the `archivedMs` of the point that ended it. */
  readonly endMs: number
  readonly archivedMs: number
  readonly lengthMs: number
  /** The part of the gap that `archivedMs` has. */
  readonly includedMs: number
  /** The part of the gap that counts for ages. It only grows. */
  readonly countedMs: number
}

export interface ClockHistory {
  /** How many points the archive has had. */
  readonly points: number
  /** The recent gaps, and those that still add to the age of a file. There are at most as many as days are kept. */
  readonly gaps: readonly Gap[]
}

/** What a point records of the clock. */
export interface ClockReading {
  readonly startedAt: string
  /** The sum of all gaps since the first point, where a long one counts as a day. In 0.12.0 that was an hour. */
  readonly archivedMs: number
  /** Absent in a point of 0.12.0. */
  readonly clock?: ClockHistory
}

/** The reading for a point that begins at that time, after these points. */
export function readingAfter(points: readonly ClockReading[], startedAt: string): Required<ClockReading> {
  const previous = points.at(-1)
  if (previous === undefined) return { startedAt, archivedMs: 0, clock: { points: 1, gaps: [] } }
  const lengthMs = Math.max(0, Date.parse(startedAt) - Date.parse(previous.startedAt))
  const next = { startedAt, archivedMs: previous.archivedMs + (lengthMs <= SHORT_GAP_MS_MAX ? lengthMs : DAY_MS) }
  return { ...next, clock: historyAfter(historyOf(points), previous, next) }
}

/** The age, at that reading, of what was added at `archivedMs`. */
export function ageMsOf(archivedMs: number, now: Required<ClockReading>): number {
  let ageMs = now.archivedMs - archivedMs
  for (const gap of now.clock.gaps) if (gap.archivedMs > archivedMs) ageMs += gap.countedMs - gap.includedMs
  return ageMs
}

/** Forgets the gaps that tell neither the schedule nor the age of anything since `archivedMs`. */
export function historySince(archivedMs: number, { startedAt, clock }: Required<ClockReading>): ClockHistory {
  const recent = recentAmong(clock.gaps, Date.parse(startedAt))
  return { ...clock, gaps: clock.gaps.filter((gap) => gap.archivedMs > archivedMs || recent.includes(gap)) }
}

/** Points of 0.12.0 have no history, so their times stand in for it. */
function historyOf(points: readonly ClockReading[]): ClockHistory {
  const known = points.findLastIndex(({ clock }) => clock !== undefined)
  let history = points[known]?.clock ?? { points: 1, gaps: [] }
  for (let at = Math.max(0, known) + 1; at < points.length; at++)
    history = historyAfter(history, points[at - 1] as ClockReading, points[at] as ClockReading)
  return history
}

function historyAfter({ points, gaps }: ClockHistory, previous: ClockReading, next: ClockReading): ClockHistory {
  const endMs = Date.parse(next.startedAt)
  const lengthMs = endMs - Date.parse(previous.startedAt)
  const includedMs = next.archivedMs - previous.archivedMs
  if (lengthMs <= includedMs) return { points: points + 1, gaps }

  const countedMs = Math.max(includedMs, lengthMs <= SHORT_GAP_MS_MAX ? lengthMs : DAY_MS)
  const gap = { points, endMs, archivedMs: next.archivedMs, lengthMs, includedMs, countedMs }
  const all = [...gaps, gap]
  const recent = recentAmong(all, endMs)
  const intervalMs = intervalMsOf(recent)
  // An archive that has had little else than long gaps has shown no other schedule of which this one could be a pause.
  const longGaps = recent.filter((one) => one !== gap).length
  const isPresumed = intervalMs === null && lengthMs <= WEEK_MS + JITTER_MS && points - 1 <= 3 * longGaps
  const limitMs = (one: Gap): number => (one === gap && isPresumed ? lengthMs : (intervalMs ?? 0))
  const recount = (one: Gap): Gap => ({
    ...one,
    countedMs: Math.max(one.countedMs, Math.min(one.lengthMs, limitMs(one))),
  })
  return { points: points + 1, gaps: all.map((one) => (recent.includes(one) ? recount(one) : one)) }
}

function recentAmong(gaps: readonly Gap[], nowMs: number): Gap[] {
  const isRecent = ({ lengthMs, endMs }: Gap): boolean =>
    lengthMs > SHORT_GAP_MS_MAX && Math.abs(nowMs - endMs) <= RECENT_MS
  return gaps.filter(isRecent).slice(-RECENT_GAPS_MAX)
}

/** The longest gap of the schedule that these gaps show. Null if they show none. */
function intervalMsOf(gaps: readonly Gap[]): number | null {
  const weekly = weeklyLengthsOf(gaps)
  // Several gaps in each week, as between Mondays and Thursdays, are each shorter than their period.
  // The last gaps decide if they can, because an extra point halfway through an earlier one suggests half the period.
  const periodMs = weekly.length > 1 ? null : (periodMsOf(gaps.slice(-3)) ?? periodMsOf(gaps))
  const lengths = periodMs === null ? weekly : [periodMs, ...weekly]
  return lengths.length === 0 ? null : Math.max(...lengths) + HOUR_MS
}

/** The usual length of each gap that has ended three times at the same time of the week, as a weekend does. */
function weeklyLengthsOf(gaps: readonly Gap[]): number[] {
  const lengths: number[] = []
  for (let rest = gaps; rest.length > 0;) {
    const { endMs } = rest[0] as Gap
    const alike = rest.filter((gap) => (Math.abs(gap.endMs - endMs) + JITTER_MS) % WEEK_MS <= 2 * JITTER_MS)
    rest = rest.filter((gap) => !alike.includes(gap))
    // The longest may be a pause.
    const usualMs = alike.map(({ lengthMs }) => lengthMs).toSorted((a, b) => b - a)[1] ?? 0
    if (alike.length >= 3 && usualMs <= WEEK_MS + JITTER_MS) lengths.push(usualMs)
  }
  return lengths
}

/** The shortest distance at which three gaps have ended, with few other points between them. */
function periodMsOf(gaps: readonly Gap[]): number | null {
  const periods: number[] = []
  for (const [at, middle] of gaps.entries())
    for (const first of gaps.slice(0, at)) {
      const periodMs = middle.endMs - first.endMs
      if (periodMs <= SHORT_GAP_MS_MAX || periodMs > WEEK_MS + JITTER_MS) continue
      const last = gaps.slice(at + 1).find(({ endMs }) => Math.abs(endMs - middle.endMs - periodMs) <= JITTER_MS)
      if (last === undefined) continue
      if (Math.max(middle.points - first.points, last.points - middle.points) <= SPARSE_POINTS_MAX)
        periods.push(periodMs)
    }
  return periods.length === 0 ? null : Math.min(...periods)
}
