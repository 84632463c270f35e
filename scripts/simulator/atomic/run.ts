// Runs one atomic seed: a few clients contend for two keys while the ordinary faults come and go. In some seeds, another
// client sends pipelines on these and further keys. Afterwards every key is read and deleted through the recovered cluster.
// Its history must be linearizable, and its memory must be freed.

import { decodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { whyNotLinearizable } from '../checkers/atomic/linearizability.ts'
import { lowerQuotas } from '../../../src/simulator/faults/bucket-faults.ts'
import { withFollowers } from '../../../src/simulator/followers/plan.ts'
import { checkHeldUpWrites } from '../faults/held-up-writes.ts'
import { type RunOptions, runSeed, type SeedResult, type Stage } from '../../../src/simulator/run.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { hasQuotas, LARGE_QUOTA_BYTES, SMALL_QUOTA_BYTES, withQuotas } from '../../../src/simulator/plans/quota-plan.ts'
import { withStrain } from '../../../src/simulator/plans/strain-plan.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import type { World } from '../../../src/simulator/world.ts'
import { Ambushes } from './ambushes.ts'
import { AtomicClient } from './client.ts'
import type { AtomicKey } from './commands.ts'
import { Generations } from './generations.ts'
import { atomicPlanOf, commandRateOf } from './plan.ts'

const CLIENTS = 5
const CONTENDED_KEYS = 2
const ACTIVE_MS = 2500
const AMBUSH_PAUSE_MS = 600
/** Faults that have not ended by then are cleared. */
const FAULTS_END_MS = 60_000
const SWEEP_MS_MAX = 20_000
/** A key is replaced by a new one at these limits, which keeps the checker's search small. */
const OPERATIONS_MAX = 80
const UNKNOWN_MAX = 6

export async function runAtomicSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  const workload = new Workload(commandRateOf(seed))
  const result = await runSeed(seed, {
    ...options,
    plan: withFollowers(withStrain(withQuotas(atomicPlanOf(seed), LARGE_QUOTA_BYTES))),
    work: (stage) => workload.work(stage),
    afterwards: ({ world }) => workload.finish(world),
  })
  return { ...result, operationCount: workload.operationCount }
}

class Workload {
  operationCount = 0
  readonly #commandRate: number
  #generations: Generations | null = null
  readonly #keys = new Map<string, AtomicKey>()
  /** The keys in use, the contended ones first. Only the second gets idempotency keys. */
  readonly #current = [this.#named('a', false), this.#named('b', true)]

  constructor(commandRate: number) {
    this.#commandRate = commandRate
  }

