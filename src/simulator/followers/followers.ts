// Runs a seed's followers (listers, watchers and feed consumers) alongside its workload, and checks them once the cluster
// is idle.

import type { Client } from '../clients/client.ts'
import type { FollowerPlan } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'
import { Consumer } from './consumer.ts'
import { Lister } from './lister.ts'
import { BRIEF_SECONDS_MAX } from './plan.ts'
import { Watcher } from './watcher.ts'

const ROUNDS_AT_REST = 2
const REBUILD_MS_MAX = 30_000
const JUDGING_MS_MAX = 120_000

export class Followers {
  readonly #world: World
  readonly #listers: readonly Lister[]
  readonly #watchers: readonly Watcher[]
  readonly #consumers: readonly Consumer[]
  readonly #running: Promise<void>[] = []
  #isQuiet = false
  #isOver = false

  constructor(world: World, { listed, watchers }: FollowerPlan) {
    const { buckets } = world.plan
    const withFeed = buckets.filter(({ settings }) => settings.changesSeconds > 0)
    this.#world = world
    this.#listers = buckets.filter(({ name }) => name === listed).map((bucket) => new Lister(world, bucket))
    this.#watchers = Array.from({ length: watchers }, (_, at) => new Watcher(world, `watcher ${at}`))
    this.#consumers = [
      ...withFeed.map((bucket) => new Consumer(world, bucket, true)),
      ...withFeed.slice(0, 1).map((bucket) => new Consumer(world, bucket, false)),
    ]
  }

  start(): void {
    for (const one of [...this.#listers, ...this.#watchers]) this.#running.push(one.run(() => this.#isQuiet))
    for (const one of this.#consumers) this.#running.push(one.run(() => this.#isOver))
  }

  /** Call when the workload has ended. Consumers go on polling, and watches stay open. */
  quieten(): void {
    this.#isQuiet = true
  }

  /** Call when the cluster has converged, and again after any further writes. */
  async judge(): Promise<void> {
    this.#isOver = true
    await this.#all(this.#running)
    // Check the watchers first, because the consumers' reads cause read repairs, which would nudge them.
    await this.#all(this.#watchers.map((one) => one.judge()))
    await this.#all([...this.#listers, ...this.#consumers].map((one) => one.judge()))
  }

  /**
   * Changes the watched keys while links are stable, so that no reconnect can hide a lost nudge. Then waits until the
   * last tombstones are purged, and resumes consumers that have been away since the faults.
   */
  async finish(clients: readonly Client[]): Promise<void> {
    const { cluster, plan } = this.#world
    for (let round = 0; round < ROUNDS_AT_REST && clients.length > 0; round++) {
      await this.#all(this.#watchers.map((one) => one.change(clients)))
      await this.#all(this.#watchers.map((one) => one.judge()))
    }
    for (const watcher of this.#watchers) watcher.end()
    const seconds = Math.max(...plan.buckets.map(({ settings }) => settings.changesSeconds))
    if (seconds > 0) await cluster.time.runFor(2000 * (Math.min(seconds, BRIEF_SECONDS_MAX) + 1))
    const rebuilt = seconds > 0 ? await this.#rebuildOne() : undefined
    await this.#all(this.#consumers.map((one) => one.judgeSaved(rebuilt)))
  }

  /**
   * Wipes a node, so that it knows of the purges only from its syncs. It is skipped in a larger cluster, where other
   * replicas would expire the cursor anyway.
   */
  async #rebuildOne(): Promise<Host | undefined> {
    const { cluster, plan, trace } = this.#world
    const [host] = cluster.serving
    if (!host || cluster.hosts.length > 3 || plan.lossesMax === 0 || !plan.repairOptions.antiEntropy) return undefined
    trace(`${host.name} is wiped before the consumers return`)
    cluster.crash(host, 'reset', true)
    host.disk.wipe()
    cluster.start(host)
    const isRebuilt = (): boolean => host.serving && host.node?.components?.bootstrap.isActive === false
    await cluster.time.runUntilCondition(isRebuilt, REBUILD_MS_MAX)
    return host
  }

  async #all(work: readonly Promise<void>[]): Promise<void> {
    await this.#world.cluster.time.runToCompletion(Promise.all(work), JUDGING_MS_MAX)
  }
}
