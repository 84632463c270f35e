// The clients' own log of their writes: each write's causal history and outcome. Reads are checked against this log, so
// the check does not depend on what the cluster reports about itself.
//
// A write is logged before its request is sent, so a reader never sees a write that the log does not have.

export type Outcome = 'pending' | 'acknowledged' | 'unknown' | 'not-applied'

export interface Write {
  /** The write's id, which is also the first line of its value. */
  readonly id: string
  readonly key: string
  readonly kind: 'put' | 'delete'
  /** The ids of all writes that this write's context covers, transitively. */
  readonly saw: ReadonlySet<string>
  outcome: Outcome
}

interface KeyLog {
  readonly writes: Map<string, Write>
  /** The writes that a strict read starting now must reflect. */
  readonly fresh: Set<string>
}

export class Audit {
  readonly #keys = new Map<string, KeyLog>()
  #count = 0
  #acknowledged = 0

  get acknowledgedCount(): number {
    return this.#acknowledged
  }

  /** The number of writes with each outcome. Pending writes count as unknown. */
  get tally(): Record<'acknowledged' | 'failed' | 'unknown', number> {
    const tally = { acknowledged: 0, failed: 0, unknown: 0 }
    for (const { outcome } of this.writes) {
      if (outcome === 'acknowledged') tally.acknowledged++
      else if (outcome === 'not-applied') tally.failed++
      else tally.unknown++
    }
    return tally
  }

  get keys(): readonly string[] {
    return [...this.#keys.keys()]
  }

  get writes(): readonly Write[] {
    return [...this.#keys.values()].flatMap((log) => [...log.writes.values()])
  }

  writesOf(key: string): readonly Write[] {
    return [...this.#log(key).writes.values()]
  }

  begin(key: string, kind: Write['kind'], saw: ReadonlySet<string>): Write {
    const write: Write = { id: `${key}#${++this.#count}`, key, kind, saw: new Set(saw), outcome: 'pending' }
    this.#log(key).writes.set(write.id, write)
    return write
  }

  /** Call before each attempt: a retry of a write that was not applied may be read before its response arrives. */
  attempt(write: Write): void {
    if (write.outcome === 'not-applied') write.outcome = 'pending'
  }

  end(write: Write, outcome: Outcome, strict: boolean): void {
    if (outcome === 'acknowledged' && write.outcome !== outcome) this.#acknowledged++
    write.outcome = outcome
    if (outcome === 'acknowledged' && strict) this.#log(write.key).fresh.add(write.id)
  }

  /** The writes that a strict read must reflect. Call this before sending the read. */
  freshNow(key: string): ReadonlySet<string> {
    return new Set(this.#log(key).fresh)
  }

  /** Records what a strict read returned, because later strict reads must reflect it too. */
  noteStrictRead(key: string, visible: ReadonlySet<string>): void {
    const { fresh } = this.#log(key)
    for (const id of visible) fresh.add(id)
  }

  /** The causal history of a client that has read these writes: the writes themselves and all that they supersede. */
  closure(key: string, visible: Iterable<string>): Set<string> {
    const { writes } = this.#log(key)
    const known = new Set<string>()
    for (const id of visible) {
      known.add(id)
      for (const older of writes.get(id)?.saw ?? []) known.add(older)
    }
    return known
  }

  /**
   * Checks a read result and returns its violations. Each write in `wanted` must be visible or superseded, and the
   * writes that it superseded must not be visible.
   */
  judge(key: string, visible: readonly string[], wanted: ReadonlySet<string>): string[] {
    const { writes } = this.#log(key)
    const shown = new Set(visible)
    const wrong: string[] = []
    if (shown.size < visible.length) wrong.push(`${key}: one write appears as several siblings: ${visible.join()}`)
    for (const id of shown) {
      const write = writes.get(id)
      if (write === undefined) wrong.push(`${key}: ${id} was never written`)
      else if (write.outcome === 'not-applied') wrong.push(`${key}: ${id} is visible, but was reported as not applied`)
    }
    for (const id of wanted) {
      if (!this.#isKept(id, shown, writes, new Set())) {
        wrong.push(`${key}: ${id} is missing; the read returned: ${visible.join() || 'nothing'}`)
      }
      for (const old of writes.get(id)?.saw ?? []) {
        if (shown.has(old)) wrong.push(`${key}: ${old} is visible again, although ${id} superseded it`)
      }
    }
    return wrong
  }

  /** The key's acknowledged writes, each of which must be visible or superseded. */
  acknowledged(key: string): ReadonlySet<string> {
    return new Set([...this.#log(key).writes.values()].filter((w) => w.outcome === 'acknowledged').map((w) => w.id))
  }

  /**
   * Whether the write is visible, or superseded by a write that is itself kept. A delete counts as kept unless it is
   * known not to have been applied, because tombstones are not visible.
   */
  #isKept(id: string, shown: ReadonlySet<string>, writes: ReadonlyMap<string, Write>, asked: Set<string>): boolean {
    if (shown.has(id)) return true
    if (asked.has(id)) return false
    asked.add(id)
    const write = writes.get(id)
    if (write?.kind === 'delete' && write.outcome !== 'not-applied') return true
    for (const later of writes.values()) {
      if (later.outcome !== 'not-applied' && later.saw.has(id) && this.#isKept(later.id, shown, writes, asked))
        return true
    }
    return false
  }

  #log(key: string): KeyLog {
    return this.#keys.getOrInsertComputed(key, () => ({ writes: new Map(), fresh: new Set() }))
  }
}
