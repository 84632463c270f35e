// Merges series of a bucket's lines, each in the order of a listing, into one row for each key. Every comparison or
// combination of backups is built on it.
//
// A bucket can have millions of lines, so the merge avoids two costs. It waits only when a series must be read further,
// and yields the rows in between as one batch. And it hashes a key only to order two lines whose bytes differ.

import { keyOf, type KeyPosition, positionOf, precedes } from './lines.ts'

/** A place in a series of lines that is loaded in parts. */
export interface LineCursor {
  /** The current line. It is undefined when the loaded lines are used up. */
  readonly line: Buffer | undefined
  advance(): void
  /** Loads more lines if necessary. Returns the current line, or null at the end of the series. */
  fill(): Promise<Buffer | null>
}

/** What the series have for one key. */
export class Row {
  /** The line of the first series that has the key. */
  readonly line: Buffer
  /** The line of each series, or undefined if it lacks the key. */
  readonly lines: readonly (Buffer | undefined)[]
  readonly #bucket: string
  #position: KeyPosition | null

  constructor(bucket: string, line: Buffer, lines: readonly (Buffer | undefined)[], position: KeyPosition | null) {
    this.line = line
    this.lines = lines
    this.#bucket = bucket
    this.#position = position
  }

  get position(): KeyPosition {
    return (this.#position ??= positionOf(this.#bucket, keyOf(this.line)))
  }
}

/** The next line of a series that has not ended. */
interface Head {
  /** The number of the series. */
  readonly at: number
  readonly cursor: LineCursor
  line: Buffer
  /** Null until the line must be ordered. */
  position: KeyPosition | null
  /** Whether the previous row left the line behind. Such a line seldom equals another, so it is ordered at once. */
  hasWaited: boolean
}

/**
 * Yields the rows in the order of a listing. A batch has only lines that were loaded at the same time, which bounds its
 * size. With `until: 'first-ends'`, the merge stops after the last line of the first series, and leaves the other
 * cursors at their next keys, where another merge can continue.
 */
export async function* mergeLines(
  bucket: string,
  cursors: readonly LineCursor[],
  until: 'all-end' | 'first-ends' = 'all-end',
): AsyncGenerator<Row[], void> {
  let heads: Head[] = []
  for (const [at, cursor] of cursors.entries()) {
    const line = await cursor.fill()
    if (line !== null) heads.push({ at, cursor, line, position: null, hasWaited: false })
    else if (at === 0 && until === 'first-ends') return
  }
  while (heads.length > 0) {
    // The batch ends when a series has no loaded line left, because its next line may precede all the others.
    const rows: Row[] = []
    do rows.push(leastRow(bucket, heads, cursors.length))
    while (advancePast(rows[rows.length - 1] as Row, heads))
    yield rows

    for (const head of heads) {
      const line = head.cursor.line ?? (await head.cursor.fill())
      if (line !== null) head.line = line
      else if (head.at === 0 && until === 'first-ends') return
      else heads = heads.filter((other) => other !== head)
    }
  }
}

/** Returns the row of the least key among the heads. */
function leastRow(bucket: string, heads: readonly Head[], seriesCount: number): Row {
  const lines = new Array<Buffer | undefined>(seriesCount)
  let least = heads[0] as Head
  for (const head of heads) {
    // Equal lines share one buffer, so that the caller's comparison of them costs nothing.
    if (head === least || (!head.hasWaited && !least.hasWaited && head.line.equals(least.line))) {
      lines[head.at] = least.line
      continue
    }
    head.position ??= positionOf(bucket, keyOf(head.line))
    least.position ??= positionOf(bucket, keyOf(least.line))
    if (precedes(least.position, head.position)) continue
    if (head.position.key !== least.position.key) {
      for (let at = 0; at < head.at; at++) lines[at] = undefined
      least = head
    }
    lines[head.at] = head.line
  }
  return new Row(bucket, least.line, lines, least.position)
}

/** Advances the series that have a line in the row. Returns whether each of them has its next line loaded. */
function advancePast({ lines }: Row, heads: readonly Head[]): boolean {
  let areLoaded = true
  for (const head of heads) {
    head.hasWaited = lines[head.at] === undefined
    if (head.hasWaited) continue
    head.cursor.advance()
    head.position = null
    const { line } = head.cursor
    if (line === undefined) areLoaded = false
    else head.line = line
  }
  return areLoaded
}

/** A cursor in a series that comes in batches. */
export class BatchCursor implements LineCursor {
  readonly #batches: Iterator<readonly Buffer[], void> | AsyncIterator<readonly Buffer[], void>
  #lines: readonly Buffer[] = []
  #index = 0

  constructor(batches: Iterator<readonly Buffer[], void> | AsyncIterator<readonly Buffer[], void>) {
    this.#batches = batches
  }

  /** A cursor in lines that are all in memory. */
  static of(lines: readonly Buffer[]): BatchCursor {
    return new BatchCursor([lines].values())
  }

  get line(): Buffer | undefined {
    return this.#lines[this.#index]
  }

  advance(): void {
    this.#index++
  }

  async fill(): Promise<Buffer | null> {
    while (this.line === undefined) {
      const next = await this.#batches.next()
      if (next.done) return null
      this.#lines = next.value
      this.#index = 0
    }
    return this.line
  }
}
