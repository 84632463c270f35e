// Keeps the last state of each large key that this node has read or written, so that decoding the key's next version can
// reuse the parts that have not changed. A kept state is never served: a part is reused only where the version has exactly
// its bytes. So nothing has to invalidate a state, even if its write fails or its bucket is deleted.

import type { Version } from '../../core/causality/version.ts'
import { type DataType, type Packed, stateOf } from './model/data-type.ts'
import { ownedText } from '../../owned.ts'

/** The limit on the estimated memory of one data type's states. */
const RECENT_BYTES_MAX = 16 << 20

export class RecentStates<State> {
  readonly #type: DataType<State>
  readonly #bytesMax: number
  /** The states by key, least recently kept first. */
  readonly #byKey = new Map<string, Packed<State>>()
  #bytes = 0

  constructor(type: DataType<State>, bytesMax: number = RECENT_BYTES_MAX) {
    this.#type = type
    this.#bytesMax = bytesMax
  }

  /** Decodes the versions as `stateOf` does, reusing the unchanged parts of the key's last state. */
  decode(keyId: string, versions: readonly Version[], nowMs: number): State {
    return stateOf(this.#type, versions, nowMs, this.#byKey.get(keyId)?.state)
  }

  /** Remembers the state, and returns an equal state, which is cheaper to encode and render if it is large. */
  keep(keyId: string, state: State): State {
    this.#forget(keyId)
    const packed = this.#type.pack?.(state)
    if (!packed) return state
    const memoryBytes = packed.memoryBytes + 2 * keyId.length
    if (memoryBytes > this.#bytesMax) return packed.state
    this.#byKey.set(ownedText(keyId), { state: packed.state, memoryBytes })
    this.#bytes += memoryBytes
    for (const oldest of this.#byKey.keys()) {
      if (this.#bytes <= this.#bytesMax) break
      this.#forget(oldest)
    }
    return packed.state
  }

  #forget(keyId: string): void {
    this.#bytes -= this.#byKey.get(keyId)?.memoryBytes ?? 0
    this.#byKey.delete(keyId)
  }
}
