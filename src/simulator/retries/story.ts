// A story is a few writes of one key, each begun after the last was acknowledged. One of them is held up at a node, so
// that its client retries it elsewhere and goes on. The held attempt must then change nothing, however late it spreads.

import type { Deleted, Found, NotFound, Stored } from '../../dynamo/coordinator/operations.ts'
import { invariant } from '../../errors.ts'
import { faultOfRead, type SequentialWrites } from '../checkers/causality/retried-writes.ts'
import { interruptBeforeSend, killUnsent, pauseUnsent } from '../faults/unsent-writes.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { Violation } from '../reports/violation.ts'
import type { Host } from '../simulated-cluster.ts'
import { type ClientSettings, RetryingClient, type Stage, type Target } from './client.ts'

/**
 * Where an attempt waits.
 * - `network`: on its way to a healthy node.
 * - `socket`: unread, in the socket of a paused node.
 * - `started`: at a node that is paused while it reads the key or waits for the replicas.
 * - `stored`: at a node that is paused after it has stored the write, and before it has sent it.
 * - `killed`: on the disk of a node that is killed at that point.
 */
export const HOLDS = ['network', 'socket', 'started', 'stored', 'killed'] as const

export interface Hold {
  readonly at: (typeof HOLDS)[number]
  /** Whether the hold takes the first retry. The first attempt is then delayed on its way to another node. */
  readonly isOfRetry: boolean
  readonly host: Host
  readonly durationMs: number
}

export const CONTEXTS = ['latest', 'read', 'response'] as const

export type Step = 'set' | 'delete'

export interface Script {
  readonly target: Target
  /** The writes before the hold, the one that is held up, and those after it. */
  readonly before: readonly Step[]
  readonly held: Step
  readonly after: readonly Step[]
  /** Where a write gets its context. With `latest`, it replaces whatever the key holds. */
  readonly context: (typeof CONTEXTS)[number]
  readonly client: ClientSettings
  /** Whether a proxy refuses the attempts after the one that is held up, so that the write can fail. */
  readonly isCutOff?: boolean
}

/** A request reaches its node, and a read its replicas, within about this time. */
const STARTING_MS = 1.5
const STORING_MS_MAX = 2000
const RESTART_MS_MAX = 20_000

export class Story {
  readonly script: Script
  /** What the reads showed that they must not. */
  readonly faults: Omit<Violation, 'at'>[] = []
  /** Why the key is no longer checked, or false. */
  excuse: 'a write failed' | 'a write was not strict' | false = false
  /** Whether the held write took more than one attempt, and how long it took. */
  wasRetried = false
  heldMs = 0
  readonly #stage: Stage
  readonly #random: SeededRandom
  readonly #client: RetryingClient
  /** The values of the writes that may have been applied, and of those that were reported as not applied. */
  readonly #values: (string | null)[] = []
  readonly #refused: (string | null)[] = []
  readonly #bucket: Pick<SequentialWrites, 'conflict' | 'mayEvict'>
  /** Whether some write, and the last one that may have been applied, has failed as `unknown`. */
  #hasDoubt = false
  #isLastInDoubt = false
  #context: Found['context'] | undefined

  constructor(stage: Stage, script: Script) {
    const { bucket, key } = script.target
    this.script = script
    this.#stage = stage
    this.#random = stage.cluster.random.fork(`story ${bucket}/${key}`)
    const { node } = this.#random.pick(stage.cluster.serving)
    invariant(node !== null, 'a host that serves has a node')
    const { settings } = node.getBucket(bucket)
    this.#client = new RetryingClient(stage, node, script.target, script.client)
    this.#bucket = { conflict: settings.conflict === 'lww' ? 'lww' : 'siblings', mayEvict: settings.eviction === true }
  }

  async begin(): Promise<void> {
    for (const step of this.script.before) await this.#check(await this.#write(step, this.#route()), null)
  }

  async goOn({ at, isOfRetry, host, durationMs }: Hold): Promise<void> {
    const { time } = this.#stage.cluster
    const route = this.#route(host).toSpliced(isOfRetry ? 1 : 0, 0, host)
    const delaysMs = [...(isOfRetry ? [STORING_MS_MAX] : []), at === 'network' ? durationMs : 0]
    const startedAt = time.now
    const outcome = await this.#write(this.script.held, route, delaysMs, this.script.isCutOff)
    this.wasRetried = this.#client.attempts > 1
    this.heldMs = time.now - startedAt
    await this.#check(outcome, host)
    for (const step of this.script.after) await this.#check(await this.#write(step, this.#route(host)), host)
  }

