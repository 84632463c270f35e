// Finds the keys of a stretch that differ from its later point in any point since.
//
// Reading each of those points whole would take far too long. But a point's own file has every key in which it differs
// from its base. So if the base has been examined, that file is enough. Only a full backup, and a point whose base is
// older than the stretch's end, are read whole.

import { asResult } from '../../command/exit-status.ts'
import { BrokenChain, ChainReader, holdsBucket, isRecord, openChain } from '../archive/chain.ts'
import { type Archive, covers, isIntact, nameOf, type Point } from '../archive/points.ts'
import { isUnchanged, linesOf, valuesIn } from '../archive/stretch-changes.ts'
import type { Stretch } from '../archive/stretch.ts'
import { goneLine } from '../differential/lines.ts'
import { BatchCursor, type LineCursor, mergeLines } from '../differential/merge-lines.ts'
import type { Warn } from '../environment.ts'
import { KeySet } from './key-set.ts'

/** The most points that one pass over the stretch has open. */
const OPEN_POINTS_MAX = 64

/** The bucket's lines of one point. */
interface Source {
  readonly point: Point
  /** If not, a key without a line is as in the point's base. */
  readonly isWhole: boolean
  readonly isIntact: boolean
  readonly cursor: LineCursor
}

export class LaterChanges {
  readonly keys: KeySet = new KeySet()
  readonly #stretch: Stretch
  readonly #warn: Warn
  /** The points in which every key of the stretch is as in the later point, or else is in `keys`. */
  readonly #examined: Set<string>
  #newest: string

  constructor(stretch: Stretch, warn: Warn) {
    this.#stretch = stretch
    this.#warn = warn
    this.#newest = nameOf(stretch.later.point)
    this.#examined = new Set([this.#newest])
  }

  /** Examines the points that were added since the last call. */
  async catchUp(archive: Archive): Promise<void> {
    const points = archive.points.filter((point) => nameOf(point) > this.#newest)
    while (points.length > 0) {
      await using cleanUp = new AsyncDisposableStack()
      const sources: Source[] = []
      while (points.length > 0 && sources.length < OPEN_POINTS_MAX) {
        const source = await this.#open(archive, points.shift() as Point, cleanUp)
        if (source !== null) sources.push(source)
      }
      if (sources.length > 0) await this.#compareWith(sources)
    }
  }

  /** Returns null if the point can show nothing new. */
  async #open(archive: Archive, point: Point, cleanUp: AsyncDisposableStack): Promise<Source | null> {
    const { bucket } = this.#stretch
    const previous = this.#newest
    const name = nameOf(point)
    this.#newest = name
    if (!covers(point, bucket)) return null
    if (isIntact(point, bucket)) this.#examined.add(name)
    const followsExamined = this.#examined.has(previous) && Number.parseInt(name) === Number.parseInt(previous) + 1
    if (followsExamined && point.changes.every((one) => one.bucket !== bucket)) return null

    const [own, base] = point.files
    const needsBase = base === undefined || !this.#examined.has(base.name)
    const chain = await openChain(archive, needsBase ? point.files : [own], cleanUp).catch(asResult(BrokenChain))
    if (chain instanceof BrokenChain) {
      this.#examined.delete(name)
      if (!(await archive.forgetIfDropped(point)))
        this.#warn(`${chain.message}; a change that only this point has cannot be seen`)
      return null
    }
    const isWhole = needsBase || !chain.every((layer) => holdsBucket(layer, bucket))
    return {
      point,
      isWhole,
      isIntact: isIntact(point, bucket),
      cursor: new BatchCursor(cleanUp.use(new ChainReader(chain)).linesOf(bucket)),
    }
  }

  async #compareWith(sources: readonly Source[]): Promise<void> {
    await using afters = laterLinesOf(this.#stretch)
    const cursors = [new BatchCursor(afters), ...sources.map(({ cursor }) => cursor)]
    // The keys are numbered as `linesOf` numbers them.
    let index = 0
    for await (const rows of mergeLines(this.#stretch.bucket, cursors, 'first-ends'))
      for (const { lines } of rows) {
        const [after] = lines
        if (after === undefined) continue
        if (sources.some((source, at) => differs(source, lines[at + 1], after))) this.keys.add(index)
        index++
      }
  }
}

/** Yields a line for each key of the stretch: the one in the later point, or else that of a gone key. */
async function* laterLinesOf(stretch: Stretch): AsyncGenerator<Buffer[], void> {
  for await (const { key, after } of linesOf(stretch)) yield [after ?? Buffer.from(goneLine(key))]
}

/** Whether a key's line in the source shows a change since `after`, its line in the stretch's later point. */
function differs({ point, isWhole, isIntact }: Source, line: Buffer | undefined, after: Buffer): boolean {
  if (line === undefined ? !isWhole : after.equals(line)) return false
  // An incomplete point also lacks the keys that it could not read.
  if (!isIntact && !isRecord(line)) return false
  return !isUnchanged(valuesIn(after), valuesIn(line), Date.parse(point.endedAt))
}
