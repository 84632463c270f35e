// A client for `--merge`. It reads all siblings, merges them with the user's function, makes an edit and writes the
// result back. During a sibling flood it edits without reading. A value is always written with the context of the
// siblings from which it was made.

import type { KeyOptions } from '../../dynamo/coordinator/operations.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import type { Version } from '../../core/causality/version.ts'
import { invariant } from '../../errors.ts'
import { Memory } from '../clients/memory.ts'
import { Requests } from '../clients/requests.ts'
import { type KeyHistory, WriteRecord } from '../evidence/history.ts'
import type { Observation } from '../evidence/observation.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import type { Host } from '../simulated-cluster.ts'
import { payloadOf, valueWith } from '../clients/values.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { World } from '../world.ts'
import type { Edit, Json, MergeFunction } from './merge-function.ts'
import type { MergeLaws } from './merge-laws.ts'
import type { MergeLedger } from './merge-ledger.ts'

export interface MergeDeps {
  readonly world: World
  readonly observation: Observation
  readonly merging: MergeFunction
  readonly laws: MergeLaws
  readonly ledger: MergeLedger
  readonly keys: readonly KeyHistory[]
}

/** The result of a read: the merged value, the number of siblings, and the context for the next write. */
interface Read {
  readonly value: Json
  readonly siblings: number
  readonly context: CausalContext | null
}

/**
 * The pauses between two edits and between a read and its write. They are long enough for other clients to write
 * meanwhile.
 */
const MEAN_PAUSE_MS = 300
const MEAN_EDIT_MS = 80
/** The fraction of edits that use the hot key, or are blind, during a load fault. */
const LOAD_RATE = 0.8

export class MergeClient {
  readonly name: string
  readonly #deps: MergeDeps
  readonly #requests: Requests
  readonly #random: SeededRandom
  #writes = 0

  constructor(deps: MergeDeps, index: number) {
    this.name = `c${index}`
    this.#deps = deps
    this.#random = deps.world.cluster.random.fork(`merging client ${index}`)
    this.#requests = new Requests(this.name, deps.world, deps.observation, new Memory('careful'))
  }

  get operations(): number {
    return this.#requests.count
  }

  async run(until: () => boolean): Promise<void> {
    for (;;) {
      await this.#pause(MEAN_PAUSE_MS)
      if (until()) return
      const host = this.#serving()
      if (host) await this.#edit(this.#choose(), host)
    }
  }

  #pause(meanMs: number): Promise<void> {
    const { cluster, load } = this.#deps.world
    return wait(cluster.time, this.#random.exponential(meanMs) * (load?.pace ?? 1))
  }

  #choose(): KeyHistory {
    const { world, keys } = this.#deps
    const hot = keys.find(({ key }) => key === world.load?.hot?.key)
    return hot && this.#random.chance(LOAD_RATE) ? hot : this.#random.pick(keys)
  }

  /** Reads the key and, if it has siblings, writes back their merge. Returns the value, or null if the read failed. */
  async reconcile(key: KeyHistory, host: Host): Promise<Json | null> {
    const read = await this.#read(key, host)
    if (read === null) return null
    if (read.siblings > 1) await this.#write(this.#newWrite(key, this.#nextId(), read), read, read.value, key, host)
    return read.value
  }

  async #edit(key: KeyHistory, host: Host): Promise<void> {
    const { world, merging, ledger } = this.#deps
    const isBlind = world.load?.isBlind && this.#random.chance(LOAD_RATE)
    const read = isBlind ? { value: merging.initial, siblings: 0, context: null } : await this.#read(key, host)
    if (read === null) return
    await this.#pause(MEAN_EDIT_MS)
    // Often write through a different node than the read used.
    const through = this.#random.chance(0.5) && host.serving ? host : this.#serving()
    if (through === null) return
    const number = ledger.edits.filter((made) => made.key === key).length + 1
    const edit: Edit = { id: this.#nextId(), client: this.name, number }
    const value = merging.change(read.value, edit, () => this.#random.next())
    const write = this.#newWrite(key, edit.id, read)
    ledger.edits.push({ ...edit, key, write, isJudged: merging.canJudge(edit, value) })
    await this.#write(write, read, value, key, through)
  }

  /** Returns null if the read failed. */
  async #read(key: KeyHistory, host: Host): Promise<Read | null> {
    const { merging, laws, ledger, world } = this.#deps
    const outcome = await this.#requests.get(key, this.#options(key), host)
    if (outcome === null) return null
    const { context } = outcome
    if (outcome.type === 'not-found') return { value: merging.initial, siblings: 0, context }
    const siblings = outcome.versions.map(jsonOf)
    const [only] = siblings
    if (siblings.length === 1 && only !== undefined) return { value: only, siblings: 1, context }
    const merged = laws.examine(merging, siblings)
    ledger.merges.push({ client: this.name, at: world.cluster.time.now, key, siblings, merged })
    return { value: merged, siblings: siblings.length, context }
  }

  #nextId(): string {
    return `${this.name}-${++this.#writes}`
  }

  #newWrite(key: KeyHistory, id: string, { context }: Read): WriteRecord {
    const startedAt = this.#deps.world.cluster.time.now
    const seen = context?.seen ?? DotSet.empty()
    const write = new WriteRecord({ id, kind: 'put', startedAt, ttlMs: null, context: seen, hasToken: false })
    key.note(write)
    return write
  }

  async #write(write: WriteRecord, { context }: Read, value: Json, key: KeyHistory, host: Host): Promise<void> {
    const bytes = valueWith({ bucket: key.bucket, key: key.key, writeId: write.id }, JSON.stringify(value))
    const content = { contentType: 'text/plain', meta: [['write', write.id] as const], bytes }
    const options = { ...this.#options(key), content, ...(context && { context }) }
    await this.#requests.put({ key, write, options }, host)
  }

  #options(key: KeyHistory): KeyOptions {
    return { bucket: key.bucket, key: key.key, timeoutMs: this.#random.pick([400, 1000, 2500]), explain: true }
  }

  #serving(): Host | null {
    const { serving } = this.#deps.world.cluster
    return serving.length > 0 ? this.#random.pick(serving) : null
  }
}

function jsonOf({ content }: Version): Json {
  const payload = content && payloadOf(content.bytes)
  invariant(payload !== null, 'every value read was written by a client of this run')
  return JSON.parse(payload) as Json
}
