// Limits how much of a node's time the slow scripts of tenants (`tenant-shares.ts`) take.
//
// A script cannot be paused, so every request that arrives during its run waits for its end. A rate does not prevent
// that: it is charged afterwards on the client's node, while a whole pipeline of scripts may already be queued at a key's
// primary replica. A lower time limit would fail the script that is slow only now and then. So the node that runs the
// scripts keeps slow runs rare enough to delay less than one request in a hundred.
//
// The part of a run beyond `SCRIPT_RUN_MS` is an *overrun*. A tenant's overruns add up and drain slowly, as in a leaky bucket.
// While they exceed the allowance, the scripts that were slow are refused and the others, such as a lock's, still run.
// Far beyond it all are refused, because a tenant can give each slow script another text. A refusal holds no locks and
// no place in a queue, as a wait would.

import { OVERRUN_MS_MAX, OVERRUN_TIME_SHARE, SCRIPT_RUN_MS } from './limits.ts'

/** A tenant with this many slow scripts is treated as if all were slow. */
const SLOW_SCRIPTS_MAX = 1000
/** A script is slow once it has overrun by this much without a quick run. A garbage collection alone takes less. */
const SLOW_MS_MIN = 100

interface Overruns {
  ms: number
  /** By the SHA-1 of a script, its overruns since its last quick run. */
  readonly slowScripts: Map<string, number>
}

export class ScriptOverruns {
  readonly #monotonic: () => number
  /** The tenants whose overruns have not drained. They share `OVERRUN_TIME_SHARE` equally. */
  readonly #tenants = new Map<string, Overruns>()
  #drainedAt = 0

  constructor(monotonic: () => number) {
    this.#monotonic = monotonic
  }

  /** How long it is until the tenant may run this script, or 0 if it may now. */
  waitMs(tenant: string, sha: string): number {
    this.#drain()
    const overruns = this.#tenants.get(tenant)
    if (overruns === undefined) return 0
    const { ms, slowScripts } = overruns
    const isSlow = (slowScripts.get(sha) ?? 0) >= SLOW_MS_MIN || slowScripts.size >= SLOW_SCRIPTS_MAX
    const excessMs = ms - (isSlow ? OVERRUN_MS_MAX.slow : OVERRUN_MS_MAX.all)
    return Math.max(0, (excessMs * this.#tenants.size) / OVERRUN_TIME_SHARE)
  }

  count(tenant: string, sha: string, runMs: number): void {
    if (runMs <= SCRIPT_RUN_MS) return void this.#tenants.get(tenant)?.slowScripts.delete(sha)
    this.#drain()
    const overruns = this.#tenants.getOrInsert(tenant, { ms: 0, slowScripts: new Map() })
    overruns.ms += runMs - SCRIPT_RUN_MS
    const { slowScripts } = overruns
    if (slowScripts.size < SLOW_SCRIPTS_MAX) slowScripts.set(sha, (slowScripts.get(sha) ?? 0) + runMs - SCRIPT_RUN_MS)
  }

  #drain(): void {
    const now = this.#monotonic()
    const eachMs = ((now - this.#drainedAt) * OVERRUN_TIME_SHARE) / this.#tenants.size
    this.#drainedAt = now
    for (const [tenant, overruns] of this.#tenants) {
      overruns.ms -= eachMs
      if (overruns.ms <= 0) this.#tenants.delete(tenant)
    }
  }
}
