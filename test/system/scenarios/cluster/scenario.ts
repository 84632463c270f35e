// Helpers for scripted tests of whole nodes in the simulator: client requests, faults and waits. Time is virtual, so
// waiting costs no real time.

import type { OptionsOf, OutcomeOf } from '../../../../src/dynamo/coordinator/calls.ts'
import type { Item } from '../../../../src/core/receiver.ts'
import type { CausalContext } from '../../../../src/core/causality/context-token.ts'
import { warningsOf } from '../../../../src/core/findings.ts'
import type { BucketSettings } from '../../../../src/core/membership/bucket-settings.ts'
import type {
  DeleteOutcome,
  GetOptions,
  GetOutcome,
  PutOptions,
  PutOutcome,
  TouchOptions,
  TouchOutcome,
} from '../../../../src/dynamo/coordinator/operations.ts'
import { invariant } from '../../../../src/errors.ts'
import type { NodeApi } from '../../../../src/server/node/node.ts'
import type { NodeOptions } from '../../../../src/server/node/options.ts'
import {
  type Host,
  SimulatedCluster,
  type SimulatedClusterOptions,
} from '../../../../src/simulator/simulated-cluster.ts'

export const KEY = 'kettle'
export const BUCKET = 'kitchen'
export const MIB: number = 1024 * 1024
const TIMEOUT_MS = 4000

export type ScenarioOptions = Partial<SimulatedClusterOptions> & { readonly bucket?: Partial<BucketSettings> }

