// Plays a history in the world, as its application and its operator, and has the oracles judge each command.

import { isChosen, modeOf, stretchOf, type Undo } from './fates.ts'
import {
  DAY_MS,
  type History,
  HOUR_MS,
  type Meanwhile,
  MINUTE_MS,
  type PointStep,
  type RestoreStep,
  type Schedule,
  type Step,
  type Stop,
  TENANT,
  type UndoStep,
} from './histories.ts'
import { differences, type Model, type Place, type Point } from './model.ts'
import {
  judgeArchiveRun,
  judgeKeyHistory,
  judgeKeyList,
  judgePoint,
  judgeRefusal,
  judgeRepeats,
  judgeRestore,
  judgeSuccess,
  type KeyHistory,
  valuesAt,
} from './point-oracle.ts'
import { judgeDaily, judgeGone, judgeKept } from './retention-oracle.ts'
import { narrowed, nearestPoints, pointAt, type Stretch } from './stretches.ts'
import { judgeAdvice, judgeDryRun, judgeUndo, type UndoRun } from './undo-oracle.ts'
import type { Violation, Violations } from './violation.ts'
import type { Disturbances, Run, World } from './world.ts'

interface PointRow {
  readonly startedAt: string
  readonly endedAt: string
  readonly file: string
  readonly isDaily: boolean
  readonly repeats: readonly string[]
}

const DEFAULTS: Schedule = { everyMs: MINUTE_MS, keepAllMs: 2 * DAY_MS, keepMs: 14 * DAY_MS }

const timeOf = (ms: number): string => new Date(ms).toISOString()

export class Player {
  readonly #world: World
  readonly #counts: (violation: Violation) => boolean
  #violation: Violation | undefined
  #schedule: Schedule = DEFAULTS

  /** It plays on after a violation that does not count. */
  constructor(world: World, counts: (violation: Violation) => boolean) {
    this.#world = world
    this.#counts = counts
  }

