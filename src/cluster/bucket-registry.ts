// This node's table of bucket settings: keeps it durable, merges it with the tables of peers, and applies changes.
//
// Settings that can never change again (`FIXED_SETTINGS`) are finalized by a two-phase commit among all members. First
// every member promises that it holds no keys of the bucket and has accepted no competing proposal. Then the members
// commit the settings, the proposer last.
//
// Invariants:
// - Two nodes serve a key together only if their settings for its bucket are equal.
// - A member that has promised does not serve the bucket until it knows the outcome. It learns that from the proposer
//   or, if the proposer is gone, from all other members, which from then on reject that attempt.

import { MalformedBytes } from '../core/bytes.ts'
import { hash64, hexOf } from '../core/hash64.ts'
import {
  type BucketSettings,
  type BucketTable,
  type ConfiguredBucket,
  decodeBucketTable,
  encodeBucketTable,
  FIXED_SETTINGS,
  FREE_SETTINGS,
  mergeBucketTables,
} from '../core/membership/bucket-settings.ts'
import { NOT_FINALIZED } from '../core/membership/cluster-view.ts'
import type { Peers } from '../link/peers.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { Storage } from '../storage/storage.ts'
import {
  type Asker,
  type Attempt,
  BEING_FINALIZED,
  DECISION,
  decodePromises,
  decodeProposal,
  encodePromises,
  encodeProposal,
  GRANTED,
  HOLDS_KEYS,
  STATUS_QUERY,
  NOTHING_PROPOSED,
  type Reservation,
  CONFLICT,
  PROPOSAL,
  QUESTION,
  RELEASE,
  TABLE,
} from './bucket-messages.ts'

interface BucketState {
  readonly settings: BucketSettings
  readonly configured: boolean
}

type Precondition = (current: BucketState) => boolean

export type BucketChange =
  | { readonly type: 'ok'; readonly settings: BucketSettings }
  | { readonly type: 'precondition-failed'; readonly current: BucketState }
  | { readonly type: 'bucket-fixed'; readonly property: string }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }

interface BeingFinalized {
  readonly type: 'being-finalized'
  readonly by: readonly string[]
}

type Refusal = Exclude<BucketChange, { readonly type: 'ok' }> | BeingFinalized

export interface BucketRegistryDeps {
  readonly storage: Storage
  readonly peers: Peers
  readonly clock: Clock
  readonly members: () => readonly string[]
  readonly self: string
  readonly defaults: () => BucketSettings
  readonly budgetMs: number
}

const CATALOG = 'buckets'
const PROMISES = 'bucket-promises'

const FINALIZING_BUDGET_MS = 5000
const RELEASE_BUDGET_MS = 500

const ATTEMPTS_MAX = 8
const PAUSE_MS_MAX = 400

export class BucketRegistry {
  readonly #deps: BucketRegistryDeps
  #table: BucketTable
  #digest: string
  readonly #versions = new Map<string, { readonly settings: BucketSettings; readonly version: number }>()
  readonly #promises: Map<string, Reservation>
  /**
   * The last abandoned attempt of each proposer's storage. Messages of that attempt and of earlier ones are rejected.
   */
  readonly #givenUp: Map<string, number>
  /** The buckets that this node is finalizing now. */
  readonly #finalizing = new Set<string>()
  #lastAttempt = 0
  #hasReceivedTable = false

