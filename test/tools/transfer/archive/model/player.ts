// Plays a history in the world, as its application and its operator, and has the oracles judge each command.

import { runCli } from '../../../cli/fake-node.ts'
import { isChosen, modeOf, stretchOf, type Undo } from './fates.ts'
import {
  type History,
  type Meanwhile,
  type PointStep,
  type RestoreStep,
  type Step,
  type Stop,
  TENANT,
  type UndoStep,
} from './histories.ts'
import { differences, type Model, type Place, type Point } from './model.ts'
import {
  judgeKeyHistory,
  judgeKeyList,
  judgePoint,
  judgeRestore,
  judgeSuccess,
  type KeyHistory,
  valuesAt,
} from './point-oracle.ts'
import { judgeAdvice, judgeDryRun, judgeUndo, type UndoRun } from './undo-oracle.ts'
import type { Violation, Violations } from './violation.ts'
import type { Disturbances, Run, World } from './world.ts'

interface PointRow {
  readonly startedAt: string
  readonly endedAt: string
}

const timeOf = (ms: number): string => new Date(ms).toISOString()

export class Player {
  readonly #world: World
  readonly #counts: (violation: Violation) => boolean
  #violation: Violation | undefined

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
    await this.#world.begin(history)
    await this.#steps(history.steps)
    return this.#violation
  }

  #judge(violations: Violations): void {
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
    this.#world.passToNextSecond()
    let hasDied = false
    for await (const run of this.#runs(['archive', this.#world.directory, '--once'], stop ? [stop] : [], meanwhile)) {
      hasDied ||= run.hasDied
      if (run.hasDied) continue
      this.#judge(judgeSuccess('archive', run))
      // A run that has died may have added its point too.
      if (run.status === 0) await (hasDied ? this.#findPoints() : this.#addPoint(JSON.parse(run.stdout) as PointRow))
    }
  }

  async #findPoints(): Promise<void> {
    const listed = await runCli(['history', this.#world.directory, '--json'])
    this.#judge(judgeSuccess('history', listed))
    const lastMs = this.#model.points.at(-1)?.startedAtMs ?? 0
    for (const row of JSON.parse(listed.stdout || '[]') as PointRow[])
      if (Date.parse(row.startedAt) > lastMs) await this.#addPoint(row)
  }

  /** Only the archive knows what it has of the keys that were written while it took the point. */
  async #addPoint({ startedAt, endedAt }: PointRow): Promise<void> {
    const times = { startedAtMs: Date.parse(startedAt), endedAtMs: Date.parse(endedAt) }
    const state = new Map(this.#model.stateAt(times.startedAtMs))
    for (const { before, after, atMs } of this.#model.writesBetween(times.startedAtMs, times.endedAtMs))
      for (const place of differences(before, after, atMs)) {
        const bucket = state.get(place.bucket)
        const values = valuesAt(await this.#historyOf(place), times)
        if (bucket) state.set(place.bucket, { ...bucket, keys: new Map(bucket.keys).set(place.key, values) })
      }
    this.#model.points.push({ ...times, state })
    this.#judge(judgePoint(this.#model, { ...times, state }))
  }

  async #historyOf({ bucket, key }: Place): Promise<KeyHistory> {
    const ran = await runCli(['history', this.#world.directory, bucket, key, '--json'])
    this.#judge(judgeSuccess('history', ran))
    return JSON.parse(ran.stdout || '[]') as KeyHistory
  }

  async #restore({ at, stop }: RestoreStep): Promise<void> {
    const { points, state } = this.#model
    const point = points[at % points.length]
    // A restore cannot change the mode of a bucket.
    const buckets = [...(point?.state ?? [])].flatMap(([name, { settings }]) =>
      (state.get(name)?.settings ?? settings).conflict === settings.conflict ? name : [],
    )
    if (point === undefined || buckets.length === 0) return
    const words = ['restore', this.#world.directory, '--at', timeOf(point.endedAtMs), '--overwrite', '--prune', '--yes']
    this.#world.passToNextSecond()
    for await (const run of this.#runs([...words, ...bucketFlags(buckets)], stop ? [stop] : [])) {
      if (run.hasDied) continue
      this.#judge(judgeSuccess('restore', run))
      this.#judge(judgeRestore(this.#model, point, buckets, run.endedAtMs))
    }
  }

  async #undo(step: UndoStep): Promise<void> {
    const world = this.#world
    const model = this.#model
    world.passToNextSecond()
    const command = commandOf(step, world)
    if (command === null) return
    const { words, times, undo: planned } = command
    if (planned.keysFrom !== undefined && step.to !== 'now') {
      const listing = ['history', world.directory, ...planned.buckets, ...times, '--keys']
      this.#judge(judgeKeyList(planned, await runCli([...listing, ...flag('--prefix', planned.prefix)])))
    }
    const dry = step.dryRun ? await world.run([...words, '--dry-run', '--json', '--quiet']) : undefined
    if (dry !== undefined && step.to === 'now') await this.#findPoints()

    const firstStartedAtMs = Date.now()
    const earlierFiles = world.savedFiles()
    const savedValues = (place: Place) =>
      world.savedValues(
        world.savedFiles().filter((file) => !earlierFiles.includes(file)),
        place,
      )
    const isQuiet = step.stops.length === 0 && step.meanwhile === undefined
    for await (const run of this.#runs(words, step.stops, step.meanwhile)) {
      let undo = planned
      if (step.to === 'now') {
        await this.#findPoints()
        const later = model.points.find(({ startedAtMs }) => startedAtMs >= run.startedAtMs)
        undo = { ...planned, later: later ?? pointAt(model, run.startedAtMs) }
      }
      this.#noteUndo(run, undo)
      if (dry !== undefined) this.#judge(judgeDryRun(model, dry, isQuiet ? run : undefined))
      const job = { model, undo, run, firstStartedAtMs, savedValues }
      this.#judge(judgeUndo(job))
      if (!run.hasDied && run.status !== 0) await this.#followAdvice(job)
    }
  }

  #noteUndo({ author }: Run, undo: Undo): void {
    author.stretch = stretchOf(undo)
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
        const next = { ...undo, buckets, ...flags }
        this.#noteUndo(advised, next)
        this.#judge(judgeUndo({ ...job, undo: next, run: advised }))
      }
      this.#judge(judgeAdvice(this.#model, undo, refused, advised))
      await this.#world.deleteOtherBuckets()
      await this.#findPoints()
    }
  }
}

