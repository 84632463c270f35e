// Runs one seed of `--merge`. Clients read, merge, edit and write back under the seed's faults. After the faults are
// cleared, they only merge, and must arrive at one stable value that reflects all acknowledged edits. The store's
// guarantees are checked as in any seed.

import { DEFAULT_BUCKET } from '../../core/membership/bucket-settings.ts'
import type { KeyHistory } from '../evidence/history.ts'
import { runSeed, type SeedResult, type Stage } from '../run.ts'
import { basePlanOf, type SeedPlan } from '../plans/seed-plan.ts'
import type { World } from '../world.ts'
import { MergeClient } from './merge-client.ts'
import { canonical, type Json, MergeFailed, type MergeFunction } from './merge-function.ts'
import type { MergeLaws } from './merge-laws.ts'
import { type LostEdit, MergeLedger } from './merge-ledger.ts'

export interface MergeResult {
  readonly seed: SeedResult
  readonly ledger: MergeLedger
  readonly operations: number
  readonly lost: readonly LostEdit[]
  /** Keys whose value did not stabilize. */
  readonly notConverged: readonly NotConverged[]
  /** Set if the user's code failed. */
  readonly failure: MergeFailed | null
}

export interface NotConverged {
  readonly key: string
  /** The distinct values that clients saw after all edits had ended. */
  readonly values: readonly Json[]
}

const BUCKET = 'carts'
const KEYS = ['cart-1', 'cart-2', 'cart-3'] as const
const CLIENTS = 5
const EDITS_MIN = 90
const ACTIVE_MS_MAX = 120_000
/** Rounds in which all clients merge and write back at once. A merge that is not a join shows in the second round. */
const CALM_ROUNDS = 4

export async function runMergeSeed(seed: number, merging: MergeFunction, laws: MergeLaws): Promise<MergeResult> {
  const run = new MergeRun(merging, laws)
  const result = await runSeed(seed, {
    plan: planFor(seed),
    work: (stage) => run.work(stage),
    afterwards: (stage) => run.calm(stage),
  })
  const { ledger, operations, lost, notConverged, failure } = run
  return { seed: result, ledger, operations, lost, notConverged, failure }
}

class MergeRun {
  readonly #merging: MergeFunction
  readonly #laws: MergeLaws
  readonly ledger = new MergeLedger()
  readonly lost: LostEdit[] = []
  readonly notConverged: NotConverged[] = []
  #clients: readonly MergeClient[] = []
  failure: MergeFailed | null = null

  constructor(merging: MergeFunction, laws: MergeLaws) {
    this.#merging = merging
    this.#laws = laws
  }

  get operations(): number {
    return this.#clients.reduce((sum, { operations }) => sum + operations, 0)
  }

  async work({ world, observation, faults }: Stage): Promise<void> {
    const { cluster, history } = world
    const { ledger } = this
    const keys = KEYS.map((key) => history.of(BUCKET, key))
    const deps = { world, observation, merging: this.#merging, laws: this.#laws, ledger, keys }
    this.#clients = Array.from({ length: CLIENTS }, (_, i) => new MergeClient(deps, i))
    const limit = cluster.time.now + ACTIVE_MS_MAX
    const isFull = (): boolean => ledger.edits.length >= EDITS_MIN && faults.count >= world.plan.faultsMin
    const enough = (): boolean => this.failure !== null || cluster.time.now >= limit || isFull()
    let left = this.#clients.length + 1
    const done = (): void => {
      left--
    }
    for (const client of this.#clients) void this.#orFailure(client.run(enough)).then(done)
    void faults.run(enough).then(done)
    await cluster.time.runUntilCondition(() => left === 0)
  }

  /** Checks the values on which clients arrive once all edits have ended. */
  async calm({ world }: Stage): Promise<void> {
    for (const name of KEYS) {
      const key = world.history.of(BUCKET, name)
      const merging = this.#rounds(world, key)
      await this.#orFailure(merging)
      if (this.failure !== null) return
    }
  }

  /** In each round, all clients concurrently read through different nodes, merge and write back. */
  async #rounds({ cluster }: World, key: KeyHistory): Promise<void> {
    const different = new Map<string, Json>()
    let final: Json | null = null
    for (let round = 0; round < CALM_ROUNDS; round++) {
      const reconciled = this.#clients.map((client, i) => {
        const host = cluster.serving[(i + round) % cluster.serving.length]
        return host ? client.reconcile(key, host) : Promise.resolve(null)
      })
      for (const value of await cluster.time.runToCompletion(Promise.all(reconciled))) {
        if (value === null) continue
        final = value
        different.set(canonical(value), value)
      }
      await cluster.time.runFor(500)
    }
    if (different.size > 1) this.notConverged.push({ key: key.name, values: [...different.values()] })
    if (final !== null) this.lost.push(...this.ledger.lostFrom(key, final, this.#merging))
  }

  async #orFailure(work: Promise<void>): Promise<void> {
    try {
      await work
    } catch (error) {
      if (!(error instanceof MergeFailed)) throw error
      this.failure ??= error
    }
  }
}

/**
 * The seed's own plan with a single bucket of carts. It omits `old-disk` and `remove`, which may lose acknowledged
 * writes, and `huge-values`, because the user's module determines the values.
 */
export function planFor(seed: number): SeedPlan {
  const plan = basePlanOf(seed)
  const sloppy = plan.buckets[0]?.settings.sloppy ?? true
  return {
    ...plan,
    buckets: [{ name: BUCKET, settings: { ...DEFAULT_BUCKET, sloppy }, keys: [...KEYS] }],
    faults: plan.faults.filter((kind) => !['old-disk', 'remove', 'huge-values'].includes(kind)),
    lossesMax: Math.min(plan.lossesMax, 1),
    followers: null,
    siblingsMax: 100,
    bytesMax: 1 << 26,
  }
}
