// Deletes or clears a bucket at a bad moment, or both at once, and uses its name again. One host is cut off from all others
// except the coordinator of the deletion. The coordinator still reaches every member, so the deletion can succeed while
// hints are outstanding and writes are in flight. Other faults overlap as they come.

import type { CausalContext } from '../../core/causality/context-token.ts'
import type { DeleteBucketOutcome } from '../../server/node/api.ts'
import { ask, type Request } from '../clients/ask.ts'
import { DeletionLedger, isRecycled, RECYCLED } from '../checkers/buckets/bucket-deletion.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../machines/virtual-clock.ts'
import { tally } from '../world.ts'
import type { FaultContext } from './fault-context.ts'
import { cut } from './network-faults.ts'
import { between } from './network-shapes.ts'

type Removal = 'delete' | 'clear' | 'both'

const KEYS = ['r0', 'r1', 'r2', 'r3']
const TIMEOUT_MS = 600
const REQUEST = { bucket: RECYCLED, timeoutMs: TIMEOUT_MS }
const ATTEMPTS_MAX = 8
const PAUSE_MS = 300
const POLL_MS = 50
/** How long nodes get to remove the deleted records once the cluster has converged. */
const SWEEP_MS = 5000

export class DeletionFaultKind {
  readonly #context: FaultContext
  readonly #ledger: DeletionLedger
  /** The latest context of each key. `#oldContexts` has them as of the start of the last acknowledged deletion. */
  readonly #contexts = new Map<string, CausalContext>()
  #oldContexts: ReadonlyMap<string, CausalContext> = new Map()
  /** The generation that the last acknowledged deletion began. */
  #generation = 0
  #isRunning = false
  /** A deletion has begun and is not confirmed, so it may take effect at any time. */
  #mayBeDeleted = false
  readonly #removals: SeededRandom

  constructor(context: FaultContext) {
    this.#context = context
    this.#removals = context.world.cluster.random.fork('removals of a bucket')
    this.#ledger = new DeletionLedger(context.world)
  }