/** Chooses the points and the buckets. Returns null if neither point has any of the step's buckets. */
function commandOf(step: UndoStep, world: World): { words: string[]; times: string[]; undo: Undo } | null {
  const { model, directory } = world
  const points = step.to === 'now' ? [...model.points, pointAt(model, Date.now())] : model.points
  if (points.length < 2) return null
  const laterAt = step.to === 'now' ? points.length - 1 : 1 + (step.to % (points.length - 1))
  const earlierAt = laterAt - 1 - (step.span % laterAt)
  const [earlier, later] = [points[earlierAt]!, points[laterAt]!]
  const slackAfter = (at: number): number =>
    Math.min(step.slackMs, Math.floor((points[at + 1]!.startedAtMs - points[at]!.endedAtMs) / 2))
  const from = timeOf(earlier.endedAtMs + slackAfter(earlierAt))
  const times = [
    '--from',
    from,
    '--to',
    step.to === 'now' ? 'now' : timeOf(later.startedAtMs - slackAfter(laterAt - 1)),
  ]

  const known = [...new Set([...earlier.state.keys(), ...later.state.keys()])]
  const chosen = step.buckets === 'pattern' ? known.filter((name) => name.startsWith(TENANT)) : step.buckets
  // A list of keys is for one bucket.
  const buckets = chosen.filter((name) => known.includes(name)).slice(0, step.keysFrom ? 1 : undefined)
  if (buckets.length === 0) return null
  const { prefix, prune, skipChanged } = step
  const whole: Undo = { earlier, later, buckets, prefix, prune, skipChanged }
  const hasOneMode = buckets.every(
    (name) => (later.state.get(name)?.settings.conflict ?? modeOf(whole, name)) === modeOf(whole, name),
  )
  const keysFrom = hasOneMode ? step.keysFrom : undefined
  const words = [
    ...['undo', directory, ...times],
    ...bucketFlags(step.buckets === 'pattern' && !step.keysFrom ? [`${TENANT}*`] : buckets),
    ...flag('--prefix', prefix),
    ...flag('--keys-from', keysFrom && world.listOf(keysFrom)),
    ...(prune ? ['--prune'] : []),
    ...(skipChanged ? ['--skip-changed'] : []),
  ]
  if (keysFrom) world.note(`keys.txt has [${keysFrom.join(', ')}]`)
  return { words, times, undo: { ...whole, keysFrom } }
}

/** The point that `--to now` would take at that time. */
function pointAt(model: Model, timeMs: number): Point {
  return { startedAtMs: timeMs, endedAtMs: timeMs, state: model.stateAt(timeMs) }
}

function flag(name: string, value: string | undefined): string[] {
  return value === undefined ? [] : [name, value]
}

function bucketFlags(buckets: readonly string[]): string[] {
  return buckets.flatMap((name) => ['--bucket', name])
}
