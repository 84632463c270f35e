// Finds the records of a file that are valid by themselves, but that an import would lose, or lose another record for.

import { crc32 } from 'node:zlib'
import type { ExportRecord } from '../../support/export-record.ts'
import { counted, quote } from '../command/text.ts'
import type { Bucket } from './buckets.ts'
import type { Warn } from './environment.ts'
import type { InputItem } from './import-input.ts'
import type { Notify } from './input/item.ts'
import { SEEN_KEYS_MAX, SeenKeys } from './input/seen-keys.ts'

/** The most duplicate keys that get a warning of their own; the rest are only counted. */
const DUPLICATES_NAMED_MAX = 20
const NOTICES_MAX = 100

export class InputChecks {
  duplicates = 0
  readonly #bucket: Bucket | null
  readonly #overwrites: boolean
  /** Whether a key's second record would replace its first, although the user has not asked for that. */
  readonly #needsUniqueKeys: boolean
  readonly #warn: Warn
  readonly #seen = new SeenKeys()
  #withSiblings = 0
  #notices = 0

  /** A bucket that is not known is taken to keep siblings. */
  constructor(bucket: Bucket | null, overwrites: boolean, warn: Warn) {
    this.#bucket = bucket
    this.#overwrites = overwrites
    this.#needsUniqueKeys = !overwrites && bucket?.hasSiblings === false
    this.#warn = warn
  }

  readonly notify: Notify = (notice) => {
    if (this.#notices++ < NOTICES_MAX) this.#warn(notice)
  }

  /** Whether a record may have replaced an earlier one unnoticed. */
  get mayMissDuplicates(): boolean {
    return this.#needsUniqueKeys && this.#seen.isFull
  }

  /** Returns the item, or a bad one in its place. */
  checked(item: InputItem): InputItem {
    if (item.type === 'bad' || item.line === undefined) return item
    const { record, line, label } = item
    if (record.values.length > 1) this.#withSiblings++
    const reason = record.values.some(({ expiresAtMs }) => isIn1970(expiresAtMs))
      ? 'its "expiresAt" is in 1970, as if seconds were taken for milliseconds; correct it, or write null for no expiry'
      : this.#checkDuplicate(record, line)
    return reason === null ? item : { type: 'bad', label: `${label}, key ${quote(record.key)}`, reason }
  }

  /** Gives the warnings that are known only at the end. */
  finish(): void {
    if (this.#notices > NOTICES_MAX) this.#warn(`${counted(this.#notices - NOTICES_MAX, 'more warning')} not shown`)
    if (this.#seen.isFull) this.#warn(`only duplicates of the first ${SEEN_KEYS_MAX} keys were looked for`)
    if (this.#withSiblings === 0 || this.#bucket?.hasSiblings !== false) return
    const keys = counted(this.#withSiblings, 'key')
    this.#warn(`${quote(this.#bucket.name)} keeps no siblings, so ${keys} got only the newest one`)
  }

  /** Returns the reason to refuse the record, or null. */
  #checkDuplicate({ key, values }: ExportRecord, line: number): string | null {
    const checksum = this.#needsUniqueKeys ? values.reduce((sum, { bytes }) => crc32(bytes, sum), 0) : 0
    const first = this.#seen.add(key, line, checksum)
    if (first === null) return null
    this.duplicates++
    if (first.checksum !== checksum)
      return `duplicate key, first on line ${first.line} with another value, and the bucket keeps only one; make the key of more fields, or add --overwrite to keep the last`
    const effect = this.#overwrites ? '; the last value wins' : this.#needsUniqueKeys ? '' : '; values become siblings'
    if (this.duplicates <= DUPLICATES_NAMED_MAX)
      this.#warn(`line ${line}: duplicate key ${quote(key)}, first on line ${first.line}${effect}`)
    return null
  }
}

function isIn1970(ms: number | null | undefined): boolean {
  return typeof ms === 'number' && new Date(ms).getUTCFullYear() === 1970
}