  get #model(): Model {
    return this.#world.model
  }

  /** Returns the first violation. */
  async play(history: History): Promise<Violation | undefined> {
    this.#schedule = history.schedule ?? DEFAULTS
    await this.#world.begin(history)
    await this.#steps(history.steps)
    return this.#violation
  }

  #judge(violations: Pick<Violations, 'find'>): void {
    this.#violation ??= violations.find(this.#counts)
  }

  async #steps(steps: readonly Step[]): Promise<void> {
    for (const step of steps) if (this.#violation === undefined) await this.#step(step)
  }

  async #step(step: Step): Promise<void> {
    switch (step.type) {
      case 'wait':
        this.#world.note(`${step.ms} ms pass`)
        return this.#world.pass(step.ms)
      case 'jump':
        this.#world.note(`the commands' clock jumps by ${step.ms} ms`)
        this.#world.clock.skewMs += step.ms
        this.#model.jumpedAtMs = Date.now()
        return
      case 'outage':
        this.#world.note(`the reads of "${step.bucket}" that fail: ${step.reads}`)
        if (step.reads === 'none') this.#world.outages.delete(step.bucket)
        else this.#world.outages.set(step.bucket, step.reads)
        return
      case 'mistyped-keep':
        return await this.#mistypeKeep(step.keep)
      case 'point':
        return await this.#point(step)
      case 'burst':
        return await this.#steps(step.writes.flatMap((write) => [write, { type: 'point' } as const]))
      case 'history':
        if (!this.#model.points.some(({ state }) => state.has(step.bucket))) return
        return this.#judge(judgeKeyHistory(this.#model, step, await this.#historyOf(step)))
      case 'restore':
        return await this.#restore(step)
      case 'undo':
        return await this.#undo(step)
      default:
        return await this.#world.write(step)
    }
  }

  /** Runs a command until it survives. Only the first run has something happen meanwhile. */
  async *#runs(words: readonly string[], stops: readonly Stop[], during?: Meanwhile): AsyncGenerator<Run, void> {
    let meanwhile: Disturbances['meanwhile'] = during && {
      before: during.before,
      work: () => this.#steps(during.steps),
    }
    for (const stop of [...stops, undefined]) {
      const run = await this.#world.run([...words, '--json', '--quiet'], { stop, meanwhile })
      yield run
      if (!run.hasDied || this.#violation !== undefined) return
      meanwhile = undefined
    }
  }

  async #point({ stop, meanwhile }: PointStep): Promise<void> {
    const world = this.#world
    const model = this.#model
    const schedule = this.#schedule
    world.passToNextSecond()
    this.#judge(judgeGone(model, schedule, world.files(), world.now))
    const keep = ['--keep', `${schedule.keepMs / HOUR_MS}h`, '--keep-all', `${schedule.keepAllMs / MINUTE_MS}m`]
    const words = ['archive', world.directory, '--once', ...(schedule === DEFAULTS ? [] : keep)]
    const unreadableBefore = world.unreadable()
    for await (const run of this.#runs(words, stop ? [stop] : [], meanwhile)) {
      // A run that has died may have added its point too.
      await this.#findPoints(unreadableBefore)
      if (!run.hasDied) this.#judge(judgeArchiveRun(model, run, world.outages))
    }
  }

  async #mistypeKeep(keep: string): Promise<void> {
    const world = this.#world
    const files = world.files()
    const { status } = await world.run(['archive', world.directory, '--once', '--keep', keep, '--keep-all', '1m'])
    const gone = files.filter((file) => !world.files().includes(file))
    const message = `--keep ${keep} exits with ${status}, and deletes [${gone.join(', ')}]`
    this.#judge(Iterator.from<Violation>(status !== 2 || gone.length > 0 ? [['retention', message]] : []))
  }

  /** Adds the new points to the model, and removes the ones that the archive has dropped. */
  async #findPoints(unreadableBefore: readonly string[] = this.#world.unreadable()): Promise<void> {
    const model = this.#model
    const files = this.#world.files()
    const isNew = (file: string): boolean => !model.pointsEver.some((point) => point.file === file)
    const hasNew = files.some((file) => /^\d.*\.(backup|diff)$/.test(file) && isNew(file))
    if (!hasNew && model.points.every(({ file }) => files.includes(file))) return
    const listed = await this.#world.history('--json')
    this.#judge(judgeSuccess('history', listed))
    const rows = JSON.parse(listed.stdout || '[]') as PointRow[]
    for (const row of rows.filter(({ file }) => isNew(file))) {
      const point = await this.#addPoint(row)
      this.#judge(judgeRepeats(model, point, { before: unreadableBefore, after: this.#world.unreadable() }))
      this.#judge(judgePoint(model, point))
      this.#judge(judgeDaily(model))
    }
    this.#judge(judgeKept(model, this.#schedule, files, this.#world.now))
    model.points = model.points.filter((point) => rows.some(({ file }) => file === point.file))
    for (const file of model.otherFiles.keys()) if (!files.includes(file)) model.otherFiles.delete(file)
  }

  /** Only the archive knows what it has of the keys that were written while it took the point. */
  async #addPoint({ startedAt, endedAt, file, isDaily, repeats: repeated }: PointRow): Promise<Point> {
    const model = this.#model
    const { skewMs } = this.#world.clock
    const times = { startedAtMs: Date.parse(startedAt) - skewMs, endedAtMs: Date.parse(endedAt) - skewMs }
    const state = new Map(model.stateAt(times.startedAtMs))
    for (const { before, after, atMs } of model.writesBetween(times.startedAtMs, times.endedAtMs))
      for (const place of differences(before, after, atMs).filter(({ bucket }) => !repeated.includes(bucket))) {
        const bucket = state.get(place.bucket)
        const values = valuesAt(await this.#historyOf(place), times)
        if (bucket) state.set(place.bucket, { ...bucket, keys: new Map(bucket.keys).set(place.key, values) })
      }
    const repeats = new Map<string, number | null>()
    for (const name of repeated) {
      const reader = model.pointsEver.findLast((one) => !one.repeats.has(name))
      const bucket = reader?.state.get(name)
      repeats.set(name, reader?.startedAtMs ?? null)
      if (bucket) state.set(name, bucket)
      else state.delete(name)
    }
    const point = { ...times, skewMs, state, file, isDaily, repeats }
    this.#world.note(`  ${file}${repeated.length > 0 ? ` repeats ${repeated.join(', ')}` : ''}`)
    model.points.push(point)
    model.pointsEver.push(point)
    return point
  }

  async #historyOf({ bucket, key }: Place): Promise<KeyHistory> {
    const ran = await this.#world.history(bucket, key, '--json')
    this.#judge(judgeSuccess('history', ran))
    return JSON.parse(ran.stdout || '[]') as KeyHistory
  }

  async #restore(step: RestoreStep): Promise<void> {
    const world = this.#world
    const { points, state: before } = this.#model
    if (step.at === 'each') return await this.#steps(points.map((_, at) => ({ ...step, at })))
    const point = points[step.at % points.length]
    if (point === undefined) return
    const all = [...new Set([...point.state.keys(), ...point.repeats.keys()])]
    // A restore cannot change the mode of a bucket.
    const buckets = all.filter((name) => {
      const modes = [before, point.state].flatMap((state) => state.get(name)?.settings.conflict ?? [])
      return new Set(modes).size < 2 && !world.unreadable().includes(name)
    })
    if (buckets.length === 0) return
    const roomMs = (points[points.indexOf(point) + 1]?.startedAtMs ?? Infinity) - point.endedAtMs
    const lateMs = Math.min(step.lateMs ?? 0, roomMs)
    const at = timeOf(point.endedAtMs + point.skewMs + lateMs)
    const chosen = bucketFlags(step.hasPattern && buckets.length === all.length ? ['*'] : buckets)
    const words = ['restore', world.directory, '--at', at, '--overwrite', '--prune', '--yes', ...chosen]
    world.passToNextSecond()
    for await (const run of this.#runs(words, step.stop ? [step.stop] : []))
      if (!run.hasDied) this.#judge(judgeRestore(this.#model, { point, buckets, lateMs, before }, run))
  }

  async #undo(step: UndoStep): Promise<void> {
    const world = this.#world
    const model = this.#model
    world.passToNextSecond()
    const command = commandOf(step, world)
    if (command === null) return
    const { words, times, stretch, choices, addsPoint } = command
    const undoOf = ({ startedAtMs }: Pick<Run, 'startedAtMs'>): Undo | string => {
      const toMs = step.to === 'now' ? startedAtMs : stretch.toMs
      const found = nearestPoints(model, { ...stretch, toMs }, pointAt(model, startedAtMs, world.clock.skewMs))
      return typeof found === 'string' ? found : { ...choices, ...found }
    }
    if (choices.keysFrom !== undefined && !addsPoint) {
      const planned = undoOf({ startedAtMs: Date.now() })
      const listed = await world.history(...stretch.buckets, ...times, '--keys', ...flag('--prefix', choices.prefix))
      this.#judge(
        typeof planned === 'string'
          ? judgeRefusal(model, 'history --keys', listed, planned)
          : judgeKeyList(planned, listed),
      )
    }
    const dry = step.dryRun ? await world.run([...words, '--dry-run', '--json', '--quiet']) : undefined
    await this.#findPoints()

    const firstStartedAtMs = Date.now()
    const earlierFiles = world.savedFiles()
    const savedValues = (place: Place) =>
      world.savedValues(
        world.savedFiles().filter((file) => !earlierFiles.includes(file)),
        place,
      )
    // The model cannot tell what a point holds if more than keys are written while it is taken.
    const meanwhile = addsPoint && step.to !== 'now' ? undefined : step.meanwhile
    const isQuiet = step.stops.length === 0 && meanwhile === undefined
    for await (const run of this.#runs(words, step.stops, meanwhile)) {
      await this.#findPoints()
      const undo = undoOf(run)
      if (typeof undo === 'string') {
        this.#judge(judgeRefusal(model, 'undo', run, undo))
        continue
      }
      this.#noteUndo(run, undo)
      if (dry !== undefined) this.#judge(judgeDryRun(model, dry, isQuiet ? run : undefined))
      const job = { model, undo, run, firstStartedAtMs, savedValues }
      this.#judge(judgeUndo(job))
      if (!run.hasDied && run.status !== 0) await this.#followAdvice(job)
    }
  }

  #noteUndo({ author }: Run, undo: Undo): void {
    author.stretch = (bucket) => stretchOf(undo, bucket)
    author.chooses = (place) => isChosen(undo, place)
    this.#model.undos.push(author)
  }

  /** An advised undo must keep the same rules as any other. */
  async #followAdvice(job: UndoRun): Promise<void> {
    const { undo, run: refused } = job
    for (const [, line = ''] of refused.stderr.matchAll(/"quorate ([^" ]+ [^"]+)"/g)) {
      const words = (line.match(/(?:'[^']*'|[^\s'])+/g) ?? []).map((word) => word.replaceAll("'", ''))
      const advised = await this.#world.run([...words, '--json'])
      if (words[0] === 'undo') {
        const names = words.filter((_, at) => words[at - 1] === '--bucket')
        const buckets = names.includes(`${TENANT}*`) ? undo.buckets : names
        const flags = { prune: words.includes('--prune'), skipChanged: words.includes('--skip-changed') }
        const next = { ...narrowed(undo, buckets), ...flags }
        this.#noteUndo(advised, next)
        this.#judge(judgeUndo({ ...job, undo: next, run: advised }))
      }
      this.#judge(judgeAdvice(this.#model, undo, refused, advised))
      await this.#world.deleteOtherBuckets()
      await this.#findPoints()
    }
  }
}

