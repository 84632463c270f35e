// Runs one seed in which buckets are created, cleared, deleted, changed and written through all nodes at once, while
// members are absent and the ordinary faults come and go (G24).
//
// A rollover takes milliseconds, so a random fault rarely meets one. Some rounds therefore wait for a decision, and then
// cut off the proposer with at most one voter. The other side goes on with the same bucket.

import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import { ask, type Request } from '../../../src/simulator/clients/ask.ts'
import { RECYCLED } from '../../../src/simulator/checkers/buckets/bucket-deletion.ts'
import { RolloverLedger } from '../checkers/buckets/rollovers.ts'
import { cut } from '../../../src/simulator/faults/network-faults.ts'
import { between, type Cut, isolate, split } from '../../../src/simulator/faults/network-shapes.ts'
import { type RunOptions, runSeed, type SeedResult, type Stage } from '../../../src/simulator/run.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { withStrain } from '../../../src/simulator/plans/strain-plan.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally } from '../../../src/simulator/world.ts'
import { bucketPlanOf } from './plan.ts'

type Operation = 'putBucket' | 'clearBucket' | 'deleteBucket'

const ROUNDS = 3
const BUCKETS_PER_ROUND = 3
const DETECTION_MS = 600
const ACTIVE_MS = 1200
const RECONNECT_MS = 1500
const TIMEOUT_MS = 400
const POLL_MS = 0.2
const AMBUSH_MS_MAX = 60
/** Faults that have not ended by then are cleared. */
const END_MS = 120_000
const MODES: readonly Partial<BucketSettings>[] = [{ conflict: 'lww' }, { conflict: 'atomic' }, { n: 4 }, { n: 5 }]

export async function runBucketSeed(seed: number, options: RunOptions = {}): Promise<SeedResult> {
  let workload: Workload | undefined
  const result = await runSeed(seed, {
    ...options,
    plan: withStrain(bucketPlanOf(seed)),
    work: (stage) => (workload = new Workload(stage)).work(),
    afterwards: async () => workload?.ledger.finish(),
  })
  return { ...result, operationCount: workload?.operationCount ?? 0 }
}

class Workload {
  readonly ledger: RolloverLedger
  operationCount = 0
  readonly #stage: Stage
  readonly #random: SeededRandom
  #names = 0

  constructor(stage: Stage) {
    this.#stage = stage
    this.#random = stage.world.cluster.random.fork('buckets')
    this.ledger = new RolloverLedger(stage.world, () => stage.faults.losses.isUntouched)
  }

