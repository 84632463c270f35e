// Runs one seed: a cluster forms, clients work while faults come and go, the faults are cleared and the final state is
// checked. The same seed always gives the same history, which the hash over all events verifies.

import { createHash } from 'node:crypto'
import { memoByText } from '../core/memo.ts'
import { pick } from '../core/pick.ts'
import { partitionId } from '../core/ring/partition.ts'
import { keyHash, partitionOfHash } from '../core/ring/key-hash.ts'
import { DEFAULT_BUCKET } from '../core/membership/bucket-settings.ts'
import { onBug } from '../errors.ts'
import type { Logger } from '../support/telemetry/log.ts'
import { checkBounds, NODE_PENDING_BYTES_MAX } from './checkers/replication/bounds.ts'
import { Client } from './clients/client.ts'
import { describeError } from './reports/describe.ts'
import { effectsIn } from './reports/effects.ts'
import { judgeFinalState, recover } from './ending.ts'
import { endRefusals } from './faults/bucket-faults.ts'
import { FaultInjector } from './faults/injector.ts'
import { REMOVE_AFTER_MS } from './faults/member-faults.ts'
import { Followers } from './followers/followers.ts'
import { planOf } from './plans/full-plan.ts'
import { History } from './evidence/history.ts'
import { combineHashes } from './machines/io-hash.ts'
import { Observation } from './evidence/observation.ts'
import type { SeedPlan } from './plans/seed-plan.ts'
import { checkRetriedWrites } from './retries/run.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import { SeededRandom } from './machines/seeded-random.ts'
import { Stability } from './evidence/stability.ts'
import { type Violation, Violations } from './reports/violation.ts'
import type { Actions, World } from './world.ts'
import { BACKGROUND_FAILED } from '../server/node/background.ts'

export interface SeedResult {
  readonly seed: number
  /** A hash over all events. */
  readonly hash: string
  /** Over times and the bytes on network and disks only, so renames and reworded traces leave it unchanged. */
  readonly ioHash: string
  readonly violations: readonly Violation[]
  /** See `Violations.verdicts`. */
  readonly verdicts: Readonly<Record<string, number>>
  readonly operations: Readonly<Record<string, number>>
  readonly operationCount: number
  readonly faults: Readonly<Record<string, number>>
  readonly faultCount: number
  /** The actual effects on disks and the network. A fault only opens a window in which they can occur. */
  readonly effects: Readonly<Record<string, number>>
  readonly events: number
  readonly simulatedMs: number
  /** The simulated time at which clients and the injector stopped starting new work. */
  readonly activeMs: number
}

/** What a scripted scenario has access to. */
export interface Stage {
  readonly world: World
  readonly observation: Observation
  readonly clients: readonly Client[]
  readonly faults: FaultInjector
}

export interface RunOptions {
  /** Receives every event and its time as it happens. */
  readonly onEvent?: (at: number, event: string) => void
  readonly plan?: SeedPlan
  /** A script that replaces the random workload and faults. */
  readonly work?: (stage: Stage) => Promise<void>
  /** Runs after the cluster has converged and before the final reads. */
  readonly afterwards?: (stage: Stage) => Promise<void>
  /** Gives tests and tools access to the world before the run begins. */
  readonly onWorld?: (world: World) => void
  readonly leftOut?: Actions
  /** Stops clients and faults at this simulated time, however much they have done. */
  readonly activeUntilMs?: number
  /** Ends the run as soon as this guarantee is violated. */
  readonly stopAt?: string
  /** Disables the checkers. The history must stay the same, which proves that checkers do not affect it. */
  readonly isUnwatched?: boolean
}

const NOTHING: Actions = { faults: new Set(), operations: new Set() }

const ACTIVE_MS_MAX = 180_000
const TRACE_BATCH_MAX = 1 << 10
/** Copies are checked on every tick, and bounds once in `TICKS_PER_POLL` ticks. */
const TICK_MS = 50
const TICKS_PER_POLL = 5

export async function runSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  const run = new SeedRun(options.plan ?? planOf(seed), options)
  return run.result()
}

class SeedRun {
  readonly #hash = createHash('sha256')
  /** Events that have not been hashed yet, and their times. */
  #traceText = ''
  readonly #traceTimes = new Float64Array(TRACE_BATCH_MAX)
  #traceCount = 0
  readonly #world: World
  readonly #observation: Observation
  readonly #faults: FaultInjector
  readonly #clients: readonly Client[]
  readonly #options: RunOptions
  #activeMs = 0

