// The keys that changed within a stretch, with their values in its two points. The expiry of a value is no change.

import { checkPrefix } from '../../../server/service/checks.ts'
import type { Value } from '../../../support/export-record.ts'
import { isRecordKey } from '../../../support/prefix-scope.ts'
import { CommandError, UsageError } from '../../command/exit-status.ts'
import { parseJson } from '../../command/json-object.ts'
import { escapeText, quote } from '../../command/text.ts'
import { areEqual, exportedTypeOf } from '../data-types.ts'
import { keyOf } from '../differential/lines.ts'
import { ItemError, toRecord } from '../input/to-record.ts'
import { hasSameBytes, hasSameExpiry } from '../write-plan.ts'
import { ChainReader, type ChangedLines, changesBetween, isRecord } from './chain.ts'
import type { Stretch } from './stretch.ts'

export interface Change {
  /** The key's place among the lines that differ between the two points. It names the key in a `KeySet`. */
  readonly index: number
  readonly key: string
  readonly before: readonly Value[]
  readonly after: readonly Value[]
  /** None of the earlier values would have lasted until the later point. */
  readonly isCreation: boolean
}

export type NumberedLines = ChangedLines & Pick<Change, 'index'>

const GROUP_KEYS_MAX = 500
const GROUP_BYTES_MAX = 8 * 1024 * 1024

/** Yields the lines that differ between the two points, in the order of a listing. */
export async function* linesOf({ bucket, earlier, later }: Stretch): AsyncGenerator<NumberedLines, void> {
  await using before = new ChainReader(earlier.chain)
  await using after = new ChainReader(later.chain)
  let index = 0
  for await (const lines of changesBetween(before, after, bucket)) yield { ...lines, index: index++ }
}

/** Yields the wanted changes in groups, each of which fits in one batch. */
export async function* changesOf(
  stretch: Stretch,
  isWanted: (lines: NumberedLines) => boolean,
): AsyncGenerator<Change[], void> {
  const endMs = Date.parse(stretch.later.point.endedAt)
  const group: Change[] = []
  let bytes = 0
  for await (const lines of linesOf(stretch)) {
    if (!isWanted(lines)) continue
    const [before, after] = [valuesIn(lines.before), valuesIn(lines.after)]
    if (isUnchanged(before, after, endMs)) continue
    const isCreation = before.every((value) => hasExpired(value, endMs))
    group.push({ index: lines.index, key: lines.key, before, after, isCreation })
    bytes += (lines.before?.length ?? 0) + (lines.after?.length ?? 0)
    if (group.length < GROUP_KEYS_MAX && bytes < GROUP_BYTES_MAX) continue
    bytes = 0
    yield group.splice(0)
  }
  if (group.length > 0) yield group
}

/** The values in a line of a point. A missing line, and that of a gone key, have none. */
export function valuesIn(line: Buffer | undefined): readonly Value[] {
  if (!isRecord(line)) return []
  try {
    return toRecord({ type: 'item', line: 0, bytes: line, value: parseJson(line.toString()) }, 0, null).values
  } catch (error) {
    if (!(error instanceof ItemError)) throw error
    throw new CommandError(`a point's key ${quote(keyOf(line))} cannot be read: ${escapeText(error.message)}`)
  }
}

/** Whether a key that had the `earlier` values can have the `later` ones at that time without any write. */
export function isUnchanged(earlier: readonly Value[], later: readonly Value[], timeMs: number): boolean {
  // Siblings may be equal, so each earlier value matches only once.
  const missing = [...earlier]
  for (const value of later) {
    const at = missing.findIndex((other) => hasSameContent(other, value) && hasSameExpiry(other, value))
    if (at < 0) return false
    missing.splice(at, 1)
  }
  return missing.every((value) => hasExpired(value, timeMs))
}

function hasSameContent(a: Value, b: Value): boolean {
  const type = exportedTypeOf(a)
  return hasSameBytes(a, b) || (type !== null && type === exportedTypeOf(b) && areEqual(type, a, b))
}

export function hasExpired({ expiresAtMs }: Value, timeMs: number): boolean {
  return (expiresAtMs ?? Infinity) <= timeMs
}

/** Whether the key is the record of a transaction. Such a key follows the keys that its transaction wrote. */
export function isTransactionRecord({ earlier, later }: Stretch, key: string): boolean {
  return isRecordKey(key) && (earlier.entry ?? later.entry)?.settings['conflict'] === 'atomic'
}

export function checkPrefixFlag(prefix: string | undefined): void {
  if (prefix === '') throw new UsageError('--prefix is empty; to take the changes of all keys, leave it out')
  const rejection = checkPrefix(prefix ?? '')
  if (rejection !== null) throw new UsageError(`--prefix cannot be used: ${rejection.detail}`)
}
