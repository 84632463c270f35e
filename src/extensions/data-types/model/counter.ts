// A counter is the difference of two tallies: everything that was added, and the part of it that the latest DELETE had
// seen. An increment that is concurrent with a DELETE carries the whole earlier total, but only the increment itself
// survives.

import { ByteReader, ByteWriter, MalformedBytes } from '../../../core/bytes.ts'
import { NONE_RETIRED } from '../../../core/causality/actor.ts'
import { type Dot, sameDot } from '../../../core/causality/dot.ts'
import type { DataType } from './data-type.ts'
import { countBelowFloors, settledAtMsOf } from './floors.ts'
import type { IncrementAttempt } from './increment-attempt.ts'
import { EMPTY_TALLY, joinTallies, type Share, sumOf, type Tally, withFloorsOf } from './tally.ts'

export interface Counter {
  readonly added: Tally
  /**
   * The part of `added` that the latest DELETE had seen. Only a DELETE folds shares into this tally's base, because
   * only a DELETE knows that it has seen the whole of a share.
   */
  readonly deleted: Tally
}

export function valueOf({ added, deleted }: Counter): bigint {
  return sumOf(added) - sumOf(deleted)
}

function wasDeleted({ deleted: { base, shares } }: Counter): boolean {
  return shares.length > 0 || base.upTo !== NONE_RETIRED
}

/**
 * Decides how long a counter's state outlives its expiry. `earlierMs` is the result for the versions that it replaces.
 * - A time keeps the state for a day from then. It is that of the latest DELETE, or of the latest dropped attempts.
 * - 1 keeps it until it can be purged, because another primary may be dropping the attempts below its floors.
 * - 0 keeps nothing.
 */
export function keptFromMsOf(counter: Counter, earlierMs: number): number {
  const { attempts } = counter.added
  const settledAtMs = settledAtMsOf(attempts)
  const inheritsFloors = earlierMs > 0 && attempts.some(({ write }) => write !== null)
  const isKept = wasDeleted(counter) || settledAtMs > 0 || inheritsFloors || countBelowFloors(attempts) > 0
  return isKept ? Math.max(1, earlierMs, settledAtMs) : 0
}

export function inheritingFloors(counter: Counter, expired: Counter): Counter {
  return { ...counter, added: withFloorsOf(counter.added, expired.added) }
}

/** A JSON number is exact only up to 2^53, so larger integers are strings of digits. */
export function jsonInteger(value: bigint): number | string {
  return Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
}

const FORMAT = 1

export const COUNTER: DataType<Counter> = {
  empty: { added: EMPTY_TALLY, deleted: EMPTY_TALLY },
  join: (a, b) => ({ added: joinTallies(a.added, b.added), deleted: joinTallies(a.deleted, b.deleted) }),
  clear: ({ added }) => ({ added, deleted: added }),
  isCleared: (counter) => valueOf(counter) === 0n,
  // An increment never renews the expiry, so expiry removes everything that the counter had counted, as a DELETE does.
  removalsOf: (bytes) => bytes,
  without: (counter, removals) => {
    const expired = COUNTER.decode(removals)
    return wasDeleted(expired)
      ? COUNTER.join(counter, COUNTER.clear(expired, null))
      : inheritingFloors(counter, expired)
  },
  dotsOf: () => null,
  render: (counter) => [Buffer.from(JSON.stringify(jsonInteger(valueOf(counter))))],
  encode: ({ added, deleted }) => {
    const writer = new ByteWriter()
    writer.u8(FORMAT)
    writeTally(writer, added)
    writeTally(writer, deleted)
    return writer.finish()
  },
  decode: (bytes) => {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== FORMAT) throw new MalformedBytes('unknown format of a counter')
    const counter = { added: readTally(reader), deleted: readTally(reader) }
    reader.end()
    return counter
  },
}

const IS_DUPLICATE = 1
const STARTS_SHARE = 2
const IS_RETRY = 4
const IS_FLOOR_SETTLED = 8
const NOTES_NUMBER = 16
const NOTES_FORGOTTEN = 32

/**
 * The share id that marks a *note*. Notes store write numbers and `forgottenUpToMs`. They follow the attempts and have
 * the same layout. One without the flags of a note, as releases before 0.6.0 may have stored it, is ignored.
 */
const SHARE_OF_NOTES: Dot = { actor: 'ffffffffffffffff', counter: 1 }
const NO_TOKEN = '0000000000000000'

/** An attempt or a note, as it is stored. */
interface Entry extends Pick<IncrementAttempt, 'token' | 'share' | 'revision' | 'amount' | 'atMs'> {
  readonly flags: number
}