  constructor(plan: SeedPlan, options: RunOptions) {
    const { onEvent, onWorld, leftOut, isUnwatched = false } = options
    this.#options = options
    const trace = (event: string): void => {
      const at = cluster.time.now
      this.#traceTimes[this.#traceCount++] = at
      this.#traceText += `${event}\n`
      if (this.#traceCount === TRACE_BATCH_MAX) this.#flushTrace()
      onEvent?.(at, event)
    }
    const clocks = new SeededRandom(`clocks ${plan.seed}`)
    const clockOf = memoByText(Infinity, () => ({
      offsetMs: (2 * clocks.next() - 1) * plan.clockOffsetMsMax,
      drift: (2 * clocks.next() - 1) * 1e-4,
    }))
    const { removesDeadHosts = plan.faults.includes('remove') } = plan
    const cluster: SimulatedCluster = new SimulatedCluster({
      ...pick(
        plan,
        'seed',
        'nodes',
        'machines',
        'pools',
        'partitions',
        'memory',
        'secrets',
        'repairOptions',
        'timings',
      ),
      ...(removesDeadHosts && { autoRemoval: { afterMs: REMOVE_AFTER_MS.idle, hostsMin: 3 } }),
      limits: {
        ...pick(plan, 'hintBytesMax', 'bytesMax', 'siblingsMax', 'partBytes', 'endedActorsMax'),
        snapshotBytesMax: plan.snapshotBytesMax ?? null,
        ...(plan.pipelined && { batchKeysMin: 1 }),
        // A key of the ledger takes too few increments for the usual threshold.
        surveyAttemptsPerMember: 0,
        pendingBytesMax: NODE_PENDING_BYTES_MAX,
        ...plan.files,
        ...plan.valueLimits,
      },
      clockOf,
      trace,
      logger: (host) => this.#logger(host, trace),
    })
    const settings = new Map(plan.buckets.map((bucket) => [bucket.name, bucket.settings] as const))
    const settingsOf = (bucket: string): typeof DEFAULT_BUCKET => settings.get(bucket) ?? DEFAULT_BUCKET
    const history = new History(settingsOf, (bucket, key) =>
      partitionId(partitionOfHash(keyHash(bucket, key), plan.partitions), settingsOf(bucket).n),
    )
    this.#world = {
      plan,
      cluster,
      history,
      // Violations bypass `trace`, because the history hash must not depend on the checkers.
      violations: new Violations(
        () => cluster.time.now,
        (event) => onEvent?.(cluster.time.now, event),
      ),
      stability: new Stability(() => cluster.time.now),
      trace,
      operations: new Map(),
      faults: new Map(),
      leftOut: leftOut ?? NOTHING,
      begun: { faults: new Set(), operations: new Set() },
      load: null,
      membersMove: { now: 0, at: -Infinity },
      isWatched: !isUnwatched,
      disksTrusted: true,
      clockStepsMs: 0,
    }
    onWorld?.(this.#world)
    this.#observation = new Observation(this.#world)
    cluster.onServing.push((host) => this.#observation.attach(host))
    this.#faults = new FaultInjector(this.#world)
    this.#clients = plan.strategies.map((strategy, i) => new Client(this.#world, this.#observation, i, strategy))
  }

  async result(): Promise<SeedResult> {
    const { plan, violations, operations, faults } = this.#world
    const onRejection = (error: unknown): void =>
      violations.add('crash', `unhandled rejection: ${describeError(error)}`)
    process.on('unhandledRejection', onRejection)
    // One bug may be both reported and thrown.
    const bugs = new Set<unknown>()
    using _listening = onBug((bug) => bugs.add(bug))
    try {
      await this.#run()
    } catch (error) {
      bugs.add(error)
    } finally {
      // Rejections are reported an iteration of the event loop later.
      await new Promise((resolve) => setImmediate(resolve))
      process.off('unhandledRejection', onRejection)
    }
    for (const bug of bugs) violations.add('crash', describeError(bug))
    this.#flushTrace()
    return {
      seed: plan.seed,
      hash: this.#hash.digest('hex').slice(0, 32),
      ioHash: this.#ioHash(),
      violations: violations.found,
      verdicts: Object.fromEntries(violations.verdicts),
      operations: Object.fromEntries(operations),
      operationCount: this.#operationCount,
      faults: Object.fromEntries(faults),
      faultCount: this.#faults.count,
      effects: { ...effectsIn(this.#world.cluster), ...Object.fromEntries(this.#observation.effects) },
      events: this.#world.cluster.time.events,
      simulatedMs: this.#world.cluster.time.now,
      activeMs: this.#activeMs,
    }
  }

  #ioHash(): string {
    const { time, network, everyHost } = this.#world.cluster
    const disks = [...everyHost].map(({ disk }) => disk.ioHash.value)
    return combineHashes([time.now, time.events, network.ioHash.value, ...disks])
  }

  #flushTrace(): void {
    this.#hash.update(this.#traceTimes.subarray(0, this.#traceCount)).update(this.#traceText)
    this.#traceText = ''
    this.#traceCount = 0
  }

  get #isStopped(): boolean {
    const { stopAt } = this.#options
    return stopAt !== undefined && this.#world.violations.has(stopAt)
  }

  get #operationCount(): number {
    return this.#clients.reduce((sum, client) => sum + client.operations, 0)
  }