interface Command {
  readonly words: string[]
  readonly times: string[]
  readonly stretch: Stretch
  readonly choices: Pick<Undo, 'prefix' | 'keysFrom' | 'prune' | 'skipChanged'>
  /** Whether some bucket has no later point yet. */
  readonly addsPoint: boolean
}

/**
 * Chooses the times and the buckets. Returns null if neither point has any of the step's buckets that are readable now.
 * The times lie after the clock's last jump, since earlier ones may be ambiguous.
 */
function commandOf(step: UndoStep, world: World): Command | null {
  const { model, directory } = world
  const { skewMs } = world.clock
  const now = pointAt(model, Date.now(), skewMs)
  const points = [
    ...model.points.filter(({ startedAtMs }) => startedAtMs > model.jumpedAtMs),
    ...(step.to === 'now' ? [now] : []),
  ]
  if (points.length < 2) return null
  const laterAt = step.to === 'now' ? points.length - 1 : 1 + (step.to % (points.length - 1))
  const earlierAt = laterAt - 1 - (step.span % laterAt)
  const [earlier, later] = [points[earlierAt]!, points[laterAt]!]
  const slackAfter = (at: number): number =>
    Math.min(step.slackMs, Math.floor((points[at + 1]!.startedAtMs - points[at]!.endedAtMs) / 2))
  const fromMs = earlier.endedAtMs + slackAfter(earlierAt)
  const toMs = later.startedAtMs - (step.to === 'now' ? 0 : slackAfter(laterAt - 1))
  const times = ['--from', timeOf(fromMs + skewMs), '--to', step.to === 'now' ? 'now' : timeOf(toMs + skewMs)]

  const known = [...new Set([earlier, later].flatMap(({ state, repeats }) => [...state.keys(), ...repeats.keys()]))]
  const chosen = step.buckets === 'pattern' ? known.filter((name) => name.startsWith(TENANT)) : step.buckets
  const fits = (name: string): boolean => {
    if (!known.includes(name) || world.unreadable().includes(name)) return false
    if (model.jumpedAtMs > 0 && earlier.repeats.has(name)) return false
    const found = nearestPoints(model, { buckets: [name], fromMs, toMs }, now)
    return typeof found === 'string' || found.buckets.length > 0
  }
  // A list of keys is for one bucket.
  const buckets = chosen.filter(fits).slice(0, step.keysFrom ? 1 : undefined)
  if (buckets.length === 0) return null
  const stretch = { buckets, fromMs, toMs }
  const { prefix, prune, skipChanged } = step
  const found = nearestPoints(model, stretch, now)
  const hasOneMode =
    typeof found === 'string' ||
    buckets.every(
      (name) => (found.later.state.get(name)?.settings.conflict ?? modeOf(found, name)) === modeOf(found, name),
    )
  const keysFrom = hasOneMode ? step.keysFrom : undefined
  const isPattern = step.buckets === 'pattern' && !step.keysFrom && buckets.length === chosen.length
  const addsPoint = buckets.some(
    (name) => !model.points.some((one) => one.startedAtMs >= toMs && !one.repeats.has(name)),
  )
  const words = [
    ...['undo', directory, ...times],
    ...bucketFlags(isPattern ? [`${TENANT}*`] : buckets),
    ...flag('--prefix', prefix),
    ...flag('--keys-from', keysFrom && world.listOf(keysFrom)),
    ...(prune ? ['--prune'] : []),
    ...(skipChanged ? ['--skip-changed'] : []),
  ]
  if (keysFrom) world.note(`keys.txt has [${keysFrom.join(', ')}]`)
  return { words, times, stretch, choices: { prefix, keysFrom, prune, skipChanged }, addsPoint }
}

function flag(name: string, value: string | undefined): string[] {
  return value === undefined ? [] : [name, value]
}

function bucketFlags(buckets: readonly string[]): string[] {
  return buckets.flatMap((name) => ['--bucket', name])
}
