// Remembers the highest durable LSN that each member has reported. A member that restarts with a lower one runs on an
// older copy of its disk (a backup or snapshot). It must be refused: it would resurrect deleted values, and strict
// reads would miss writes that it acknowledged.
//
// The watermarks are deliberately not persisted, so that a cluster whose nodes are all restored from backups can start.

import { incarnationOf } from '../link/handshake.ts'
import type { HelloFrame } from '../protocol/messages.ts'

interface DiskWatermark {
  /** The storage identity. */
  readonly storage: string
  /** The incarnation of the process that reported the LSN. Later incarnations sort higher. */
  readonly run: string
  /** The highest durable LSN reported. A WAL only grows, so this never legitimately decreases. */
  synced: number
}

export class DiskWatermarks {
  readonly #known = new Map<string, DiskWatermark>()

  /**
   * Whether a newer process has started with a shorter WAL than was reported before. An older process is merely
   * reconnecting.
   */
  isOutdated(hello: HelloFrame): boolean {
    const known = this.#known.get(hello.name)
    if (known?.storage !== hello.storage || incarnationOf(hello) <= known.run) return false
    return typeof hello.recovered === 'number' && hello.recovered < known.synced
  }

  /**
   * Records an admitted peer. The watermark of any other process is discarded, because it may have come from a clone.
   */
  meet(hello: HelloFrame): void {
    const { name, storage, recovered } = hello
    const run = incarnationOf(hello)
    const known = this.#known.get(name)
    if (known?.storage !== storage || known.run !== run) this.#known.set(name, { storage, run, synced: recovered ?? 0 })
  }

  /** Records an LSN reported by the process that sent `hello`. */
  note(hello: HelloFrame, synced: number): void {
    const known = this.#known.get(hello.name)
    if (known && synced > known.synced && known.run === incarnationOf(hello)) known.synced = synced
  }
}
