// Stores each key's last context in one buffer, because a million strings would cost the client more time than its
// requests do. Each key has a fixed slot: one length byte, then the context.

import type { Contexts } from './dialects.ts'

/** Ample for a single node's contexts. A context that does not fit is dropped. */
const SLOT_BYTES = 96

export class KeptContexts implements Contexts {
  readonly #slots: Buffer

  constructor(keys: number) {
    this.#slots = Buffer.alloc(keys * SLOT_BYTES)
  }

  write(target: Buffer, at: number, index: number): number {
    const slot = index * SLOT_BYTES
    return at + this.#slots.copy(target, at, slot + 1, slot + 1 + (this.#slots[slot] as number))
  }

  note(index: number, bytes: Buffer, from: number, to: number): void {
    const slot = index * SLOT_BYTES
    const length = to - from < SLOT_BYTES ? to - from : 0
    this.#slots[slot] = length
    bytes.copy(this.#slots, slot + 1, from, from + length)
  }
}
