// The changed keys that a rollback leaves as they are. A transaction that may have written one is not undone whole.

import { commonPrefixOf, isRecordKey } from '../../../support/prefix-scope.ts'

const KEYS_MAX = 1000

export class LeftKeys {
  readonly #keys = new Set<string>()
  /** The common prefix of the keys beyond the limit. */
  #others: string | null = null

  add(key: string): void {
    if (isRecordKey(key) || this.#keys.has(key)) return
    if (this.#keys.size < KEYS_MAX) this.#keys.add(key)
    else this.#others = commonPrefixOf([key, this.#others ?? key])
  }

  /** False only if no key has the prefix. */
  mayHave(prefix: string): boolean {
    if (this.#others !== null && (this.#others.startsWith(prefix) || prefix.startsWith(this.#others))) return true
    return this.#keys.values().some((key) => key.startsWith(prefix))
  }
}
