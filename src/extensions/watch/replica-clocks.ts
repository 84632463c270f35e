// This node's copies of the members' partition clocks, which all its feed consumers share. A replica whose clock is
// within a cursor has nothing for that consumer, so a page need not ask it about that partition.
//
// Notifications could name the changed partitions, but then `more: false` would be wrong whenever one is late. Instead,
// each page brings the copies up to date, and a member sends only the clocks that have changed (`clock-reports.ts`).
//
// Invariant: these clocks are never merged into a cursor, so they need not be durable.

import type { Replicas } from '../../dynamo/coordinator/replicas/replicas.ts'
import type { DotSet } from '../../core/causality/dot-set.ts'
import { decodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import type { PartitionId } from '../../core/ring/partition.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { RunPosition } from '../../support/protocol/history-messages.ts'
import type { ClocksReply, ClocksRequest } from './model/messages.ts'
import { SharedCalls } from './shared-calls.ts'

export interface ReplicaClocksDeps {
  readonly clock: Clock
  readonly replicas: Pick<Replicas, 'request'>
  readonly clocksHere: (request: ClocksRequest) => Promise<ClocksReply | { readonly type: 'refused' }>
  /** Returns a bucket's scope. Buckets of one scope share a table. */
  readonly scopeOf: (stored: string) => string
}

/** A state of one member's clocks. Sequence numbers can be compared only within a series. */
export type ClocksVersion = Pick<ClocksReply, 'series' | 'sequence'>

interface Entry {
  readonly partition: PartitionId
  readonly clock: DotSet | null
  /** The sequence number of the reply that brought the clock. */
  readonly sequence: number
}

/** One member's clocks, and the runs of its directory. */
export class ClockTable {
  readonly series: string
  #sequence = 0
  readonly #entries = new Map<PartitionId, Entry>()
  readonly #runs: RunPosition[] = []

  constructor(series: string) {
    this.series = series
  }

  get version(): ClocksVersion {
    return { series: this.series, sequence: this.#sequence }
  }

  /** The runs, oldest first. */
  get runs(): readonly RunPosition[] {
    return this.#runs
  }

  /** The partition's clock, or null if the member cannot serve the partition. */
  clockOf(partition: PartitionId): DotSet | null {
    return this.#entries.get(partition)?.clock ?? null
  }

  changedSince(sequence: number): PartitionId[] {
    const changed: PartitionId[] = []
    if (sequence === this.#sequence) return changed
    for (const entry of this.#entries.values()) if (entry.sequence > sequence) changed.push(entry.partition)
    return changed
  }

  /** Stores the reply's runs and clocks, unless a later reply has already arrived. */
  apply({ sequence, changed, runs }: ClocksReply): void {
    this.#addRuns(runs)
    if (sequence <= this.#sequence) return
    for (const { partition, clock } of changed)
      this.#entries.set(partition, { partition, clock: clock && decodeDotSet(clock), sequence })
    this.#sequence = sequence
  }

  #addRuns(runs: readonly RunPosition[]): void {
    const known = this.#runs
    for (const run of runs) {
      const last = known.at(-1)
      if (last === undefined || run.number > last.number) known.push(run)
      else if (run.number === last.number && run.lsn > last.lsn) known[known.length - 1] = run
    }
  }
}

export class ReplicaClocks {
  readonly #deps: ReplicaClocksDeps
  readonly #calls: SharedCalls<ClockTable | null>
  /** The clock tables, by member and scope. */
  readonly #tables = new Map<string, ClockTable>()
  #membersDigest = ''

  constructor(deps: ReplicaClocksDeps) {
    this.#deps = deps
    this.#calls = new SharedCalls(deps.clock)
  }

  /** The member's clocks as of some moment after this call, or null if it refuses or does not answer. */
  current(member: string, view: ClusterView, stored: string, budgetMs: number): Promise<ClockTable | null> {
    const { replicas, clocksHere, scopeOf } = this.#deps
    const { membersDigest, self } = view
    if (membersDigest !== this.#membersDigest) this.#tables.clear()
    this.#membersDigest = membersDigest
    const settingsVersion = view.settingsOf(stored).version
    const name = `${member} ${scopeOf(stored)}`
    return this.#calls.run(`${member} ${stored} ${membersDigest} ${settingsVersion} ${budgetMs}`, async () => {
      const known = this.#tables.get(name)
      const { series = '', sequence: since = 0 } = known?.version ?? {}
      const configVersion = { membersDigest, settingsVersion }
      const request: ClocksRequest = {
        type: 'clocks',
        bucket: stored,
        series,
        since,
        ...configVersion,
        wantsRuns: true,
      }
      const reply = await (member === self ? clocksHere(request) : replicas.request(member, request, { budgetMs }))
      if (reply.type !== 'clocks') return null
      const table = known?.series === reply.series ? known : new ClockTable(reply.series)
      table.apply(reply)
      this.#tables.set(name, table)
      return table
    })
  }
}
