// Warns about the records of an import that are valid but probably not what their author meant.

import type { ExportRecord } from '../../support/export-record.ts'
import { counted, quote } from '../command/text.ts'
import type { Bucket } from './buckets.ts'
import type { Warn } from './environment.ts'
import type { Notify } from './input/item.ts'
import { SEEN_KEYS_MAX, SeenKeys } from './input/seen-keys.ts'

/** The most duplicate keys that get a warning of their own; the rest are only counted. */
const DUPLICATES_NAMED_MAX = 20
const NOTICES_MAX = 100

export class InputWarnings {
  duplicates = 0
  readonly #bucket: Bucket | null
  readonly #lastWins: boolean
  readonly #warn: Warn
  readonly #seen = new SeenKeys()
  #withSiblings = 0
  #notices = 0
  #hasSeen1970 = false

  /** A bucket that is not known is taken to keep siblings. */
  constructor(bucket: Bucket | null, overwrites: boolean, warn: Warn) {
    this.#bucket = bucket
    this.#lastWins = overwrites || bucket?.hasSiblings === false
    this.#warn = warn
  }

  readonly notify: Notify = (notice) => {
    if (this.#notices++ < NOTICES_MAX) this.#warn(notice)
  }

  inspect(record: ExportRecord, line: number): void {
    if (record.values.length > 1) this.#withSiblings++
    this.#checkExpiry(record, line)
    this.#checkDuplicate(record, line)
  }

  /** Gives the warnings that are known only at the end. */
  finish(): void {
    if (this.#notices > NOTICES_MAX) this.#warn(`${counted(this.#notices - NOTICES_MAX, 'more warning')} not shown`)
    if (this.#withSiblings === 0 || this.#bucket?.hasSiblings !== false) return
    const keys = counted(this.#withSiblings, 'key')
    this.#warn(`${quote(this.#bucket.name)} keeps no siblings, so ${keys} got only the newest one`)
  }

  #checkExpiry({ values }: ExportRecord, line: number): void {
    if (this.#hasSeen1970 || !values.some(({ expiresAtMs }) => isIn1970(expiresAtMs))) return
    this.#hasSeen1970 = true
    this.#warn(
      `line ${line}: its "expiresAt" is in 1970, so the value has expired and is left out, as are all such values; the program that wrote it may have taken seconds for milliseconds`,
    )
  }

  #checkDuplicate({ key }: ExportRecord, line: number): void {
    const wasFull = this.#seen.isFull
    const earlier = this.#seen.add(key, line)
    if (this.#seen.isFull && !wasFull)
      this.#warn(`from line ${line} on, only duplicates of the first ${SEEN_KEYS_MAX} keys are reported`)
    if (earlier === null || ++this.duplicates > DUPLICATES_NAMED_MAX) return
    const effect = this.#lastWins
      ? 'the last value wins'
      : 'different values become siblings; with --overwrite the last one wins'
    this.#warn(`line ${line}: duplicate key ${quote(key)}, first on line ${earlier}; ${effect}`)
  }
}

function isIn1970(ms: number | null | undefined): boolean {
  return typeof ms === 'number' && new Date(ms).getUTCFullYear() === 1970
}