export class Scenario {
  readonly cluster: SimulatedCluster
  /** The primary replicas of `KEY`, in preference order. In a smaller cluster the last one repeats. */
  readonly r0: Host
  readonly r1: Host
  readonly r2: Host
  /** The first and the last fallback. Both are `r2` in a cluster of three. */
  readonly f: Host
  readonly last: Host

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster
    const placement = nodeOf(cluster.hosts[0]).status.place(BUCKET, KEY)
    const hosts = [...placement.preferenceList, ...placement.fallbacks].map((name) => cluster.host(name))
    const [r0, r1 = r0, r2 = r1, f = r2] = hosts
    invariant(
      r0 !== undefined && r1 !== undefined && r2 !== undefined && f !== undefined,
      'the key has a primary replica',
    )
    this.r0 = r0
    this.r1 = r1
    this.r2 = r2
    this.f = f
    this.last = hosts.at(-1) ?? f
  }

  static async begin({ bucket, ...options }: ScenarioOptions = {}): Promise<Scenario> {
    const cluster = new SimulatedCluster({ seed: 'story', nodes: 5, partitions: 8, ...options })
    cluster.startAll()
    await cluster.untilServing()
    if (bucket) await cluster.time.runToCompletion(nodeOf(cluster.hosts[0]).putBucket(BUCKET, bucket))
    return new Scenario(cluster)
  }

  // ── clients ──────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Starts a PUT without advancing time. Pass the promise to `runToCompletion` later. */
  beginPut(through: Host, text: string, options: Partial<PutOptions> = {}, key: string = KEY): Promise<PutOutcome> {
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(text) }
    return nodeOf(through).coordinator.put({ bucket: BUCKET, key, content, timeoutMs: TIMEOUT_MS, ...options })
  }

  put(through: Host, text: string, options: Partial<PutOptions> = {}, key: string = KEY): Promise<PutOutcome> {
    return this.cluster.time.runToCompletion(this.beginPut(through, text, options, key))
  }

  /** Runs a PUT that must succeed, and returns its context. */
  async write(
    through: Host,
    text: string,
    options: Partial<PutOptions> = {},
    key: string = KEY,
  ): Promise<CausalContext> {
    const outcome = await this.put(through, text, options, key)
    invariant(outcome.type === 'stored', `${text} is stored: ${JSON.stringify(outcome)}`)
    return outcome.context
  }

  get(through: Host, options: Partial<GetOptions> = {}, key: string = KEY): Promise<GetOutcome> {
    return this.cluster.time.runToCompletion(
      nodeOf(through).coordinator.get({ bucket: BUCKET, key, timeoutMs: TIMEOUT_MS, ...options }),
    )
  }

  /** Reads the key and returns its values, sorted, or null if it is not found. Throws if the read fails. */
  async shows(through: Host, options: Partial<GetOptions> = {}, key: string = KEY): Promise<string[] | null> {
    const outcome = await this.get(through, options, key)
    if (outcome.type === 'not-found') return null
    invariant(outcome.type === 'found', `a read through ${through.name} succeeds: ${JSON.stringify(outcome)}`)
    return outcome.versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString()).sort()
  }

  delete(through: Host, key: string = KEY): Promise<DeleteOutcome> {
    return this.cluster.time.runToCompletion(
      nodeOf(through).coordinator.delete({ bucket: BUCKET, key, timeoutMs: TIMEOUT_MS }),
    )
  }

  /** Starts a touch without advancing time. */
  beginTouch(through: Host, ttlMs: number | null, options: Partial<TouchOptions> = {}): Promise<TouchOutcome> {
    return nodeOf(through).coordinator.touch({ bucket: BUCKET, key: KEY, timeoutMs: TIMEOUT_MS, ttlMs, ...options })
  }

  touch(through: Host, ttlMs: number | null, options: Partial<TouchOptions> = {}): Promise<TouchOutcome> {
    return this.cluster.time.runToCompletion(this.beginTouch(through, ttlMs, options))
  }

  // ── faults ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Partitions these hosts from all others. No time passes. */
  cut(...hosts: readonly Host[]): void {
    const { network } = this.cluster
    for (const a of hosts) {
      for (const b of this.cluster.hosts) {
        if (hosts.includes(b)) continue
        network.cut(a.name, b.name)
        network.cut(b.name, a.name)
      }
    }
  }

  /** Partitions these hosts from all others, and waits until every node has noticed. */
  async cutOff(...hosts: readonly Host[]): Promise<void> {
    this.cut(...hosts)
    await this.until(() => this.#pairs().every(([a, b]) => hosts.includes(a) === hosts.includes(b) || !hears(a, b)))
  }

  /** Removes all network cuts and waits until all running nodes reach each other. */
  async reunite(): Promise<void> {
    this.cluster.network.healAll()
    await this.until(() => this.#pairs().every(([a, b]) => !a.node || !b.node || hears(a, b)))
  }

  async kill(...hosts: readonly Host[]): Promise<void> {
    for (const host of hosts) this.cluster.crash(host, 'reset', true)
    await this.until(() => this.#pairs().every(([a, b]) => !a.node || !hosts.includes(b) || !hears(a, b)))
  }

  async restart(...hosts: readonly Host[]): Promise<void> {
    for (const host of hosts) this.cluster.start(host)
    await this.until(() => hosts.every((host) => host.serving))
    await this.reunite()
  }

  /** Restarts a host without removing network cuts, and waits for its links to the nodes that it can reach. */
  async restartAlone(host: Host): Promise<void> {
    this.cluster.start(host)
    const { network } = this.cluster
    await this.until(
      () =>
        host.serving &&
        this.#pairs().every(([a, b]) => a !== host || !b.node || network.isCut(a.name, b.name) || hears(a, b)),
    )
  }

  /** Steps all wall clocks together, and waits until the nodes have compared them again. */
  async stepClocks(byMs: number): Promise<void> {
    this.cluster.stepAllClocks(byMs)
    await this.until(() => this.cluster.serving.every(({ node }) => node?.lifecycle.clockWatch.isOff === false))
  }

  /**
   * Restarts the hosts with a storage quota that their data already exceeds, and keeps their values in memory. Nodes that
   * start later get the same limits.
   */
  async fill(...hosts: readonly Host[]): Promise<void> {
    for (const host of hosts) await this.kill(host)
    this.cluster.limits = { bytesMax: 4000, diskValueBytesMin: Infinity }
    for (const host of hosts) await this.restartAlone(host)
    await this.reunite()
  }

  // ── waiting ──────────────────────────────────────────────────────────────────────────────────────────────────────

  async until(condition: () => boolean, limitMs = 60_000): Promise<void> {
    invariant(
      await this.cluster.time.runUntilCondition(condition, limitMs),
      'the awaited condition holds within the time limit',
    )
  }

  hints(host: Host): number {
    return host.node?.status.hints().hints ?? 0
  }

  untilNoHints(): Promise<void> {
    return this.until(() => this.cluster.hosts.every((host) => this.hints(host) === 0))
  }

  untilFull(...hosts: readonly Host[]): Promise<void> {
    return this.until(() => hosts.every((host) => host.serving && host.node?.components?.bootstrap.isActive === false))
  }

  /** The number of records that a host stores for the bucket. */
  records(host: Host): number {
    return host.node?.components?.storage.memtable.usageOf(BUCKET).keys ?? 0
  }

  #pairs(): [Host, Host][] {
    return this.cluster.hosts.flatMap((a) =>
      this.cluster.hosts.flatMap((b): [Host, Host][] => (a === b ? [] : [[a, b]])),
    )
  }
}

export function nodeOf(host: Host | undefined): NodeApi {
  if (!host?.node) throw new RangeError(`${host?.name ?? 'the host'} is not running`)
  return host.node
}

/** The texts of the findings that the host's node makes about itself. */
export function stallsAt(host: Host): string {
  return warningsOf(host.node!.components!.repairScheduler.stalls).join()
}

/** Overrides options for the next starts of the host's node. */
export function configure(host: Host, options: Partial<NodeOptions>): void {
  host.attributes = { ...host.attributes, ...options }
}

export function hears(a: Host, b: Host): boolean {
  return a.node?.components?.links.reachable(b.name) ?? false
}

/** Runs one call with items. `times` receives the virtual time at which each item ended. */
export function runItems<M extends 'get' | 'put'>(
  { cluster }: Scenario,
  host: Host,
  method: M,
  options: Omit<OptionsOf<M>, keyof Item>,
  items: readonly Item[],
  times: number[] = [],
): Promise<OutcomeOf<M>[]> {
  const ends = items.map(() => Promise.withResolvers<OutcomeOf<M>>())
  const resolve = (outcome: OutcomeOf<M>, at = 0): void => {
    times[at] = cluster.time.now
    ends[at]!.resolve(outcome)
  }
  const reject = (error: unknown, at = 0): void => ends[at]!.reject(error)
  nodeOf(host).coordinator.run([{ method, options: { ...options, ...items[0] }, items, resolve, reject } as never])
  return cluster.time.runToCompletion(Promise.all(ends.map(({ promise }) => promise)))
}
