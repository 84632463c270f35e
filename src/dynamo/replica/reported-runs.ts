// The runs of this data directory that change feeds have heard of, and how far each has written the log. A cursor names
// a position in one of them, which a directory that was restored from an earlier copy lacks (`watch/rollbacks.ts`).
//
// The history that peers check (`cluster/disks/disk-history.ts`) cannot serve here, because it leaves out the runs of a
// lone node, and a pardon rewrites it. A run enters this one when a feed first asks about it, so starts that serve no
// consumer push no run out.
//
// Invariant: only durable positions are reported, so no crash makes this directory lack one.

import { reportIfBug } from '../../errors.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { RunPosition } from '../../support/protocol/history-messages.ts'
import { type Lsn, type Storage, tryToStore } from '../storage/storage.ts'

/** How many runs are kept. A cursor from an earlier run cannot be checked. */
export const REPORTED_RUNS_MAX = 256
/** Catalog entry: the runs as JSON, oldest first. The last has no LSN until the next start finds where it ended. */
const RUNS = 'feed-runs'
/** How long feeds wait for a new entry to become durable, so that a stalled disk does not hold them up for good. */
const WAIT_MS_MAX = 500

type StoredRun = Omit<RunPosition, 'lsn'> & { readonly lsn: Lsn | null }

export class ReportedRuns {
  /** The earlier runs, oldest first. */
  readonly ended: readonly RunPosition[]
  readonly #storage: Storage
  readonly #clock: Clock
  /** This run, with the LSN of its entry. Null until a feed asks. */
  #entry: RunPosition | null = null
  #recorded: Promise<void> = Promise.resolve()

  /** Records that the last run ended at `recoveredLsn`. That must precede this run's writes in the log. */
  constructor(storage: Storage, clock: Clock, recoveredLsn: Lsn) {
    this.#storage = storage
    this.#clock = clock
    const stored = JSON.parse(storage.catalogText(RUNS) ?? '[]') as readonly StoredRun[]
    this.ended = stored.map((run) => ({ ...run, lsn: run.lsn ?? recoveredLsn }))
    if (stored.at(-1)?.lsn === null) this.#store(this.ended)
  }

  /** How far this run's log is durable. Null until its entry is. */
  get current(): RunPosition | null {
    const { syncedLsn } = this.#storage
    return this.#entry !== null && syncedLsn >= this.#entry.lsn ? { ...this.#entry, lsn: syncedLsn } : null
  }

  /** Adds this run, unless it has an entry. `run` is the incarnation of the process. */
  record(run: string): Promise<void> {
    if (this.#entry !== null) return this.#recorded
    const number = (this.ended.at(-1)?.number ?? 0) + 1
    tryToStore(() => {
      const lsn = this.#store([...this.ended, { number, run, lsn: null }].slice(-REPORTED_RUNS_MAX))
      this.#entry = { number, run, lsn }
      this.#recorded = this.#untilDurable(lsn)
    })
    return this.#recorded
  }

  async #untilDurable(lsn: Lsn): Promise<void> {
    const { promise: isLate, resolve } = Promise.withResolvers<void>()
    const timer = this.#clock.after(WAIT_MS_MAX, resolve)
    await Promise.race([this.#storage.synced(lsn).catch(reportIfBug), isLate])
    timer.cancel()
  }

  #store(runs: readonly StoredRun[]): Lsn {
    return this.#storage.setCatalog(RUNS, Buffer.from(JSON.stringify(runs)))
  }
}
