// Many callers that each add 1 to the same hot key and to a key of their own, in one transaction. The checker of strict
// serializability could not search so concurrent a history, but the counters show whether every commit is whole and in
// order. A *wide* crowd has hundreds of hot keys, which must always be equal.

import type { KeyOperation, TransactOutcome } from '../../../src/extensions/atomic/model/operations.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { valueOf } from '../../../src/simulator/atomic/values.ts'
import type { Interval } from '../checkers/atomic/serial-order.ts'
import { shownIn } from '../checkers/atomic/snapshot-readings.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import type { Snapshot } from './snapshot-client.ts'

const VALUE_BYTES_MAX = 1 << 20
/** How much later than its timeout a node may answer before the caller gives up on it. */
const LATE_MS = 50
/** A caller that has failed waits for this long, so that a node that refuses at once does not stop the time. */
const AFTER_FAILURE_MS = 5
const READ_TIMEOUT_MS = 2000

/** One caller's transaction. While its outcome is unknown, `end` is infinite. */
interface Addition extends Interval {
  readonly ownKey: string
  readonly outcome: 'committed' | 'not-applied' | 'unknown'
}

export class Crowd {
  readonly hotKey: string
  /** When each acknowledged commit was answered. */
  readonly commitTimes: number[] = []
  readonly #hotKeys: readonly string[]
  readonly #world: World
  readonly #random: SeededRandom
  readonly #ownPrefix: string
  readonly #additions: Addition[] = []
  /** The hot key's value after each acknowledged commit. */
  readonly #sums = new Set<bigint>()

  constructor(world: World, name: string, hotKeyCount: number = 1) {
    this.#world = world
    this.#random = world.cluster.random.fork(`crowd ${name}`)
    this.hotKey = `${name}-hot`
    this.#hotKeys = Array.from({ length: hotKeyCount }, (_, at) => (at === 0 ? this.hotKey : `${this.hotKey}${at}`))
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
    const addition: Addition = { ownKey, start: cluster.time.stamp(), end: Infinity, outcome: 'unknown' }
    this.#additions.push(addition)
    const ops = [...this.#hotKeys, ownKey].map((key): KeyOperation => ({ op: 'increment', key, by: 1n }))
    const outcome = await this.#transact(host, ops, timeoutMs)
    const result = outcome?.type === 'committed' ? outcome.results?.[0] : undefined
    const sum = result?.type === 'incremented' ? result.value : null
    tally(operations, `atomic crowd ${outcome?.type ?? 'broken'}`)
    trace(`crowd adds to ${this.hotKey} and ${ownKey} through ${host?.name}: ${sum ?? outcome?.type}`)
    if (sum === null) {
      const isNotApplied = outcome !== null && 'outcome' in outcome && outcome.outcome === 'not-applied'
      if (isNotApplied) Object.assign(addition, { end: cluster.time.stamp(), outcome: 'not-applied' })
      return false
    }
    if (isWatched && this.#sums.has(sum)) violations.add('G25', `two transactions have raised ${this.hotKey} to ${sum}`)
    this.#sums.add(sum)
    Object.assign(addition, { end: cluster.time.stamp(), outcome: 'committed' })
    this.commitTimes.push(cluster.time.now)
    return true
  }

  get #keys(): readonly string[] {
    return [...this.#hotKeys, ...new Set(this.#additions.map(({ ownKey }) => ownKey))]
  }

  /** Returns null if the snapshot has the counters of an instant at which it was being taken, or lacks a reading of some. */
  whyNotIn(snapshot: Snapshot): string | null {
    const keys = this.#keys
    const shown = shownIn(snapshot.readings, keys)
    if (shown.size < keys.length) return null
    const counts = keys.map((key) => shown.get(key)?.value ?? 0)
    return this.#whyWrong(keys, counts, snapshot)
  }

  /** `counts` are the values of `keys` at some instant of the interval. */
  #whyWrong(keys: readonly string[], counts: readonly number[], { start, end }: Interval): string | null {
    const [hot = 0] = counts
    const own = counts.slice(this.#hotKeys.length)
    const odd = this.#hotKeys.findIndex((_, at) => counts[at] !== hot)
    if (odd >= 0) return `${this.hotKey} is ${hot}, but ${this.#hotKeys[odd]} is ${counts[odd]}`
    const total = own.reduce((sum, count) => sum + count, 0)
    if (hot !== total) return `${this.hotKey} is ${hot}, but the callers' keys add up to ${total}`
    for (const [at, key] of keys.slice(this.#hotKeys.length).entries()) {
      const begun = this.#additions.filter((one) => one.ownKey === key && one.start < end)
      const ended = begun.filter((one) => one.end < start)
      const acknowledged = ended.filter(({ outcome }) => outcome === 'committed').length
      const open = begun.length - ended.length
      const count = own[at] ?? 0
      const isRight = count >= acknowledged && count <= acknowledged + open
      if (!isRight) return `${key} is ${count} after ${acknowledged} acknowledged and ${open} open or unknown commits`
    }
    return null
  }

  /** Call it when there are no faults. */
  async checkCounters(): Promise<void> {
    const { cluster, violations } = this.#world
    if (!(await this.audit(cluster.serving[0])))
      violations.add('G25', `the keys of ${this.hotKey} cannot be read after all faults have ended`)
  }

  /** Reads and judges the counters, once every caller has begun. Resolves with whether they could be read. */
  async audit(host: Host | undefined): Promise<boolean> {
    const { cluster, violations, isWatched } = this.#world
    const start = cluster.time.stamp()
    const keys = this.#keys
    const ops = keys.map((key): KeyOperation => ({ op: 'get', key }))
    const outcome = await this.#transact(host, ops, READ_TIMEOUT_MS)
    if (outcome?.type !== 'committed' || outcome.results === null) return false
    violations.judges('G25 counters of a crowd')
    const counts = outcome.results.map((result) => {
      const content = result.type === 'found' ? result.versions[0]?.content : null
      return content ? Number(valueOf(content)) : 0
    })
    const why = isWatched ? this.#whyWrong(keys, counts, { start, end: cluster.time.stamp() }) : null
    if (why !== null) violations.add('G25', why)
    return true
  }

  #transact(host: Host | undefined, ops: readonly KeyOperation[], timeoutMs: number): Promise<TransactOutcome | null> {
    const keys = ops.map(({ key }) => key).sort()
    const options = { bucket: ATOMIC_BUCKET, key: keys[0] ?? '', keys, ops, valueBytesMax: VALUE_BYTES_MAX, timeoutMs }
    return ask(this.#world, host, timeoutMs + LATE_MS, (_front, node) => node.coordinator.transact(options))
  }
}
