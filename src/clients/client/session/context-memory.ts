// Remembers the latest context of recently used keys, in bounded memory. Two generations approximate LRU without a
// list: when the young one reaches half the budget, the old one is dropped.

import { ownedText } from '../../../owned.ts'
import { keyId } from '../operations.ts'

/** The approximate size of a map entry, its object and two string headers. */
const ENTRY_BYTES = 120

export interface Remembered {
  readonly context: string
  readonly hasValue: boolean
  /** Whether the receipt that came with the context said `strict`. */
  readonly isStrict: boolean
  /** When the context was received, on the `performance.now()` clock. */
  readonly at: number
}

export class ContextMemory {
  readonly #generationBytesMax: number
  #young = new Map<string, Remembered>()
  #old = new Map<string, Remembered>()
  #youngBytes = 0

  constructor(bytesMax: number) {
    this.#generationBytesMax = bytesMax / 2
  }

  get size(): number {
    return this.#young.size + this.#old.size
  }

  get(id: string): Remembered | undefined {
    return this.#young.get(id) ?? this.#old.get(id)
  }

  set(id: string, remembered: Remembered): void {
    const before = this.#young.get(id)
    if (before === undefined) this.#old.delete(id)
    this.#youngBytes += bytesOf(id, remembered) - (before === undefined ? 0 : bytesOf(id, before))
    this.#young.set(before === undefined ? ownedText(id) : id, {
      ...remembered,
      context: ownedText(remembered.context),
    })
    if (this.#youngBytes <= this.#generationBytesMax) return
    this.#old = this.#generationBytesMax > 0 ? this.#young : new Map<string, Remembered>()
    this.#young = new Map()
    this.#youngBytes = 0
  }

  forget(id: string): void {
    const before = this.#young.get(id)
    if (before !== undefined) this.#youngBytes -= bytesOf(id, before)
    this.#young.delete(id)
    this.#old.delete(id)
  }

  /** Forgets the keys of one bucket that begin with `keyPrefix`, or all keys. */
  clear(bucket?: string, keyPrefix = ''): void {
    const prefix = bucket === undefined ? '' : keyId(bucket, keyPrefix)
    for (const id of [...this.#young.keys(), ...this.#old.keys()]) if (id.startsWith(prefix)) this.forget(id)
  }
}

function bytesOf(id: string, { context }: Remembered): number {
  return ENTRY_BYTES + 2 * id.length + context.length
}