function entriesOf({ attempts, forgottenUpToMs }: Tally): Entry[] {
  const entries: Entry[] = []
  const notes: Entry[] = []
  const share = SHARE_OF_NOTES
  for (const [index, attempt] of attempts.entries()) {
    const { token, revision, amount, atMs, isDuplicate, isRetry, write, isFloorSettled } = attempt
    const flags = (isDuplicate ? IS_DUPLICATE : 0) | (isRetry ? IS_RETRY : 0)
    entries.push({ flags, token, share: attempt.share, revision, amount, atMs })
    if (write === null) continue
    notes.push({
      flags: IS_DUPLICATE | NOTES_NUMBER | (isFloorSettled ? IS_FLOOR_SETTLED : 0),
      token: write.client,
      share,
      revision: index,
      amount: BigInt(write.number - write.floor),
      atMs: write.number,
    })
  }
  if (forgottenUpToMs > 0) {
    const flags = IS_DUPLICATE | NOTES_FORGOTTEN
    notes.push({ flags, token: NO_TOKEN, share, revision: attempts.length, amount: 0n, atMs: forgottenUpToMs })
  }
  return entries.concat(notes)
}

function memoryIn(entries: readonly Entry[]): Pick<Tally, 'attempts' | 'forgottenUpToMs'> {
  const attempts: IncrementAttempt[] = []
  let forgottenUpToMs = 0
  for (const { flags, token, share, revision, amount, atMs } of entries) {
    if (!sameDot(share, SHARE_OF_NOTES)) {
      const isRetry = (flags & IS_RETRY) !== 0
      const isDuplicate = (flags & IS_DUPLICATE) !== 0
      attempts.push({ token, share, revision, amount, atMs, isRetry, isDuplicate, write: null, isFloorSettled: false })
    } else if (flags & NOTES_NUMBER) {
      const attempt = attempts[revision]
      if (attempt === undefined) throw new MalformedBytes('a write number without an increment')
      const write = { client: token, number: atMs, floor: atMs - Number(amount) }
      attempts[revision] = { ...attempt, write, isFloorSettled: (flags & IS_FLOOR_SETTLED) !== 0 }
    } else if (flags & NOTES_FORGOTTEN) forgottenUpToMs = atMs
  }
  return { attempts, forgottenUpToMs }
}

function writeTally(writer: ByteWriter, tally: Tally): void {
  const { base, shares } = tally
  writer.u8(Number(base.upTo !== NONE_RETIRED))
  if (base.upTo !== NONE_RETIRED) writer.actor(base.upTo)
  writeAmount(writer, base.sum)
  writer.list(shares, ({ id, revision, total, subtractedUpTo }) => {
    writeDot(writer, id)
    writer.varint(revision)
    writeAmount(writer, total)
    writer.varint(subtractedUpTo)
  })
  const entries = entriesOf(tally)
  writer.varint(entries.length)
  let previous: Dot | undefined
  for (const { flags, token, share, revision, amount, atMs } of entries) {
    const startsShare = previous === undefined || !sameDot(previous, share)
    writer.u8(flags | (startsShare ? STARTS_SHARE : 0))
    if (startsShare) writeDot(writer, (previous = share))
    writer.hex(token, 8)
    writer.varint(revision)
    writeAmount(writer, amount)
    writer.varint(atMs)
  }
}

function readTally(reader: ByteReader): Tally {
  const base = { upTo: reader.u8() === 0 ? NONE_RETIRED : reader.actor(), sum: readAmount(reader) }
  const shares = reader.list(12, (): Share => {
    return {
      id: readDot(reader),
      revision: reader.varint(),
      total: readAmount(reader),
      subtractedUpTo: reader.varint(),
    }
  })
  let share: Dot | undefined
  const entries = reader.list(12, (): Entry => {
    const flags = reader.u8()
    if (flags & STARTS_SHARE) share = readDot(reader)
    if (share === undefined) throw new MalformedBytes('an increment without a share')
    const token = reader.hex(8)
    const revision = reader.varint()
    const amount = readAmount(reader)
    const atMs = reader.varint()
    return { flags, token, share, revision, amount, atMs }
  })
  return { base, shares, ...memoryIn(entries) }
}

function writeDot(writer: ByteWriter, { actor, counter }: Dot): void {
  writer.actor(actor)
  writer.varint(counter)
}

function readDot(reader: ByteReader): Dot {
  return { actor: reader.actor(), counter: reader.varint() }
}

const SMALL = 2n ** 48n

/**
 * Writes an amount n as the varint 2n if it is positive, and 1 − 2n otherwise. A large amount is written as the varint
 * 0 followed by decimal text.
 */
function writeAmount(writer: ByteWriter, amount: bigint): void {
  const isSmall = amount < SMALL && amount > -SMALL
  if (isSmall) {
    writer.varint(amount > 0n ? 2 * Number(amount) : 1 - 2 * Number(amount))
  } else {
    writer.varint(0)
    writer.text(String(amount))
  }
}

function readAmount(reader: ByteReader): bigint {
  const code = reader.varint()
  if (code > 0) return BigInt(code % 2 === 0 ? code / 2 : (1 - code) / 2)
  const digits = reader.text()
  if (!/^-?\d{1,40}$/.test(digits)) throw new MalformedBytes('an amount that is not an integer')
  return BigInt(digits)
}