  async deleteBucket(durationMs: number): Promise<void> {
    const { world, time, random } = this.#context
    const [away, through, ...writers] = random.shuffle(world.cluster.serving)
    if (this.#isRunning || !away || !through || writers.length === 0) return
    this.#isRunning = true
    const detectionMs = world.plan.timings.failureTimeoutMs ?? 0
    const cuts = between(
      [away.name],
      writers.map(({ name }) => name),
    )
    const healed = cut(this.#context, 'bucket-deletion', () => cuts, detectionMs + 2 * TIMEOUT_MS + durationMs)
    await wait(time, detectionMs)
    await this.#writeAll(random, writers)
    const inFlight = this.#writeAll(random, [away, ...writers])
    await wait(time, random.exponential(5))
    await this.#delete(through, this.#removals.pick(['delete', 'delete', 'clear', 'both'] as const))
    await this.#readAll(random)
    const settings = { n: random.pick([2, 3, 3, 5]), conflict: random.pick(['siblings', 'siblings', 'lww'] as const) }
    await this.#ask(through, (_front, node) => node.putBucket(RECYCLED, settings))
    // The second write of each key has a context from the deleted bucket, which must not supersede the first.
    await this.#writeAll(random, [through], new Map())
    await this.#writeAll(random, [through])
    await Promise.all([inFlight, healed])
    for (let waitedMs = 0; waitedMs < 2 * PAUSE_MS; waitedMs += POLL_MS) {
      await wait(time, POLL_MS)
      this.#ledger.checkStoredSince(this.#generation)
    }
    await this.#readAll(random)
    this.#isRunning = false
  }

  /** Checks the final state, once the cluster has converged. */
  async judge(): Promise<void> {
    const { world, time } = this.#context
    if (!world.faults.has('bucket-deletion')) return
    await time.runToCompletion(this.#readAll(world.cluster.random.fork('final reads of a deleted bucket')))
    await time.runUntilCondition(() => this.#ledger.findLeftover() === null, SWEEP_MS)
    const leftover = this.#ledger.findLeftover()
    if (leftover !== null && world.isWatched) world.violations.add('G17', leftover)
  }

  async #delete(through: Host, removal: Removal): Promise<void> {
    const { cluster, operations, trace } = this.#context.world
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
      const contexts = new Map(this.#contexts)
      const hasHints = cluster.hosts.some(({ node }) =>
        [...(node?.components?.storage.hints.buckets() ?? [])].some(isRecycled),
      )
      const acknowledge = this.#ledger.beginDeletion()
      const type = await this.#remove(through, removal)
      trace(`${removal} of ${RECYCLED} through ${through.name}: ${type}`)
      tally(
        operations,
        `${removal === 'clear' ? 'clear' : 'delete'} bucket ${type}${type === 'deleted' && hasHints ? ' with hints outstanding' : ''}`,
      )
      if (type === 'deleted') {
        this.#oldContexts = contexts
        this.#generation = through.node?.components?.buckets.generationOf(RECYCLED) ?? Infinity
        return acknowledge()
      }
      await wait(this.#context.time, PAUSE_MS)
    }
  }

  /** Deletes or clears the bucket and checks its settings afterwards. Returns the type of the outcome. */
  async #remove(through: Host, removal: Removal): Promise<string> {
    const { world, time } = this.#context
    const clear = (host: Host): Promise<DeleteBucketOutcome | null> =>
      this.#ask(host, async (_front, node) => {
        const before = node.getBucket(RECYCLED)
        const outcome = await node.clearBucket(RECYCLED)
        if (!this.#mayBeDeleted) this.#ledger.checkCleared(node.name, before, node.getBucket(RECYCLED))
        return outcome
      })
    if (removal === 'clear') return (await clear(through))?.type ?? 'broken'
    this.#mayBeDeleted = true
    const clearing = removal === 'both' ? clear(this.#removals.pick(world.cluster.hosts)) : undefined
    if (clearing) await wait(time, this.#removals.exponential(2))
    const deletion = await this.#ask(through, (_front, node) => node.deleteBucket(RECYCLED))
    const cleared = await clearing
    // A clear without a definite outcome may drop later writes.
    if (cleared === null || cleared?.type === 'unconfirmed') return 'unconfirmed'
    if (deletion?.type === 'deleted' && through.serving && through.node) {
      this.#mayBeDeleted = false
      this.#ledger.checkDeleted(through.name, through.node.getBucket(RECYCLED))
    }
    return deletion?.type ?? 'broken'
  }

  async #writeAll(random: SeededRandom, hosts: readonly Host[], contexts = this.#oldContexts): Promise<void> {
    const sloppy = this.#context.world.plan.sloppyAllowed
    const writes = KEYS.map((key) =>
      this.#ask(random.pick(hosts), async ({ operations }, node) => {
        const value = this.#ledger.beginWrite(key)
        const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from(value) }
        const context = contexts.get(key)
        const options = { ...REQUEST, key, content, sloppy, ...(context && { context }) }
        const outcome = await operations.put(options)
        this.#context.world.trace(`${node.name} put "${value}" in ${key}: ${outcome.type}`)
        if (outcome.type !== 'stored') return
        this.#contexts.set(key, outcome.context)
        const keepsSiblings = node.getBucket(RECYCLED).settings.conflict === 'siblings'
        if (outcome.receipt.guarantee === 'strict' && keepsSiblings) this.#ledger.noteStrict(value)
      }),
    )
    await Promise.all(writes)
  }

  /** Lists the bucket and reads every key, each through any host. */
  async #readAll(random: SeededRandom): Promise<void> {
    const { world, losses } = this.#context
    const { hosts } = world.cluster
    const start = this.#ledger.beginRead()
    const reads = KEYS.map((key) =>
      this.#ask(random.pick(hosts), async ({ operations }, { name }) => {
        const context = this.#oldContexts.get(key)
        const r = random.pick(['one', 'quorum'] as const)
        const outcome = await operations.get({ ...REQUEST, key, r, ...(context && { context }) })
        this.#ledger.checkRead(start, key, name, outcome, losses.isUntouched)
      }),
    )
    const listing = this.#ask(random.pick(hosts), async ({ operations }, { name }) => {
      const page = await operations.list({ ...REQUEST, prefix: '', limit: 10, cursor: null })
      if (page.type === 'page') this.#ledger.checkListing(start, name, page.keys)
    })
    await Promise.all([...reads, listing])
  }

  #ask<T>(host: Host, request: Request<T>): Promise<T | null> {
    return ask(this.#context.world, host, Infinity, request)
  }
}