  async work({ world, faults }: Stage): Promise<void> {
    const { time } = world.cluster
    if (hasQuotas(world.plan.seed)) await time.runToCompletion(this.#fill(world))
    const until = time.now + ACTIVE_MS
    const isOver = (): boolean => time.now >= until
    const clients = Array.from({ length: CLIENTS }, (_, i) =>
      this.#runClient(world, new AtomicClient(world, `client-${i}`), isOver),
    )
    if (world.plan.pipelined) clients.push(this.#runPipelines(world, isOver))
    const ambush = async (name: string, kind: 'run' | 'interruptPrograms'): Promise<void> => {
      const client = new AtomicClient(world, name)
      const ambushes = new Ambushes(world, faults, client)
      while (!isOver()) {
        await ambushes[kind](this.#named(`quiet-${this.#keys.size}`, false))
        await wait(time, client.random.exponential(AMBUSH_PAUSE_MS))
      }
    }
    this.#generations = new Generations(world)
    const all = [...clients, ambush('ambusher', 'run'), this.#generations.run(isOver), faults.run(isOver)]
    if (hasQuotas(world.plan.seed)) all.push(lowerQuotas(world))
    if (this.#commandRate > 0) all.push(ambush('interrupter', 'interruptPrograms'))
    await time.runToCompletion(Promise.all(all), ACTIVE_MS + FAULTS_END_MS)
  }

  /** The values are too short to reach a quota, so one key's name does. */
  #fill(world: World): Promise<unknown> {
    const key = this.#named('z'.repeat(SMALL_QUOTA_BYTES), false)
    return new AtomicClient(world, 'filler').operate(key, () => world.cluster.serving, { op: 'put', timeoutMs: 1000 })
  }

  async #runClient(world: World, client: AtomicClient, isOver: () => boolean): Promise<void> {
    const { cluster, plan } = world
    const rate = this.#commandRate
    const { random } = client
    while (!isOver()) {
      await wait(cluster.time, random.exponential(plan.meanThinkMs))
      const { hot, sides } = world.load ?? {}
      this.operationCount++
      if (hot === undefined || sides === undefined) {
        const key = this.#keyAt(random.integer(0, CONTENDED_KEYS))
        if (rate > 0 && random.chance(rate)) await client.commands(key, true)
        else await client.operate(key, () => cluster.serving)
        continue
      }
      // The network is split between nodes that disagree on this key's primary replicas.
      const key = this.#named(hot.key, false)
      const on = (side: readonly string[]) => (): readonly Host[] =>
        cluster.serving.filter(({ name }) => side.includes(name))
      await Promise.all(sides.map((side) => client.operate(key, on(side), { op: 'increment', timeoutMs: 1000 })))
    }
  }

  async #runPipelines(world: World, isOver: () => boolean): Promise<void> {
    const client = new AtomicClient(world, 'pipelining')
    const { random } = client
    for (const name of ['c', 'd', 'e']) this.#current.push(this.#named(name, false))
    while (!isOver()) {
      await wait(world.cluster.time, random.exponential(2 * world.plan.meanThinkMs))
      const places = random.shuffle([...this.#current.keys()]).slice(random.integer(0, 3))
      const keys = places.map((place) => this.#keyAt(place))
      await client.pipeline(keys, random.pick([0.5, 1]))
      await client.pipeline(keys, 0)
    }
  }

  #keyAt(place: number): AtomicKey {
    const key = this.#current[place] as AtomicKey
    const unknown = key.operations.filter(({ call, answer }) => answer === null && call.op !== 'get').length
    if (key.operations.length < OPERATIONS_MAX && unknown < UNKNOWN_MAX) return key
    return (this.#current[place] = this.#named(`${key.name[0]}${this.#keys.size}`, key.remembers))
  }

  #named(name: string, remembers: boolean): AtomicKey {
    const key = this.#keys.get(name) ?? { name, remembers, operations: [], notApplied: [], seen: null, appends: 0 }
    this.#keys.set(name, key)
    return key
  }

  async finish(world: World): Promise<void> {
    const { cluster, violations, isWatched } = world
    const keys = [...this.#keys.values()]
    const everyKey = (
      keys: readonly AtomicKey[],
      ...ops: readonly ('get' | 'delete' | 'increment')[]
    ): Promise<unknown> =>
      cluster.time.runToCompletion(
        Promise.all(
          keys.map(async (key) => {
            const client = new AtomicClient(world, `final-${key.name}-${key.operations.length}`)
            for (const op of ops) {
              let isAnswered = false
              for (let left = 3; left > 0 && !isAnswered; left--)
                isAnswered = await client.operate(key, () => cluster.serving, { op, timeoutMs: 1000 })
              if (!isAnswered) violations.add('G11', `a ${op} of ${key.name} fails after all faults have ended`)
            }
          }),
        ),
      )
    await everyKey(keys, 'get', 'delete')
    const swept = keys.filter(({ remembers }) => !remembers)
    const isHeld = (): boolean =>
      cluster.hosts.some((host) => swept.some(({ name }) => holds(host, name, cluster.hosts)))
    // A clock step can leave ballots in the future, and a tombstone stays until its time has passed.
    const sweepMs = SWEEP_MS_MAX + Math.min(SWEEP_MS_MAX, world.clockStepsMs)
    for (const until = cluster.time.now + sweepMs; isHeld() && cluster.time.now < until;) await cluster.time.runFor(100)
    if (isHeld()) violations.add('G14', `deleted atomic keys are still stored after ${sweepMs / 1000} s`)
    await everyKey(swept, 'increment', 'get')
    for (const key of keys) {
      const why = isWatched ? whyNotLinearizable(key.operations) : null
      for (const _ of key.operations) violations.judges('G19 linearizability')
      if (why !== null) violations.add('G19', `the history of ${key.name} is not linearizable: ${why}`)
    }
    await checkHeldUpWrites(world, 'G19', [ATOMIC_BUCKET])
    if (this.#generations) await cluster.time.runToCompletion(this.#generations.finish())
  }
}

/**
 * Whether the host still stores the key. A record without versions is ignored if it only waits for a dot that no clock
 * has, because the only replica that received that dot was corrupted. Such a record goes when the dot's actor is
 * retired.
 */
function holds({ node }: Host, key: string, hosts: readonly Host[]): boolean {
  const storage = node?.components?.storage
  return (storage?.partitions() ?? []).some((partition) => {
    const entry = storage?.memtable.get(partition, ATOMIC_BUCKET, key)
    if (entry === undefined) return false
    const { versions, past } = decodeRecord(entry.bytes)
    const clocks = hosts.flatMap((host) => host.node?.components?.storage.clockOf(partition) ?? [])
    return versions.length > 0 || clocks.reduce((lost, clock) => lost.subtract(clock), past).isEmpty
  })
}
