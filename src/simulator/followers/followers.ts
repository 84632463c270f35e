// Runs a seed's followers beside its workload, whichever that is, and judges them once the cluster is at rest.

import type { Client } from '../clients/client.ts'
import type { FollowerPlan } from '../seed-plan.ts'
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
    // The consumers' reads repair replicas, which would nudge the watchers.
    await this.#all(this.#watchers.map((one) => one.judge()))
    await this.#all([...this.#listers, ...this.#consumers].map((one) => one.judge()))
  }

  /**
   * Changes the watched keys, now that no reconnect can make up for a lost nudge. Then waits until the last tombstones are
   * purged, and brings back consumers that have been away since the faults.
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

  /** Wipes a node, which then knows of the purges only from its syncs. In a larger cluster, others would expire the cursor. */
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