  /** Reads all replicas. Call it after the hold has ended. Returns false if the key could not be judged. */
  async end(): Promise<boolean> {
    return !this.excuse && this.#judge(await this.#client.read(this.#route(), 'all'))
  }

  /** Null if the write fails, or the key is no longer checked. */
  async #write(
    step: Step,
    route: readonly Host[],
    delaysMs: readonly number[] = [],
    isCutOff = false,
  ): Promise<Stored | Deleted | null> {
    if (this.excuse) return null
    const value = step === 'set' ? `value-${this.#values.length + this.#refused.length + 1}` : null
    const context = this.#context ?? (this.#bucket.conflict === 'siblings' ? 'latest' : undefined)
    const outcome = await this.#client.write({ value, context, route, delaysMs, isCutOff })
    if (outcome === 'not-applied') this.#refused.push(value)
    else this.#values.push(value)
    this.#isLastInDoubt = outcome === 'unknown' || (outcome === 'not-applied' && this.#isLastInDoubt)
    if (typeof outcome === 'string') {
      this.#hasDoubt ||= outcome === 'unknown'
      return null
    }
    if (outcome.receipt.guarantee === 'strict') return outcome
    this.excuse = 'a write was not strict'
    return null
  }

  /** Reads the key after a write, and chooses the context of the next one. */
  async #check(written: Stored | Deleted | null, avoided: Host | null): Promise<void> {
    if (written === null) return
    const read = await this.#client.read(this.#route(avoided), 'quorum')
    const contexts = { latest: null, read: this.#judge(read) ? read?.context : null, response: written.context }
    this.#context = contexts[this.script.context] ?? undefined
  }

  #judge(read: Found | NotFound | null): boolean {
    // A write in doubt must not undo a later one either, unless the client has lost track of one of its attempts.
    if (this.#isLastInDoubt || (this.#hasDoubt && this.#client.hasLostAttempt)) this.excuse = 'a write failed'
    if (this.excuse || read?.receipt.guarantee !== 'strict') return false
    const versions = read.type === 'found' ? read.versions : []
    const shown = versions.map(({ content }) => Buffer.from(content?.bytes ?? []).toString())
    const fault = faultOfRead({ ...this.#bucket, values: this.#values, refused: this.#refused }, shown)
    if (fault) this.faults.push(fault)
    return true
  }

  #route(avoided: Host | null = null): Host[] {
    return this.#random.shuffle(this.#stage.cluster.hosts.filter((host) => host !== avoided))
  }
}

/**
 * Plays the stories until the hold has ended. Their held writes go to its host at one instant. A hold that follows
 * the storing waits for the write of the first story, whose key must have that host as a primary replica.
 */
export async function play(stage: Stage, hold: Hold, stories: readonly Story[]): Promise<void> {
  await Promise.all(stories.map((story) => story.begin()))
  await Promise.all([
    holdUp(stage, hold, stories[0]?.script.target.key ?? ''),
    ...stories.map((story) => story.goOn(hold)),
  ])
}

async function holdUp({ cluster, trace }: Stage, { at, host, durationMs }: Hold, key: string): Promise<void> {
  const { time } = cluster
  trace(`hold ${at} ${host.name} for ${durationMs.toFixed(0)}`)
  const pause = (): Promise<void> => pauseUnsent(cluster, host, durationMs)
  const kill = async (): Promise<void> => {
    await killUnsent(cluster, host)
    await wait(time, durationMs)
    cluster.start(host)
    for (const until = time.now + RESTART_MS_MAX; !host.serving && time.now < until;) await wait(time, 50)
  }
  if (at === 'network') return wait(time, durationMs)
  if (at === 'started') await wait(time, cluster.random.fork(`hold ${key}`).next() * STARTING_MS)
  if (at === 'socket' || at === 'started') return pause()
  return interruptBeforeSend(time, host, { key, withinMs: STORING_MS_MAX }, at === 'stored' ? pause : kill)
}
