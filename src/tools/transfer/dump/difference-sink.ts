// Writes how the records of a bucket differ from those of a base. Both come in the order of a listing, so one merge
// finds the differences. Most lines are equal, and cost only a comparison of their bytes.

import { CommandError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import type { BaseReader } from '../differential/base.ts'
import { fromBaseLine, goneLine, type KeyPosition, positionOf, precedes, splitLines } from '../differential/lines.ts'
import { BatchCursor, mergeLines, type Row } from '../differential/merge-lines.ts'
import { type Difference, NO_DIFFERENCE, type Position } from './position.ts'
import type { RecordSink, WriteLines } from './record-sink.ts'
import { unreadableAmong } from './unreadable-keys.ts'

/** The most keys about which the cluster is asked at once. */
const GROUP_KEYS_MAX = 1000
/** Lines are collected up to this size, because each write is compressed by itself and a small one hardly shrinks. */
const WRITE_BYTES_MIN = 32 * 1024

export class DifferenceSink implements RecordSink {
  readonly #base: BaseReader
  readonly #write: WriteLines
  readonly #position: Position
  readonly #connection: ClusterConnection
  readonly #bucket: string
  readonly #state: Difference
  /** In order, the lines that differ from the base, and the keys that only the base has. */
  readonly #pending: (Buffer | string)[] = []
  /** The keys of this page that are listed, but cannot be read. */
  readonly #lost = new Set<string>()
  /** The row of the last key that was compared. The base continues after it. */
  #last: Row | null = null

  constructor(base: BaseReader, write: WriteLines, position: Position, connection: ClusterConnection) {
    this.#base = base
    this.#write = write
    this.#position = position
    this.#connection = connection
    this.#bucket = position.buckets[position.index] ?? ''
    this.#state = { ...(position.difference ?? NO_DIFFERENCE) }
  }

  /** Moves the base to where the position continues. It must be called first. */
  async seek(): Promise<this> {
    await this.#base.seek(this.#bucket)
    const { lastKey } = this.#state
    if (lastKey !== null) for await (const rows of this.#rowsUpTo(lastKey)) this.#last = rows.at(-1) ?? null
    return this
  }

  async add(lines: Buffer, lost: readonly (readonly [key: string, reason: string])[]): Promise<void> {
    for (const [key] of lost) this.#lost.add(key)
    const cursors = [BatchCursor.of(splitLines(lines)), this.#base]
    for await (const rows of mergeLines(this.#bucket, cursors, 'first-ends')) {
      rows.forEach((row) => this.#compare(row, row.lines[0]))
      await this.#flush(GROUP_KEYS_MAX)
    }
    await this.#flush()
  }

  async endPage(isLast: boolean): Promise<void> {
    // Move past the unreadable keys that follow the page's last record now, because a resumed run would not know them.
    for (const key of this.#lost)
      if (this.#isAhead(positionOf(this.#bucket, key))) await this.#passUnlisted(this.#rowsUpTo(key))
    if (isLast) await this.#passUnlisted(mergeLines(this.#bucket, [BatchCursor.of([]), this.#base]))
    await this.#flush()
    this.#lost.clear()
    const state = this.#state
    state.lastKey = this.#last?.position.key ?? null
    if (isLast) await this.#write(Buffer.from(state.unwritten + fromBaseLine(state.fromBase)))
    this.#position.difference = isLast ? { ...state, lastKey: null, fromBase: 0, unwritten: '' } : { ...state }
  }

  /** Moves through the base up to and including the key. The line of a gone key stands for it in the merge. */
  #rowsUpTo(key: string): AsyncGenerator<Row[], void> {
    return mergeLines(this.#bucket, [BatchCursor.of([Buffer.from(goneLine(key))]), this.#base], 'first-ends')
  }

  /** Takes rows of keys for which the listing has no line. */
  async #passUnlisted(batches: AsyncIterable<Row[]>): Promise<void> {
    for await (const rows of batches) {
      for (const row of rows) this.#compare(row, undefined)
      await this.#flush(GROUP_KEYS_MAX)
    }
  }

  /** Compares a key's line in the listing with its line in the base. */
  #compare(row: Row, listed: Buffer | undefined): void {
    const inBase = row.lines[1]
    // The base is in order, so only a key that it lacks can be out of order.
    if (inBase === undefined && !this.#isAhead(row.position))
      throw new CommandError(
        `the cluster has listed the keys of ${quote(this.#bucket)} in another order than the base has; take a full backup, without --base`,
      )
    this.#last = row
    if (listed === undefined) {
      if (inBase === undefined) return
      if (this.#lost.has(row.position.key)) this.#keepUnreadable()
      else this.#pending.push(row.position.key)
    } else if (inBase === listed || inBase?.equals(listed)) this.#state.fromBase++
    else {
      this.#state.changed++
      this.#pending.push(listed)
    }
  }

  /** Writes what is pending in groups, while at least `least` keys are left. */
  async #flush(least = 1): Promise<void> {
    while (this.#pending.length >= least) await this.#writeGroup(this.#pending.splice(0, GROUP_KEYS_MAX))
  }

  async #writeGroup(pending: readonly (Buffer | string)[]): Promise<void> {
    const state = this.#state
    const unlisted = pending.filter((one) => typeof one === 'string')
    const unreadable = await unreadableAmong(unlisted, this.#bucket, this.#position, this.#connection)
    const lines: Buffer[] = [Buffer.from(state.unwritten)]
    for (const one of pending) {
      if (typeof one !== 'string') lines.push(one)
      else if (unreadable.has(one)) this.#keepUnreadable()
      else {
        state.gone++
        lines.push(Buffer.from(goneLine(one)))
      }
    }
    const text = Buffer.concat(lines)
    const isEnough = text.length >= WRITE_BYTES_MIN
    state.unwritten = isEnough ? '' : text.toString()
    if (isEnough) await this.#write(text)
  }

  #keepUnreadable(): void {
    this.#state.unreadable++
    this.#state.fromBase++
  }

  #isAhead(position: KeyPosition): boolean {
    return this.#last === null || precedes(this.#last.position, position)
  }
}