  async work(): Promise<void> {
    const { world, faults } = this.#stage
    let round = 0
    const rounds = async (): Promise<void> => {
      for (; round < ROUNDS; round++) {
        await (this.#random.chance(0.5) ? this.#ambush() : this.#partition())
        await this.#wait(this.#random.next() * RECONNECT_MS)
      }
    }
    await world.cluster.time.runToCompletion(Promise.all([rounds(), faults.run(() => round === ROUNDS)]), END_MS)
  }

  async #partition(): Promise<void> {
    const random = this.#random
    const healed = this.#cut(random.pick([isolate, isolate, split])(random, this.#hostNames), DETECTION_MS + ACTIVE_MS)
    await this.#wait(DETECTION_MS)
    await Promise.all([healed, ...Array.from({ length: BUCKETS_PER_ROUND }, () => this.#contend(this.#newBucket()))])
  }

  async #ambush(): Promise<void> {
    const random = this.#random
    const [proposer, absent, voter] = random.shuffle(this.#stage.world.cluster.serving)
    if (!proposer || !absent || !voter) return
    const bucket = this.#newBucket()
    // An absent member can change the settings on its own only if the bucket is configured.
    const isConfigured = random.chance(0.4)
    if (isConfigured) await this.#administer(proposer, bucket, 'putBucket')
    const operation = isConfigured ? 'clearBucket' : random.pick<Operation>(['putBucket', 'putBucket', 'deleteBucket'])
    const ends = [this.#cut(between([proposer.name], [absent.name]), DETECTION_MS + ACTIVE_MS)]
    await this.#wait(DETECTION_MS)
    ends.push(this.#administer(proposer, bucket, operation))
    const isDecided = (): boolean => proposer.node?.components?.buckets.promises.open.get(bucket)?.isDecided === true
    for (let leftMs = AMBUSH_MS_MAX; leftMs > 0 && !isDecided(); leftMs -= POLL_MS) await this.#wait(POLL_MS)
    const side = random.chance(0.8) ? [proposer.name, voter.name] : [proposer.name]
    const rest = this.#hostNames.filter((name) => !side.includes(name))
    ends.push(this.#cut(between(side, rest), 2 * DETECTION_MS + ACTIVE_MS))
    if (isConfigured || random.chance(0.5)) ends.push(this.#tune(absent, bucket))
    await this.#wait(2 * DETECTION_MS)
    // If the other side could end the same generation again, the next one would both keep the mode and lose it.
    if (isConfigured) ends.push(this.#administer(absent, bucket, 'deleteBucket'))
    await Promise.all([...ends, this.#contend(bucket)])
  }

  /** Sends bursts of requests that begin within milliseconds of each other. */
  async #contend(bucket: string): Promise<void> {
    const random = this.#random
    const requests: Promise<void>[] = []
    const send = (most: number, request: (host: Host) => Promise<void>): void => {
      for (let left = random.integer(0, most + 1); left > 0; left--) {
        const host = random.pick(this.#stage.world.cluster.hosts)
        requests.push(this.#wait(random.exponential(6)).then(() => request(host)))
      }
    }
    for (let burst = 0, bursts = random.integer(1, 5); burst < bursts; burst++) {
      send(2, (host) => this.#administer(host, bucket, 'putBucket'))
      if (burst > 0) send(2, (host) => this.#administer(host, bucket, random.pick(['clearBucket', 'deleteBucket'])))
      if (random.chance(0.2)) send(1, (host) => this.#tune(host, bucket))
      send(2, (host) => this.#write(host, bucket))
      await this.#wait(random.exponential(ACTIVE_MS / 5))
      send(2, (host) => this.#write(host, bucket))
    }
    await Promise.all(requests)
  }

  async #administer(host: Host, bucket: string, operation: Operation): Promise<void> {
    const mode = this.#random.pick(MODES)
    await this.#ask(host, `${operation} ${bucket}`, async (_front, node) => {
      const generation = node.generationOf(bucket)
      const outcome = await (operation === 'putBucket'
        ? node.putBucket(bucket, mode)
        : node[operation](bucket, { withoutAbsent: true }))
      const isPartial = node.status.peers().some(({ reachable }) => !reachable)
      tally(this.#stage.world.operations, `${operation} ${outcome.type}${isPartial ? ' with members absent' : ''}`)
      if (outcome.type === 'deleted') this.ledger.checkEnded(node, bucket, generation)
      return outcome
    })
  }

  #tune(host: Host, bucket: string): Promise<void> {
    const ttlJitter = this.#random.next()
    return this.#ask(host, `change ${bucket}`, (_front, node) => node.putBucket(bucket, { ttlJitter }))
  }

  #write(host: Host, bucket: string): Promise<void> {
    const key = `k${this.operationCount}`
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(key) }
    const options = { bucket, key, content, w: this.#random.pick(['one', 'quorum'] as const), timeoutMs: TIMEOUT_MS }
    return this.#ask(host, `put ${bucket} ${key}`, async ({ operations }, node) => {
      const outcome = await operations.put(options)
      if (outcome.type === 'stored') this.ledger.noteWrite(node, bucket, key, outcome)
      return outcome
    })
  }

  async #ask(host: Host, what: string, request: Request<{ readonly type: string }>): Promise<void> {
    const { world } = this.#stage
    this.operationCount++
    const outcome = await ask(world, host, Infinity, request)
    world.trace(`${what} through ${host.name}: ${outcome?.type ?? 'broken'}`)
  }

  #newBucket(): string {
    return `${RECYCLED}-${this.#names++}`
  }

  get #hostNames(): string[] {
    return this.#stage.world.cluster.hosts.map(({ name }) => name)
  }

  #cut(cuts: readonly Cut[], durationMs: number): Promise<void> {
    return cut(this.#stage.faults.context, 'split', () => cuts, durationMs)
  }

  #wait(ms: number): Promise<void> {
    return wait(this.#stage.world.cluster.time, ms)
  }
}
