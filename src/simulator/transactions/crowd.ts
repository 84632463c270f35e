// Many callers that each add 1 to the same hot key and to a key of their own, in one transaction. The checker of strict
// serializability could not search so concurrent a history, but the counters show whether every commit is whole and in turn.

import type { KeyOperation, TransactOutcome } from '../../dynamo/coordinator/operations.ts'
import { ask } from '../ask.ts'
import { ATOMIC_BUCKET } from '../atomic/plan.ts'
import { valueOf } from '../atomic/values.ts'
import type { SeededRandom } from '../seeded-random.ts'
import type { Host } from '../simulated-cluster.ts'
import { wait } from '../virtual-clock.ts'
import { tally, type World } from '../world.ts'

const VALUE_BYTES_MAX = 1 << 20
/** How much later than its timeout a node may answer before the caller gives up on it. */
const LATE_MS = 50
/** A caller that has failed waits for this long, so that a node that refuses at once does not stop the time. */
const AFTER_FAILURE_MS = 5
const READ_TIMEOUT_MS = 2000

export class Crowd {
  readonly hotKey: string
  /** When each acknowledged commit was answered. */
  readonly commitTimes: number[] = []
  readonly #world: World
  readonly #random: SeededRandom
  readonly #ownPrefix: string
  readonly #ownKeys = new Set<string>()
  /** The hot key's value after each acknowledged commit. */
  readonly #sums = new Set<bigint>()
  #unknown = 0

  constructor(world: World, name: string) {
    this.#world = world
    this.#random = world.cluster.random.fork(`crowd ${name}`)
    this.hotKey = `${name}-hot`
    // The hot key is either the anchor of every transaction, or of none.
    this.#ownPrefix = `${name}-${this.#random.pick(['a', 'z'])}`
  }

  /** The callers start one after the other within `timeoutMs`, and each sends a transaction whenever its last has ended. */
  async run(callers: number, timeoutMs: number, isOver: () => boolean): Promise<void> {
    const { cluster } = this.#world
    const call = async (caller: number): Promise<void> => {
      await wait(cluster.time, (caller / callers) * timeoutMs)
      while (!isOver()) {
        const [host] = this.#random.shuffle(cluster.serving)
        if (!(await this.add(caller, host, timeoutMs))) await wait(cluster.time, AFTER_FAILURE_MS)
      }
    }
    await Promise.all(Array.from({ length: callers }, (_, caller) => call(caller)))
  }

  /** Sends one transaction, past the node's admission control. Resolves with whether it was acknowledged. */
  async add(caller: number, host: Host | undefined, timeoutMs: number): Promise<boolean> {
    const { cluster, operations, violations, trace, isWatched } = this.#world
    const ownKey = this.#ownPrefix + caller
    this.#ownKeys.add(ownKey)
    const ops = [this.hotKey, ownKey].map((key): KeyOperation => ({ op: 'increment', key, by: 1n }))
    const outcome = await this.#transact(host, ops, timeoutMs)
    const result = outcome?.type === 'committed' ? outcome.results?.[0] : undefined
    const sum = result?.type === 'incremented' ? result.value : null
    tally(operations, `atomic crowd ${outcome?.type ?? 'broken'}`)
    trace(`crowd adds to ${this.hotKey} and ${ownKey} through ${host?.name}: ${sum ?? outcome?.type}`)
    if (sum === null) {
      const isNotApplied = outcome !== null && 'outcome' in outcome && outcome.outcome === 'not-applied'
      if (!isNotApplied) this.#unknown++
      return false
    }
    if (isWatched && this.#sums.has(sum)) violations.add('G25', `two transactions have raised ${this.hotKey} to ${sum}`)
    this.#sums.add(sum)
    this.commitTimes.push(cluster.time.now)
    return true
  }

  /** Call it when there are no faults. */
  async checkCounters(): Promise<void> {
    const { cluster, violations, isWatched } = this.#world
    const ops = [this.hotKey, ...this.#ownKeys].map((key): KeyOperation => ({ op: 'get', key }))
    const outcome = await this.#transact(cluster.serving[0], ops, READ_TIMEOUT_MS)
    violations.judges('G25 counters of a crowd')
    if (outcome?.type !== 'committed' || outcome.results === null)
      return violations.add('G25', `the keys of ${this.hotKey} cannot be read after all faults have ended`)
    const [hot = 0, ...own] = outcome.results.map((result) => {
      const content = result.type === 'found' ? result.versions[0]?.content : null
      return content ? Number(valueOf(content)) : 0
    })
    const total = own.reduce((sum, count) => sum + count, 0)
    const acknowledged = this.commitTimes.length
    const isRight = hot === total && hot >= acknowledged && hot <= acknowledged + this.#unknown
    if (isRight || !isWatched) return
    const commits = `${acknowledged} acknowledged and ${this.#unknown} unknown commits`
    violations.add('G25', `${this.hotKey} is ${hot} and the callers' keys add up to ${total}, after ${commits}`)
  }

  #transact(host: Host | undefined, ops: readonly KeyOperation[], timeoutMs: number): Promise<TransactOutcome | null> {
    const keys = ops.map(({ key }) => key).sort()
    const options = { bucket: ATOMIC_BUCKET, key: keys[0] ?? '', keys, ops, valueBytesMax: VALUE_BYTES_MAX, timeoutMs }
    return ask(this.#world, host, timeoutMs + LATE_MS, (_front, node) => node.coordinator.transact(options))
  }
}
