// Process warnings about calls that succeed but probably do not do what their caller meant. Each is given once for a bucket.

import { shown } from './arguments.ts'
import type { Operation } from './operations.ts'
import { isRecordKey, RECORD_PREFIX } from '../../support/prefix-scope.ts'

/** The most warnings that one client emits, because a program may use any number of buckets. */
const WARNINGS_MAX = 1000

export class Warnings {
  readonly #given: Set<string> | null

  constructor(isOn: boolean) {
    this.#given = isOn ? new Set() : null
  }

  inexactCondition(bucket: string): void {
    const effect = 'two concurrent writes can both pass it'
    const advice = 'give the call an r and a w of at least "quorum"'
    this.#warn(
      'QUORATE_INEXACT_CONDITION',
      bucket,
      `has checked a condition without a majority, so ${effect}; ${advice}`,
    )
  }

  /** Warns if a caller's write in an atomic bucket stores a value where the records of transactions are. */
  checkAtomicWrite({ op, bucket, key }: Operation): void {
    if ((op !== 'put' && op !== 'increment') || !isRecordKey(key)) return
    const reason = `is atomic, so its keys under ${shown(RECORD_PREFIX)} are for the records of transactions`
    const effect = `listings and feeds leave out ${shown(key)}, and a transaction may take it for its record`
    this.#warn('QUORATE_RESERVED_KEY', bucket, `${reason}: ${effect}; use another key`)
  }

  hintsPending(bucket: string): void {
    const effect = 'has writes that wait as hints, so keys may come back after deletePrefix'
    this.#warn('QUORATE_HINTS_PENDING', bucket, `${effect}; call it again when all members are up`)
  }

  otherWriter(bucket: string): void {
    const effect = 'has its value of standby on too few members, so its earlier writer may go on through the others'
    this.#warn('QUORATE_OTHER_WRITER', bucket, `${effect}; stop that writer, or repeat the call when they are back`)
  }

  /** Warns that an existing bucket has kept its settings. `keeper` names the option or call that kept them. */
  settingsKept(bucket: string, differences: readonly string[], keeper: string): void {
    if (differences.length === 0) return
    const call = keeper === 'keepExisting' ? 'createBucket without keepExisting' : 'createBucket'
    const advice = `to change those that are not fixed, call ${call}`
    this.#warn('QUORATE_SETTINGS_KEPT', bucket, `exists, so ${keeper} leaves ${differences.join(', ')}; ${advice}`)
  }

  #warn(code: string, bucket: string, predicate: string): void {
    const id = `${code} ${bucket}`
    if (this.#given === null || this.#given.has(id) || this.#given.size >= WARNINGS_MAX) return
    this.#given.add(id)
    const message = `bucket ${shown(bucket)} ${predicate}. The client option "warnings: false" turns this warning off.`
    process.emitWarning(message, { type: 'QuorateWarning', code })
  }
}
