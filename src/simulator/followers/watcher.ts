// Watches one key at a time. It reconnects to another node when its node stops, and occasionally switches to another key.

import type { GetOutcome } from '../../dynamo/coordinator/operations.ts'
import type { QuorateNode } from '../../server/node/node.ts'
import { FollowerCopy, startOf } from '../checkers/buckets/following.ts'
import type { Client } from '../clients/client.ts'
import { describeOutcome } from '../reports/describe.ts'
import type { PlannedBucket } from '../plans/seed-plan.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../machines/virtual-clock.ts'
import { tally, type World } from '../world.ts'
import { Access, isStrict } from './access.ts'

interface Watch {
  readonly host: Host
  readonly node: QuorateNode
  readonly end: () => void
  last: GetOutcome | null
}

interface Subject {
  readonly bucket: PlannedBucket
  readonly key: string
  readonly copy: FollowerCopy
}

/**
 * How long a watcher may lag on an idle cluster. It is far below the interval between renewals, because a renewal would
 * hide a lost nudge.
 */
const LAG_MS_MAX = 3000
const CHECK_MS = 250

export class Watcher {
  readonly #world: World
  readonly #name: string
  readonly #access: Access
  #subject: Subject | null = null
  #watch: Watch | null = null

  constructor(world: World, name: string) {
    this.#world = world
    this.#name = name
    this.#access = new Access(world, name)
  }

  /** The last watch stays open until `end`. */
  async run(isOver: () => boolean): Promise<void> {
    for (await this.#access.pause(); !isOver(); await this.#access.pause()) {
      if (this.#subject === null || this.#access.random.chance(0.05)) this.#choose()
      this.#connect()
    }
  }

  /** Call once all faults have ended. */
  async judge(): Promise<void> {
    const { cluster, violations } = this.#world
    if (this.#subject === null) return
    const { bucket, key, copy } = this.#subject
    // The replicas of a bucket with eviction may differ for ever, and so may two reads.
    if (bucket.settings.eviction) return
    this.#connect()
    for (const until = cluster.time.now + LAG_MS_MAX; ; await wait(cluster.time, CHECK_MS)) {
      const read = await this.#access.readStrictly(bucket, key)
      const type = this.#watch?.last?.type
      const isTold = type === 'found' || type === 'not-found'
      if (read && isTold && !copy.differs(key, read, true)) return tally(this.#world.operations, 'watcher checked')
      if (cluster.time.now < until) continue
      if (read && isTold) copy.reportDifference(key, read)
      else if (read) violations.add('G23', `${this.#name} is left with ${type ?? 'no answer'} for ${key} at rest`)
      return
    }
  }

  /** Writes the watched key twice, so closely that the second write may land during the watch's read. */
  async change(clients: readonly Client[]): Promise<void> {
    if (this.#subject === null) return
    const { bucket, key } = this.#subject
    const { random } = this.#access
    const write = async (client: Client): Promise<void> => {
      await wait(this.#world.cluster.time, random.exponential(2))
      await client.perform(random.pick(['put', 'put', 'delete'] as const), bucket, key)
    }
    await Promise.all(random.shuffle(clients).slice(0, 2).map(write))
  }

  end(): void {
    this.#watch?.end()
    this.#watch = null
  }

  #choose(): void {
    const { random } = this.#access
    const bucket = random.pick(this.#world.plan.buckets)
    const keys = bucket.keys.length > 0 && random.chance(0.7) ? bucket.keys : this.#access.keysOf(bucket)
    if (keys.length === 0) return
    this.end()
    const copy = new FollowerCopy(this.#world, bucket.name, `${this.#name} of ${bucket.name}`)
    this.#subject = { bucket, key: random.pick(keys), copy }
  }

  #connect(): void {
    const world = this.#world
    if (this.#subject === null || (this.#watch?.host.serving && this.#watch.host.node === this.#watch.node)) return
    this.end()
    const { bucket, key, copy } = this.#subject
    const host = this.#access.host()
    const node = host?.node
    if (!host || !node) return
    // Reads of one key follow each other, so each begins after the previous outcome.
    let start = startOf(world, bucket.name, (one) => one === key)
    const end = host.front?.watch({ bucket: bucket.name, key }, (outcome) => {
      tally(world.operations, `watch ${outcome.type}`)
      world.trace(`${this.#name} through ${host.name} ${bucket.name}/${key}: ${describeOutcome(outcome)}`)
      watch.last = outcome
      if (outcome.type === 'found' || outcome.type === 'not-found')
        copy.take(key, outcome, isStrict(outcome) ? start : null)
      start = startOf(world, bucket.name, (one) => one === key)
    })
    if (!end) return
    const watch: Watch = { host, node, end, last: null }
    this.#watch = watch
  }
}
