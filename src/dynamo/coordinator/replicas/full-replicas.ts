// Remembers which members have no room for values. A write that one replica stores and another refuses has an unknown
// outcome. So if a quorum needs a member that was full, that member is asked before the others, and they are asked only
// if it accepts. An outdated entry is harmless, because it only changes the order of the requests.

import type { RefusalReason } from '../../../support/protocol/messages.ts'

export class FullReplicas {
  readonly #self: () => string
  readonly #isSelfFull: () => boolean
  readonly #peers = new Set<string>()

  constructor(self: () => string, isSelfFull: () => boolean) {
    this.#self = self
    this.#isSelfFull = isSelfFull
  }

  get isEmpty(): boolean {
    return this.#peers.size === 0 && !this.#isSelfFull()
  }

  has(member: string): boolean {
    return member === this.#self() ? this.#isSelfFull() : this.#peers.has(member)
  }

  /** Records a member's answer to a write that carries a value. */
  note(member: string, { type, reason }: { readonly type: string; readonly reason?: RefusalReason }): void {
    if (reason === 'storage-full' && member !== this.#self()) this.#peers.add(member)
    // A conditional write could not be tried at the member. Its next try must not wait for that member again.
    else if (reason === 'no-turn') this.#peers.delete(member)
    else if (type !== 'refused' && type !== 'failed' && type !== 'unreachable') this.#peers.delete(member)
  }
}
