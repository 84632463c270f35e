// The result of a scenario: violations, injected faults and metrics. Every violation is counted, but
// only the first messages are kept.
//
// A violation says that the store broke a guarantee or stopped making progress. A target for latency or throughput also
// depends on the machine, so a miss is kept apart and fails nothing.

/** One convergence after faults: the number of divergent keys and the time to repair them. */
export interface Convergence {
  readonly keys: number
  readonly seconds: number
}

const MESSAGES_MAX = 50
const MISSES_MAX = 10

/** The targets for latency and throughput. Where the store must get there at all, a timeout checks that separately. */
export class LatencyVerdict {
  judged = 0
  missed = 0
  /** The messages of the first misses. */
  readonly misses: string[] = []
  /** The targets that mean nothing on this machine, each with the reason. */
  readonly unjudged: string[] = []

  /** Records the one-line message `miss` unless `isMet` is true. */
  expect(isMet: boolean, miss: string): void {
    this.judged++
    if (isMet) return
    this.missed++
    if (this.misses.length < MISSES_MAX) this.misses.push(miss)
  }

  skip(what: string, why: string): void {
    this.unjudged.push(`${what}, because ${why}`)
  }
}

export class Verdict {
  readonly #messages: string[] = []
  #violations = 0
  readonly metrics: Record<string, number | string> = {}
  /** The number of injected faults of each kind. */
  readonly injected: Record<string, number> = {}
  /** The parts that could not run on this system, each with its reason. */
  readonly skipped: Record<string, string> = {}
  /** The number of writes with each outcome. Retries of a write count once. */
  readonly writes: Record<'acknowledged' | 'failed' | 'unknown', number> = { acknowledged: 0, failed: 0, unknown: 0 }
  /** Sloppy puts whose coordinator could reach W nodes for the whole request. */
  readonly sloppy: Record<'sent' | 'acknowledged', number> = { sent: 0, acknowledged: 0 }
  readonly convergences: Convergence[] = []
  readonly latency: LatencyVerdict = new LatencyVerdict()

  violate(what: string): void {
    this.#violations++
    if (this.#messages.length < MESSAGES_MAX) this.#messages.push(what)
  }

  /** Records the violation `what` unless `holds` is true. */
  hold(holds: boolean, what: string): boolean {
    if (!holds) this.violate(what)
    return holds
  }

  count(metric: string, by: number = 1): void {
    const before = this.metrics[metric]
    this.metrics[metric] = (typeof before === 'number' ? before : 0) + by
  }

  /** Counts an injected fault. */
  inject(fault: string): void {
    this.injected[fault] = (this.injected[fault] ?? 0) + 1
  }

  skip(what: string, why: string): void {
    this.skipped[what] = why
  }

  get violated(): number {
    return this.#violations
  }

  get violations(): readonly string[] {
    return this.#messages
  }
}
