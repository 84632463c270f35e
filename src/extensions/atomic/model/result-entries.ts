// The encoding of a result window (`result-window.ts`): entries of 26 bytes, oldest first. They stay encoded, because a
// round may copy thousands and reads few.
//
//   result     id 8 B     | fingerprint 3 B | 2 × status + existed | tick 2 B | revision mod 2^32 | sum or version 8 B
//   numbering  client 8 B | 0 0 0           | 255                  | tick 2 B | number 6 B | floor 6 B
//   unabridged 0 …        | 0 0 0           | 254                  | tick 2 B | 0 …
//
// A *numbering* follows the result of a numbered write, and records the write's number and its client's floor. An
// *unabridged* entry marks a window that has pushed out no result early.

import type { IdempotencyToken } from '../../../core/at-most-once/tokens.ts'
import type { WriteNumber } from '../../../core/at-most-once/write-number.ts'
import { STATUSES, type StepResult } from '../../key-commands/model/steps.ts'

export const ENTRY_BYTES = 26

const ID_BYTES = 8
const FINGERPRINT_BYTES = 3
const CODE_AT = 11
const TICK_AT = 12
const REVISION_AT = 14
const INTEGER_AT = 18
const NUMBER_AT = 14
const FLOOR_AT = 20
const NUMBER_BYTES = 6
const NUMBERING = 255
const UNABRIDGED = 254
const REVISIONS = 2 ** 32

/** A remembered result. `number` is an increment's sum, and otherwise the version. */
export interface Remembered extends Pick<StepResult, 'status' | 'existed' | 'revision'> {
  readonly number: bigint
}

export function resultEntry(token: IdempotencyToken, tick: number, result: Remembered): Buffer {
  const entry = entryOf(token.id + token.fingerprint.slice(0, 2 * FINGERPRINT_BYTES), tick)
  entry[CODE_AT] = 2 * STATUSES.indexOf(result.status) + Number(result.existed)
  entry.writeUInt32LE(result.revision % REVISIONS, REVISION_AT)
  entry.writeBigInt64LE(result.number, INTEGER_AT)
  return entry
}

export function numberingEntry({ client, number, floor }: WriteNumber, tick: number): Buffer {
  const entry = entryOf(client, tick)
  entry[CODE_AT] = NUMBERING
  entry.writeUIntLE(number, NUMBER_AT, NUMBER_BYTES)
  entry.writeUIntLE(floor, FLOOR_AT, NUMBER_BYTES)
  return entry
}

export function unabridgedEntry(tick: number): Buffer {
  const entry = entryOf('', tick)
  entry[CODE_AT] = UNABRIDGED
  return entry
}

function entryOf(head: string, tick: number): Buffer {
  const entry = Buffer.allocUnsafe(ENTRY_BYTES).fill(0)
  entry.write(head, 'hex')
  entry.writeUInt16LE(tick, TICK_AT)
  return entry
}

export function kindAt(entries: Buffer, at: number): 'result' | 'numbering' | 'unabridged' {
  const code = entries[at + CODE_AT]
  if (code === NUMBERING) return 'numbering'
  return code === UNABRIDGED ? 'unabridged' : 'result'
}

export function tickAt(entries: Buffer, at: number): number {
  return entries.readUInt16LE(at + TICK_AT)
}

export function numberAt(entries: Buffer, at: number): number {
  return entries.readUIntLE(at + NUMBER_AT, NUMBER_BYTES)
}

export function floorAt(entries: Buffer, at: number): number {
  return entries.readUIntLE(at + FLOOR_AT, NUMBER_BYTES)
}

/** The offsets of the entries of this kind that begin with these 16 hex digits, in ascending order. */
export function offsetsOf(entries: Buffer, kind: 'result' | 'numbering', id: string): number[] {
  const bytes = Buffer.from(id, 'hex')
  const offsets: number[] = []
  for (let at = entries.indexOf(bytes); at >= 0; at = entries.indexOf(bytes, at + 1))
    if (at % ENTRY_BYTES === 0 && kindAt(entries, at) === kind) offsets.push(at)
  return offsets
}

/**
 * Decodes a result. `revision` is the register's current revision, which supplies the upper bits. Returns `mismatch` if
 * the token's id was used for a different write.
 */
export function resultIn(entry: Buffer, token: IdempotencyToken, revision: number): Remembered | 'mismatch' {
  const code = entry[CODE_AT] as number
  const status = STATUSES[code >> 1]
  const fingerprint = Buffer.alloc(FINGERPRINT_BYTES)
  fingerprint.write(token.fingerprint, 'hex')
  if (status === undefined || fingerprint.compare(entry, ID_BYTES, CODE_AT) !== 0) return 'mismatch'
  return {
    status,
    existed: (code & 1) === 1,
    revision: revision - ((revision - entry.readUInt32LE(REVISION_AT)) % REVISIONS),
    number: entry.readBigInt64LE(INTEGER_AT),
  }
}
