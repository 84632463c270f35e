// Finds the two points between which a bucket's changes in a stretch of time lie. `undo` and `history --keys` take the
// same ones. Each bucket has its own, because a point may leave a bucket out, or repeat it.

import { shellWord } from '../../../support/shell-word.ts'
import { asResult, CommandError, EXIT, UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { bucketsToWrite, isPattern } from '../bucket-patterns.ts'
import type { BucketEntry } from '../buckets.ts'
import { BrokenChain, type Chain, ChainReader, isRecord, openChain } from './chain.ts'
import { type Archive, covers, isIntact, lastEndedBy, nameOf, type Point } from './points.ts'

export interface StretchChoice {
  /** In milliseconds. */
  readonly from: number
  readonly to: number
  /** Names and patterns. */
  readonly bucket: readonly string[]
}

export interface StretchEnd {
  readonly point: Point
  readonly chain: Chain
  /** Null if the bucket had neither keys nor settings. */
  readonly entry: BucketEntry | null
}

/** At least one of the two ends has the bucket. */
export interface Stretch {
  readonly bucket: string
  /** The last point that ended before `--from`. */
  readonly earlier: StretchEnd
  /** The first point that began after `--to`. */
  readonly later: StretchEnd
}

/** A new point would end the stretch. */
export class NoLaterPoint extends CommandError {}

/** How much wider than the requested stretch the one between its points may be. */
const WIDER_MS_MAX = 2 * 60_000

/** A running archive has dropped a point that was chosen. */
class DroppedPoint extends Error {}

/** Returns the stretch of each chosen bucket. `cleanUp` closes their files. */
export async function findStretches(
  archive: Archive,
  choice: StretchChoice,
  cleanUp: AsyncDisposableStack,
): Promise<Stretch[]> {
  if (choice.from > choice.to) throw new UsageError('--from is later than --to')
  // Each further round has one point less to choose from.
  for (;;) {
    const found = await openStretches(archive, choice, cleanUp).catch(asResult(DroppedPoint))
    if (!(found instanceof DroppedPoint)) return found
  }
}

async function openStretches(
  archive: Archive,
  choice: StretchChoice,
  cleanUp: AsyncDisposableStack,
): Promise<Stretch[]> {
  const chains = new Map<string, Promise<Chain>>()
  const open = async (point: Point, bucket: string): Promise<StretchEnd> => {
    const opening = chains.getOrInsertComputed(nameOf(point), () => openChain(archive, point.files, cleanUp))
    const chain = await opening.catch(asResult(BrokenChain))
    if (chain instanceof BrokenChain) throw (await archive.forgetIfDropped(point)) ? new DroppedPoint() : chain
    return { point, chain, entry: await entryIn(chain, bucket) }
  }
  const stretches = new Map<string, Stretch>()
  const chosen = new Map<string, string[]>()
  for (const name of choice.bucket)
    chosen.set(name, isPattern(name) ? bucketsToWrite(name, await bucketsNear(archive, choice)) : [name])
  const candidates = [...new Set([...chosen.values()].flat())]
  for (const [name, buckets] of chosen) {
    for (const bucket of buckets) {
      const [first, last] = pointsOf(archive, bucket, candidates, choice)
      const [earlier, later] = [await open(first, bucket), await open(last, bucket)]
      if ((earlier.entry ?? later.entry) !== null) stretches.set(bucket, { bucket, earlier, later })
    }
    if (!buckets.some((bucket) => stretches.has(bucket))) {
      const what = isPattern(name) ? 'a bucket that matches' : 'the bucket'
      throw new CommandError(`neither point has ${what} ${quote(name)}`, EXIT.notFound)
    }
  }
  const all = [...stretches.values()]
  for (const stretch of all) checkWidth(stretch, all, choice)
  return all
}

/** The time that the points of these stretches span. */
export function spanOf(stretches: readonly Stretch[]): { readonly from: string; readonly to: string } {
  const starts = stretches.map(({ earlier }) => earlier.point.startedAt).sort()
  const ends = stretches.map(({ later }) => later.point.endedAt).sort()
  return { from: starts[0] as string, to: ends.at(-1) as string }
}

/** The buckets of the nearest points. Runs of `archive` with other `--bucket`s each have their own nearest ones. */
async function bucketsNear(archive: Archive, choice: StretchChoice): Promise<string[]> {
  const nearest = new Set(pointsAround(archive, archive.points, choice))
  for (const series of Map.groupBy(archive.points, ({ names }) => JSON.stringify(names)).values())
    for (const point of [lastEndedBy(series, choice.from), firstBegunBy(series, choice.to)])
      if (point !== undefined) nearest.add(point)
  const names = new Set<string>()
  for (const point of nearest) {
    const buckets = await archive.bucketsOf(point)
    if (buckets.length === 0 && (await archive.forgetIfDropped(point))) throw new DroppedPoint()
    for (const { name } of buckets) names.add(name)
    for (const name of point.leftOut ?? []) names.add(name)
  }
  return [...names].sort()
}

/** Only those points count that have the bucket as it was at their time. */
function pointsOf(archive: Archive, bucket: string, all: readonly string[], choice: StretchChoice): [Point, Point] {
  const usable = archive.points.filter(
    (one) => isIntact(one, bucket) && covers(one, bucket) && !one.repeats.includes(bucket),
  )
  if (usable.length === archive.points.length) return pointsAround(archive, usable, choice)
  const which = `that has all current keys of ${quote(bucket)} `
  return pointsAround(archive, usable, choice, which, adviceOnOthers(bucket, all, choice))
}

function pointsAround(
  { path }: Archive,
  points: readonly Point[],
  { from, to }: StretchChoice,
  which: string = '',
  advice: string = '',
): [Point, Point] {
  const none = `no point of ${quote(path)} ${which}`
  const first = lastEndedBy(points, from)
  if (first === undefined) {
    const earliest = points[0] === undefined ? '' : `; the first ended at ${points[0].endedAt}`
    throw new CommandError(`${none}ended before ${new Date(from).toISOString()}${earliest}${advice}`, EXIT.notFound)
  }
  const last = firstBegunBy(points.slice(points.indexOf(first) + 1), to)
  if (last === undefined)
    throw new NoLaterPoint(`${none}began after ${new Date(to).toISOString()}${advice}`, EXIT.notFound)
  return [first, last]
}

function firstBegunBy(points: readonly Point[], timeMs: number): Point | undefined {
  return points.find(({ startedAt }) => Date.parse(startedAt) >= timeMs)
}

/** A point lists a bucket that `--bucket` names, even if there is no such bucket. */
async function entryIn(chain: Chain, bucket: string): Promise<BucketEntry | null> {
  const entry = chain[0]?.buckets.get(bucket)
  if (entry === undefined || entry.configured) return entry ?? null
  await using reader = new ChainReader(chain)
  for await (const { line } of reader.entriesOf(bucket)) if (isRecord(line)) return entry
  return null
}

function checkWidth({ bucket, earlier, later }: Stretch, all: readonly Stretch[], choice: StretchChoice): void {
  const [{ endedAt }, { startedAt }] = [earlier.point, later.point]
  if (Date.parse(startedAt) - Date.parse(endedAt) - (choice.to - choice.from) <= WIDER_MS_MAX) return
  const isAlone = all.some((other) => other.earlier.point !== earlier.point || other.later.point !== later.point)
  const tooWide = 'are over two minutes further apart than --from and --to; to take all changes between them, pass'
  const times = `--from ${endedAt} --to ${startedAt}`
  if (!isAlone) throw new CommandError(`the nearest points ${tooWide} ${times}`)
  const advice = adviceOnOthers(
    bucket,
    all.map((other) => other.bucket),
    choice,
  )
  throw new CommandError(
    `the nearest points of ${quote(bucket)} ${tooWide} only --bucket ${shellWord(bucket)} ${times}${advice}`,
  )
}

/** A further line of a refusal. No pattern can leave one bucket out, and an age would mean another time in the next command. */
function adviceOnOthers(refused: string, all: readonly string[], { from, to }: StretchChoice): string {
  const others = all.filter((bucket) => bucket !== refused).map((bucket) => `--bucket ${shellWord(bucket)}`)
  const times = `--from ${new Date(from).toISOString()} --to ${new Date(to).toISOString()}`
  return others.length === 0 ? '' : `\nfor the other buckets, pass ${others.join(' ')} ${times}`
}