  async #run(): Promise<void> {
    const { work, afterwards } = this.#options
    const { plan, cluster } = this.#world
    await this.#form()
    const stage = {
      world: this.#world,
      observation: this.#observation,
      clients: this.#clients,
      faults: this.#faults,
    }
    const followers = plan.followers && new Followers(this.#world, plan.followers)
    const endWatch = this.#watch()
    followers?.start()
    await (work ? work(stage) : this.#work())
    followers?.quieten()
    endWatch()
    if (this.#isStopped) return
    await recover(this.#world, this.#observation, this.#faults)
    await endRefusals(this.#world)
    await followers?.judge()
    await afterwards?.(stage)
    if (afterwards) await followers?.judge()
    if (!this.#isStopped) await judgeFinalState(this.#world, this.#observation, this.#faults)
    if (!this.#isStopped) await followers?.finish(this.#clients)
    if (!this.#isStopped)
      await cluster.time.runToCompletion(Promise.all(this.#clients.map((client) => client.retryExpired())))
    if (!this.#isStopped && !work && plan.retriesWrites) await checkRetriedWrites(this.#world)
  }

  async #form(): Promise<void> {
    const { cluster, plan, violations } = this.#world
    cluster.startAll()
    if (!(await cluster.servesWithin(30_000))) {
      violations.add(
        'forming',
        `the cluster does not form: ${cluster.hosts.map(({ name, node, fatal }) => `${name} ${fatal ?? node?.components?.membership.waitingFor ?? ''}`).join('; ')}`,
      )
      throw new Error('no cluster')
    }
    if (plan.machines) await cluster.time.runUntilCondition(() => !cluster.isChanging, 30_000)
    for (const { name, settings } of plan.buckets) {
      const node = cluster.hosts[0]?.node
      for (let attempt = 1; node; attempt++) {
        const outcome = await cluster.time.runToCompletion(node.putBucket(name, settings))
        if (outcome.type === 'ok') break
        if (attempt === 20) throw new Error(`bucket ${name} cannot be configured: ${JSON.stringify(outcome)}`)
        await cluster.time.runFor(200)
      }
    }
    await cluster.time.runFor(300)
  }

  /** Periodically checks the properties that must always hold. Returns a function that stops the checks. */
  #watch(): () => void {
    const { time } = this.#world.cluster
    let isOver = false
    const poll = (tick: number): void => {
      if (isOver) return
      this.#observation.tick(this.#faults.losses.isWhole)
      if (tick % TICKS_PER_POLL === 0) checkBounds(this.#world)
      time.after(TICK_MS, () => poll(tick + 1))
    }
    time.after(TICK_MS, () => poll(0))
    return () => {
      isOver = true
    }
  }

  async #work(): Promise<void> {
    const { cluster, plan } = this.#world
    const { operationsMin, faultsMin } = plan
    const { activeUntilMs } = this.#options
    const limit = activeUntilMs ?? cluster.time.now + ACTIVE_MS_MAX
    const isFull = (): boolean =>
      activeUntilMs === undefined && this.#operationCount >= operationsMin && this.#faults.count >= faultsMin
    const enough = (): boolean => {
      const isEnough = cluster.time.now >= limit || isFull() || this.#isStopped
      if (isEnough && this.#activeMs === 0) this.#activeMs = cluster.time.now
      return isEnough
    }
    let left = this.#clients.length + 1
    const done = (): void => {
      left--
    }
    for (const client of this.#clients) void client.run(enough).then(done)
    void this.#faults.run(enough).then(done)
    while (left > 0 && !this.#isStopped) {
      await cluster.time.runFor(TICK_MS)
      if (cluster.time.now > limit + ACTIVE_MS_MAX) throw new Error('the clients did not finish')
    }
  }

  #logger(host: string, trace: (event: string) => void): Logger {
    const log = (level: string, fields: object, message: string): void => {
      // Omit stack traces: they contain the checkout's path, and the hash must not depend on it.
      trace(
        `${host} ${level} ${message} ${JSON.stringify(fields, (_name, value: unknown) => (value instanceof Error ? String(value) : value))}`,
      )
      if (message === BACKGROUND_FAILED)
        this.#world.violations.add('crash', `${host}: ${message} ${JSON.stringify(fields)}`)
    }
    return {
      debug: () => {},
      info: (fields, message) => log('info', fields, message),
      warn: (fields, message) => log('warn', fields, message),
      error: (fields, message) => log('error', fields, message),
    }
  }
}
