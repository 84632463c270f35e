// How far each member's disk had come when this node last heard of it. Whoever comes back with less was started on an older copy of it (a
// backup, a snapshot): deleted values would return with it, and strict reads miss what it has acknowledged. Decides nothing but that.
// Invariant: only what was heard in this very run counts. Where all are started on copies nobody knows better, and they must find each other.

import { incarnationOf } from '../link/handshake.ts'
import type { HelloFrame } from '../protocol/messages.ts'

interface DiskWatermark {
  /** The identity of the disk. */
  readonly storage: string
  /** Which run of his process said so. Later ones are greater. */
  readonly run: string
  /** An LSN: only more is ever added to a log. */
  synced: number
}

export class DiskWatermarks {
  readonly #known = new Map<string, DiskWatermark>()

  /** His disk was further before this run of his process began. One that began earlier has only been away. */
  isOutdated(hello: HelloFrame): boolean {
    const known = this.#known.get(hello.name)
    if (known?.storage !== hello.storage || incarnationOf(hello) <= known.run) return false
    return typeof hello.recovered === 'number' && hello.recovered < known.synced
  }

  /** He was let in. Of another run nothing is left: it may have been a copy's that ran beside him. */
  meet(hello: HelloFrame): void {
    const { name, storage, recovered } = hello
    const run = incarnationOf(hello)
    const known = this.#known.get(name)
    if (known?.storage !== storage || known.run !== run) this.#known.set(name, { storage, run, synced: recovered ?? 0 })
  }

  /** By the word of who said this hello, since. */
  note(hello: HelloFrame, synced: number): void {
    const known = this.#known.get(hello.name)
    if (known && synced > known.synced && known.run === incarnationOf(hello)) known.synced = synced
  }
}