  constructor(deps: BucketRegistryDeps) {
    this.#deps = deps
    const table = deps.storage.catalog(CATALOG)
    this.#table = table ? decodeBucketTable(table) : new Map()
    this.#digest = digestOf(this.#table)
    const promises = deps.storage.catalog(PROMISES)
    const kept = promises ? decodePromises(promises) : null
    this.#promises = kept?.open ?? new Map<string, Reservation>()
    this.#givenUp = kept?.givenUp ?? new Map<string, number>()
    // This node's own proposals that were still undecided when it stopped cannot have been committed anywhere.
    for (const [bucket, { by, isDecided }] of this.#promises)
      if (by === deps.self && !isDecided) this.#promises.delete(bucket)
    // Corruption may have destroyed the release of a promise but not the committed settings.
    for (const bucket of this.#table.keys()) this.#promises.delete(bucket)
  }

  get digest(): string {
    return this.#digest
  }

  get configured(): BucketTable {
    return this.#table
  }

  /** The distinct replication factors of all buckets, the default included. */
  get replicationFactors(): readonly number[] {
    const configured = [...this.#table.values()].map(({ settings }) => settings.n)
    return [...new Set([this.#deps.defaults().n, ...configured])]
  }

  /**
   * Whether a table has been merged since the start. Until then a node with a new storage knows only the default
   * settings.
   */
  get hasReceivedTable(): boolean {
    return this.#hasReceivedTable
  }

  /** The settings in force, with a version that is equal on two nodes iff the settings are. */
  settingsOf(bucket: string): { readonly settings: BucketSettings; readonly version: number } {
    const finalized = this.#finalizedOf(bucket)
    return this.isFinalized(bucket) ? finalized : { ...finalized, version: NOT_FINALIZED }
  }

  /** False while this node has an open promise for the bucket. */
  isFinalized(bucket: string): boolean {
    return !this.#promises.has(bucket)
  }

  #finalizedOf(bucket: string): { readonly settings: BucketSettings; readonly version: number } {
    const known = this.#versions.get(bucket)
    if (known) return known
    const configured = this.#table.get(bucket)
    const entry = configured
      ? {
          settings: configured.settings,
          version: hash64(encodeBucketTable(new Map([[bucket, configured]])).toString('latin1')).hi,
        }
      : { settings: this.#deps.defaults(), version: 0 }
    // Clients can name any bucket, so the cache is bounded.
    if (this.#versions.size < 10_000) this.#versions.set(bucket, entry)
    return entry
  }

  encode(): Buffer {
    return Buffer.concat([Buffer.of(TABLE), encodeBucketTable(this.#table)])
  }

  /** Handles a peer's table or protocol message and returns the reply. Throws `MalformedBytes`. */
  async answer(from: { readonly name: string } & Asker, bytes: Uint8Array): Promise<Buffer> {
    const { storage, self } = this.#deps
    // The peer acts on the reply, so the state behind it must be durable first.
    const onceDurable = async (answer: Buffer): Promise<Buffer> => {
      await storage.synced(storage.lastLsn)
      return answer
    }
    const body = bytes.subarray(1)
    if (bytes[0] === TABLE) {
      this.#merge(decodeBucketTable(body))
      return onceDurable(this.encode())
    }
    const { attempt, bucket, configured } = decodeProposal(body)
    const proposer = { storage: attempt.storage || from.storage, attempt: attempt.attempt }
    switch (bytes[0]) {
      case PROPOSAL:
        return onceDurable(Buffer.of(this.#consider({ by: from.name, ...proposer }, bucket, configured)))
      case DECISION:
        if (this.#isGivenUp(proposer) || this.#promiseTo(from.name, bucket)?.attempt !== proposer.attempt)
          return Buffer.of(CONFLICT)
        this.#merge(new Map([[bucket, configured]]))
        return onceDurable(this.encode())
      case STATUS_QUERY:
        if (this.#promiseTo(self, bucket)) return Buffer.of(BEING_FINALIZED)
        this.#giveUp(proposer)
        return onceDurable(this.encode())
      case RELEASE:
        this.#release(bucket, this.#promiseTo(from.name, bucket))
        return Buffer.of(RELEASE)
      case QUESTION:
        return this.#promiseTo(self, bucket) ? Buffer.of(BEING_FINALIZED) : onceDurable(this.encode())
      default:
        throw new MalformedBytes('unknown settings message')
    }
  }

  /** Asks for the outcome of every open promise that this node is not finalizing itself. Never rejects. */
  async tick(): Promise<void> {
    const open = [...this.#promises].filter(([bucket]) => !this.#finalizing.has(bucket))
    const asked = open.map(async ([bucket, promise]) => {
      if (await this.#isKnown(bucket, promise)) this.#release(bucket, promise)
    })
    await Promise.all(asked)
  }

  /**
   * Whether the outcome is known now. Asks the proposer; if that is gone or has a new storage, asks all other members,
   * because any one of them may have received the decision.
   */
  async #isKnown(bucket: string, promise: Reservation): Promise<boolean> {
    const { members, peers, self } = this.#deps
    const { by, storage } = promise
    if (by !== self && members().includes(by) && peers.reachable(by)) {
      const answeringStorage = await this.#askForStatus(by, QUESTION, bucket, promise)
      if (answeringStorage === null || answeringStorage === storage) return answeringStorage !== null
    }
    this.#giveUp(promise)
    const witnesses = this.#others().filter((member) => member !== by)
    const answers = await Promise.all(
      witnesses.map((member) => this.#askForStatus(member, STATUS_QUERY, bucket, promise)),
    )
    return !answers.includes(null)
  }

  /** Merges the member's table and returns its storage identity; null if it did not reply with a table. */
  async #askForStatus(member: string, type: number, bucket: string, attempt: Attempt): Promise<string | null> {
    const { peers, budgetMs } = this.#deps
    if (!peers.reachable(member)) return null
    const answer = await this.#answerOf(member, encodeProposal(type, attempt, bucket, NOTHING_PROPOSED), budgetMs)
    if (answer?.settings[0] !== TABLE) return null
    this.merge(answer.settings)
    return answer.storage
  }

  /** Rejects the attempt from now on, even if its proposal has not arrived yet. */
  #giveUp({ storage, attempt }: Attempt): void {
    if (storage === '' || this.#isGivenUp({ storage, attempt })) return
    this.#givenUp.set(storage, attempt)
    this.#keepPromises()
  }

  #isGivenUp({ storage, attempt }: Attempt): boolean {
    return attempt <= (this.#givenUp.get(storage) ?? 0)
  }

  /** Merges a peer's reply to `encode()`. */
  merge(bytes: Uint8Array): void {
    if (bytes[0] === TABLE) this.#merge(decodeBucketTable(bytes.subarray(1)))
  }

  /**
   * Changes a bucket's settings. Members that change the same bucket concurrently back off and retry, each after a
   * different pause.
   */
  async change(bucket: string, changes: Partial<BucketSettings>, precondition?: Precondition): Promise<BucketChange> {
    const { clock, self } = this.#deps
    for (let attempt = 1; ; attempt++) {
      // Checked before every attempt: a change that lost to a concurrent one must not be made again on top of it.
      const current = { settings: this.#finalizedOf(bucket).settings, configured: this.#table.has(bucket) }
      if (precondition?.(current) === false) return { type: 'precondition-failed', current }
      const outcome = await this.#change(bucket, changes)
      if (outcome.type !== 'being-finalized') return outcome
      if (attempt === ATTEMPTS_MAX) return { type: 'members-unreachable', members: outcome.by }
      await sleep(clock, 1 + (hash64(self, BigInt(attempt)).lo % PAUSE_MS_MAX))
    }
  }

  async #change(bucket: string, changes: Partial<BucketSettings>): Promise<BucketChange | BeingFinalized> {
    const { settings: before } = this.#finalizedOf(bucket)
    const settings: BucketSettings = { ...before, ...changes }
    const configured = this.#table.get(bucket)
    const next: ConfiguredBucket = { settings, revision: (configured?.revision ?? 0) + 1 }
    const fixed = FIXED_SETTINGS.find((property) => settings[property] !== before[property])
    if (fixed !== undefined && configured) return { type: 'bucket-fixed', property: fixed }
    const finalizer = this.#promises.get(bucket)?.by
    if (finalizer !== undefined) return { type: 'being-finalized', by: [finalizer] }
    if (fixed !== undefined) {
      this.#finalizing.add(bucket)
      const refusal = await this.#finalize(bucket, next, fixed).finally(() => this.#finalizing.delete(bucket))
      if (refusal) return refusal
    }
    this.#merge(new Map([[bucket, next]]))
    this.#release(bucket, this.#promiseTo(this.#deps.self, bucket))
    await this.#deps.storage.synced(this.#deps.storage.lastLsn)
    const others = this.#others()
    await Promise.all(others.map((member) => this.#ask(member, this.encode(), this.#deps.budgetMs)))
    const { settings: after } = this.#finalizedOf(bucket)
    // Of two concurrent changes one wins as a whole; the loser is retried on top of it.
    const isLost = FREE_SETTINGS.some((property) => property in changes && after[property] !== settings[property])
    return isLost ? { type: 'being-finalized', by: others } : { type: 'ok', settings: after }
  }

  /** Runs both phases. Returns null once the settings are committed, which then holds even if this node fails. */
  async #finalize(bucket: string, next: ConfiguredBucket, property: string): Promise<Refusal | null> {
    const refusal = await this.#propose(bucket, next, property)
    if (refusal) {
      this.#release(bucket, this.#promiseTo(this.#deps.self, bucket))
      // Best effort: members that miss the release ask for the outcome themselves.
      const release = encodeProposal(RELEASE, this.#ownAttempt, bucket, next)
      await Promise.all(this.#others().map((member) => this.#ask(member, release, RELEASE_BUDGET_MS)))
      return refusal
    }
    // A member may have committed although none acknowledged it. The promise stays open, and `tick` resolves it as if
    // the proposer were gone.
    return (await this.#decide(bucket, next)) ? null : { type: 'members-unreachable', members: this.#others() }
  }

  /**
   * The second phase, after every member has promised. True if at least one other member has committed, or there is
   * none.
   */
  async #decide(bucket: string, next: ConfiguredBucket): Promise<boolean> {
    const { storage, budgetMs } = this.#deps
    const others = this.#others()
    const promise = this.#promises.get(bucket)
    if (others.length === 0 || promise === undefined) return true
    promise.isDecided = true
    this.#keepPromises()
    await storage.synced(storage.lastLsn)
    const decision = encodeProposal(DECISION, promise, bucket, next)
    const { promise: isTaken, resolve } = Promise.withResolvers<boolean>()
    const answers = others.map(async (member) => {
      if ((await this.#ask(member, decision, budgetMs))?.[0] === TABLE) resolve(true)
    })
    void Promise.all(answers).then(() => resolve(false))
    return isTaken
  }

  async #propose(bucket: string, next: ConfiguredBucket, property: string): Promise<Refusal | null> {
    const others = this.#others()
    // Every attempt writes a promise to the WAL, so the LSN keeps attempt numbers increasing across restarts.
    this.#lastAttempt = Math.max(this.#lastAttempt + 1, this.#deps.storage.lastLsn)
    const attempt = this.#ownAttempt
    // Check locally first: if this node holds keys, the change can be refused even while other members are unreachable.
    if (this.#consider({ by: this.#deps.self, ...attempt }, bucket, next) !== GRANTED)
      return { type: 'bucket-fixed', property }
    const away = others.filter((member) => !this.#deps.peers.reachable(member))
    if (away.length > 0) return { type: 'members-unreachable', members: away }
    const proposal = encodeProposal(PROPOSAL, attempt, bucket, next)
    const budgetMs = Math.min(this.#deps.budgetMs, FINALIZING_BUDGET_MS)
    const answers = await Promise.all(others.map((member) => this.#ask(member, proposal, budgetMs)))
    if (answers.some((answer) => answer?.[0] === HOLDS_KEYS)) return { type: 'bucket-fixed', property }
    // These members have committed or promised a competing proposal, perhaps an identical one. The retry will see it.
    const busy = others.filter((_, i) => answers[i] !== null && answers[i]?.[0] !== GRANTED)
    if (busy.length > 0) return { type: 'being-finalized', by: busy }
    const silent = others.filter((_, i) => answers[i] === null)
    return silent.length > 0 ? { type: 'members-unreachable', members: silent } : null
  }

  get #ownAttempt(): Attempt {
    return { storage: '', attempt: this.#lastAttempt }
  }

  #consider(proposer: Attempt & { readonly by: string }, bucket: string, proposed: ConfiguredBucket): number {
    const { storage } = this.#deps
    const configured = this.#table.get(bucket)
    if (configured && configured.revision >= proposed.revision) return CONFLICT
    const promise = this.#promises.get(bucket)
    if ((promise && promise.by !== proposer.by) || this.#isGivenUp(proposer)) return BEING_FINALIZED
    if (storage.memtable.usageOf(bucket).keys > 0 || storage.hints.holdsBucket(bucket)) return HOLDS_KEYS
    this.#promises.set(bucket, { ...proposer, isDecided: false })
    this.#keepPromises()
    return GRANTED
  }

  #promiseTo(member: string, bucket: string): Reservation | undefined {
    const promise = this.#promises.get(bucket)
    return promise?.by === member ? promise : undefined
  }

  /** Compares by identity, because the same member may have obtained a newer promise in the meantime. */
  #release(bucket: string, promise: Reservation | undefined): void {
    if (promise === undefined || this.#promises.get(bucket) !== promise) return
    this.#promises.delete(bucket)
    this.#keepPromises()
  }

  #keepPromises(): void {
    this.#deps.storage.setCatalog(PROMISES, encodePromises({ open: this.#promises, givenUp: this.#givenUp }))
  }

  async #ask(member: string, settings: Uint8Array, budgetMs: number): Promise<Uint8Array | null> {
    const answer = await this.#answerOf(member, settings, budgetMs)
    if (answer && settings[0] === TABLE) this.merge(answer.settings)
    return answer?.settings ?? null
  }

  async #answerOf(
    member: string,
    settings: Uint8Array,
    budgetMs: number,
  ): Promise<({ readonly settings: Uint8Array } & Asker) | null> {
    try {
      const { reply, storage } = await this.#deps.peers.request(member, { type: 'settings', settings }, { budgetMs })
      return reply.type === 'refused' ? null : { settings: reply.settings, storage }
    } catch {
      return null
    }
  }

  #others(): readonly string[] {
    return this.#deps.members().filter((member) => member !== this.#deps.self)
  }

  #merge(theirs: BucketTable): void {
    this.#hasReceivedTable = true
    const merged = mergeBucketTables(this.#table, theirs)
    const digest = digestOf(merged)
    if (digest === this.#digest) return
    this.#table = merged
    this.#digest = digest
    this.#deps.storage.setCatalog(CATALOG, encodeBucketTable(merged))
    for (const bucket of theirs.keys()) {
      this.#versions.delete(bucket)
      this.#release(bucket, this.#promises.get(bucket))
    }
  }
}

function digestOf(table: BucketTable): string {
  return hexOf(hash64(encodeBucketTable(table).toString('latin1')))
}
