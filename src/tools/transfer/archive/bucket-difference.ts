// Works out the lines that a new point's file has for one bucket, from what is known of the bucket now and from the
// point before. A repeated bucket is one of which no change is known.

import { goneLine, keyOf } from '../differential/lines.ts'
import { BatchCursor, mergeLines, type Row } from '../differential/merge-lines.ts'
import { type Chain, ChainReader, isRecord } from './chain.ts'

/** Both kinds have their lines in the order of a listing. */
export type News =
  /** The records and gone keys that differ from the point before. */
  | { readonly type: 'changes'; readonly lines: readonly Buffer[] }
  | {
      readonly type: 'listing'
      readonly batches: AsyncIterator<readonly Buffer[], void>
      /** Returns those of the keys that the listing has passed over that are unreadable rather than deleted. */
      unreadableAmong(keys: readonly string[]): Promise<ReadonlySet<string>>
    }

export interface KeyCounts {
  /** Since the point before. */
  readonly changed: number
  readonly deleted: number
  /** The lines in the new file, which in a full backup are the bucket's keys. */
  readonly lines: number
}

/** A key's record in the new point, in the one before, and in the new one's base. */
type States = Record<'now' | 'previous' | 'inBase', Buffer | undefined>

export const NO_NEWS: News = { type: 'changes', lines: [] }

export class BucketDifference implements AsyncDisposable {
  readonly #isFull: boolean
  /** The number of layers that the point before has above the base. */
  readonly #depth: number
  readonly #between: ChainReader
  readonly #base: ChainReader

  /** `earlier` is the chain of the point before. Its last `baseLength` layers are the new point's base. */
  constructor(earlier: Chain, baseLength: number) {
    this.#isFull = baseLength === 0
    this.#depth = earlier.length - baseLength
    this.#between = new ChainReader(earlier.slice(0, this.#depth))
    this.#base = new ChainReader(earlier.slice(this.#depth))
  }

  async *linesOf(bucket: string, news: News): AsyncGenerator<Buffer[], KeyCounts> {
    const between = await this.#between.cursorsAt(bucket)
    // A layer without the bucket hides the base's keys, and the new file must not let them show again.
    const showsBase = between.length === this.#depth
    const fresh = news.type === 'changes' ? BatchCursor.of(news.lines) : new BatchCursor(news.batches)
    const counts = { changed: 0, deleted: 0, lines: 0 }
    // The base, which is the large part of a chain, need not be read then.
    if (news.type === 'changes' && showsBase && !this.#isFull) {
      for (const line of news.lines) counts[isRecord(line) ? 'changed' : 'deleted']++
      for await (const rows of mergeLines(bucket, [fresh, ...between])) {
        counts.lines += rows.length
        yield rows.map(({ line }) => line)
      }
      return counts
    }
    const statesOf = ({ lines }: Row): States => {
      const inBase = lines.find((line, at) => line !== undefined && at > between.length)
      const above = lines.find((line, at) => line !== undefined && at > 0 && at <= between.length)
      const previous = above ?? (showsBase ? inBase : undefined)
      const now = lines[0] ?? (news.type === 'changes' ? previous : undefined)
      return { now: recordIn(now), previous: recordIn(previous), inBase: recordIn(inBase) }
    }
    for await (const rows of mergeLines(bucket, [fresh, ...between, ...(await this.#base.cursorsAt(bucket))])) {
      const all = rows.map(statesOf)
      const lines: Buffer[] = []
      for (const { now, previous, inBase } of news.type === 'listing' ? await keepUnreadable(all, news) : all) {
        if (!areEqual(now, previous)) counts[now ? 'changed' : 'deleted']++
        if (!areEqual(now, inBase)) lines.push(now ?? Buffer.from(goneLine(keyOf(inBase as Buffer))))
      }
      counts.lines += lines.length
      yield lines
    }
    return counts
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#between[Symbol.asyncDispose]()
    await this.#base[Symbol.asyncDispose]()
  }
}

/** A key that cannot be read keeps its record from the point before. */
async function keepUnreadable(all: States[], listing: Extract<News, { type: 'listing' }>): Promise<States[]> {
  const unlistedKeyOf = ({ now, previous }: States): string | null => (previous && !now ? keyOf(previous) : null)
  const unreadable = await listing.unreadableAmong(all.map(unlistedKeyOf).filter((key) => key !== null))
  if (unreadable.size === 0) return all
  return all.map((states) => {
    const key = unlistedKeyOf(states)
    return key !== null && unreadable.has(key) ? { ...states, now: states.previous } : states
  })
}

function recordIn(line: Buffer | undefined): Buffer | undefined {
  return isRecord(line) ? line : undefined
}

function areEqual(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === b || (a !== undefined && b !== undefined && a.equals(b))
}
