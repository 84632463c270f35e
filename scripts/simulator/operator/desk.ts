// What the operator can see and do: look at the members, start and stop hosts, create buckets and write to them.

import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import type { Transitions } from '../../../src/core/membership/transitions.ts'
import type { BucketState } from '../../../src/server/node/api.ts'
import { ask, type Request } from '../../../src/simulator/clients/ask.ts'
import { RECYCLED } from '../../../src/simulator/checkers/buckets/bucket-deletion.ts'
import { RolloverLedger } from '../checkers/buckets/rollovers.ts'
import type { Stage } from '../../../src/simulator/run.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'

/** The time in which every member notices that another is gone. */
export const DETECTION_MS = 1000
const POLL_MS = 20
const WRITE_TIMEOUT_MS = 400
/** Enough that most members get a key of a bucket with n=1. */
const KEYS_AT_ONCE = 6

export class OperatorDesk {
  readonly stage: Stage
  readonly world: World
  readonly random: SeededRandom
  readonly ledger: RolloverLedger
  requestCount = 0
  readonly #buckets: string[] = []

  constructor(stage: Stage) {
    this.stage = stage
    this.world = stage.world
    this.random = stage.world.cluster.random.fork('operator')
    this.ledger = new RolloverLedger(stage.world, () => stage.faults.losses.isUntouched)
  }

  /** Sends a request to the host, and counts its outcome under `what`. Null if the host does not answer. */
  async ask<T extends { readonly type: string }>(
    host: Host | undefined,
    what: string,
    request: Request<T>,
  ): Promise<T | null> {
    this.requestCount++
    const outcome = await ask(this.world, host, Infinity, request)
    const [operation] = what.split(' ')
    tally(this.world.operations, `${operation} ${outcome?.type ?? 'broken'}`)
    this.world.trace(`${what} through ${host?.name}: ${outcome?.type ?? 'broken'}`)
    return outcome
  }

  /** Undefined if no host serves. */
  anyServing(): Host | undefined {
    return this.random.shuffle(this.world.cluster.serving)[0]
  }

  newBucketName(): string {
    const bucket = `${RECYCLED}-${this.#buckets.length}`
    this.#buckets.push(bucket)
    return bucket
  }

  /** Creates the bucket as a request with `If-None-Match: *` does. */
  async create(host: Host | undefined, bucket: string, settings: Partial<BucketSettings>): Promise<void> {
    await this.ask(host, `create ${bucket} ${JSON.stringify(settings)}`, async (_front, node) => {
      let generation = 0
      const isMissing = ({ configured }: BucketState): boolean => {
        generation = node.generationOf(bucket)
        return !configured
      }
      const outcome = await node.putBucket(bucket, settings, isMissing)
      if (outcome.type === 'ok') this.ledger.noteCreation(node, bucket, generation)
      return outcome
    })
  }

  /** Writes new keys. Without a host, each goes through any that serves. */
  async write(bucket: string, host?: Host): Promise<void> {
    await Promise.all(Array.from({ length: KEYS_AT_ONCE }, () => this.#writeKey(bucket, host ?? this.anyServing())))
  }

  async writeToAllBuckets(): Promise<void> {
    await Promise.all(this.#buckets.map((bucket) => this.write(bucket)))
  }

  async #writeKey(bucket: string, host: Host | undefined): Promise<void> {
    const key = `k${this.requestCount}`
    const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(key) }
    await this.ask(host, `put ${bucket} ${key}`, async ({ operations }, node) => {
      const outcome = await operations.put({ bucket, key, content, timeoutMs: WRITE_TIMEOUT_MS })
      if (outcome.type === 'stored') this.ledger.noteWrite(node, bucket, key, outcome)
      return outcome
    })
  }

  /** Starts a new node and destroys it once it has joined, unless it has its data by then. Returns whether it did. */
  async joinAndDie(host: Host): Promise<boolean> {
    const { cluster } = this.world
    cluster.start(host)
    await this.until(() => host.node?.components?.membership.belongs === true, 2 * DETECTION_MS)
    await this.wait(this.random.exponential(100))
    const transitions = transitionsAt(host)
    const isStreaming = transitions?.step === 'streaming' && transitions.waitingFor.includes(host.name)
    if (!isStreaming || transitions.mayPropose(host.name)) return false
    this.world.trace(`${host.name} dies while it joins`)
    cluster.destroy(host)
    return true
  }

  /** The members that some running node lists although their hosts are gone for good. */
  get deadMembers(): readonly string[] {
    const { hosts } = this.world.cluster
    const listed = new Set(hosts.flatMap((host) => [...(transitionsAt(host)?.names ?? [])]))
    return [...listed].filter((name) => !hosts.some((host) => host.name === name))
  }

  /** Whether every host serves with all its data, and the members are exactly the hosts. */
  get isSettled(): boolean {
    const { cluster } = this.world
    const isComplete = (host: Host): boolean => host.serving && host.node?.components?.bootstrap.isActive === false
    return cluster.hosts.every(isComplete) && !cluster.isChanging && this.deadMembers.length === 0
  }

  /** Resolves with false if the condition does not hold within `limitMs`. */
  async until(condition: () => boolean, limitMs: number): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < limitMs && !condition(); waitedMs += POLL_MS) await this.wait(POLL_MS)
    return condition()
  }

  wait(ms: number): Promise<void> {
    return wait(this.world.cluster.time, ms)
  }
}

export function transitionsAt(host: Host | undefined): Transitions | undefined {
  return host?.node?.components?.membership.table?.transitions
}
