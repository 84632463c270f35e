// What the buckets promise, as this node knows it: keeps the table durable, brings it together with every peer's, and changes it. What
// is fixed about a bucket is settled in two steps: every member gives his word (nobody holds keys of it; nobody is settling it otherwise),
// then they write it down, and who settles it does so last.
// Invariants: two nodes serve a key only when their settings for its bucket are equal. Who has given his word serves the bucket only once he
// knows what came of it: from who settles it, or, where he is gone, from all others, who take nothing more of it from him then.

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
  type OpenFor,
  OTHERWISE,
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
  readonly #promises: Map<string, OpenFor>
  /** By storage the last attempt that was given up here: it, and those before, come too late. */
  readonly #givenUp: Map<string, number>
  /** By this node, now. */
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
    this.#promises = kept?.open ?? new Map<string, OpenFor>()
    this.#givenUp = kept?.givenUp ?? new Map<string, number>()
    // What this node had told nobody when it ended has come to nothing.
    for (const [bucket, { by, isDecided }] of this.#promises)
      if (by === deps.self && !isDecided) this.#promises.delete(bucket)
    // Damage may have taken the end of a promise, and left what came of it.
    for (const bucket of this.#table.keys()) this.#promises.delete(bucket)
  }

  get digest(): string {
    return this.#digest
  }

  get configured(): BucketTable {
    return this.#table
  }

  /** The n of any bucket, each once. */
  get replicationFactors(): readonly number[] {
    const configured = [...this.#table.values()].map(({ settings }) => settings.n)
    return [...new Set([this.#deps.defaults().n, ...configured])]
  }

  /** Whether some peer has told its table since the start: what a new storage says of buckets before that are the defaults alone. */
  get hasReceivedTable(): boolean {
    return this.#hasReceivedTable
  }

  /** The settings in force, with a version that is equal on two nodes iff the settings are. */
  settingsOf(bucket: string): { readonly settings: BucketSettings; readonly version: number } {
    const finalized = this.#finalizedOf(bucket)
    return this.isFinalized(bucket) ? finalized : { ...finalized, version: NOT_FINALIZED }
  }

  /** Nobody is settling it, as far as this node has given its word. */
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
    // A name is remembered only while it costs little: buckets can be named by anybody.
    if (this.#versions.size < 10_000) this.#versions.set(bucket, entry)
    return entry
  }

  encode(): Buffer {
    return Buffer.concat([Buffer.of(TABLE), encodeBucketTable(this.#table)])
  }

  /** Answers a peer: an exchange of tables, or a proposal. Throws `MalformedBytes`. */
  async answer(from: { readonly name: string } & Asker, bytes: Uint8Array): Promise<Buffer> {
    const { storage, self } = this.#deps
    // What others act on must not be forgotten.
    const reported = async (answer: Buffer): Promise<Buffer> => {
      await storage.synced(storage.lastLsn)
      return answer
    }
    const body = bytes.subarray(1)
    if (bytes[0] === TABLE) {
      this.#merge(decodeBucketTable(body))
      return reported(this.encode())
    }
    const { attempt, bucket, configured } = decodeProposal(body)
    const his = { storage: attempt.storage || from.storage, attempt: attempt.attempt }
    switch (bytes[0]) {
      case PROPOSAL:
        return reported(Buffer.of(this.#consider({ by: from.name, ...his }, bucket, configured)))
      case DECISION:
        if (this.#isGivenUp(his) || this.#promiseTo(from.name, bucket)?.attempt !== his.attempt)
          return Buffer.of(OTHERWISE)
        this.#merge(new Map([[bucket, configured]]))
        return reported(this.encode())
      case STATUS_QUERY:
        if (this.#promiseTo(self, bucket)) return Buffer.of(BEING_FINALIZED)
        this.#giveUp(his)
        return reported(this.encode())
      case RELEASE:
        this.#release(bucket, this.#promiseTo(from.name, bucket))
        return Buffer.of(RELEASE)
      case QUESTION:
        return this.#promiseTo(self, bucket) ? Buffer.of(BEING_FINALIZED) : reported(this.encode())
      default:
        throw new MalformedBytes('unknown settings message')
    }
  }

  /** Asks what has become of proposals that nobody came back to. Never rejects. */
  async tick(): Promise<void> {
    const open = [...this.#promises].filter(([bucket]) => !this.#finalizing.has(bucket))
    const asked = open.map(async ([bucket, promise]) => {
      if (await this.#isKnown(bucket, promise)) this.#release(bucket, promise)
    })
    await Promise.all(asked)
  }

  /** He says it; or, where he is gone or has lost his storage, all others, for he may have told one of them. */
  async #isKnown(bucket: string, promise: OpenFor): Promise<boolean> {
    const { members, peers, self } = this.#deps
    const { by, storage } = promise
    if (by !== self && members().includes(by) && peers.reachable(by)) {
      const his = await this.#askForStatus(by, QUESTION, bucket, promise)
      if (his === null || his === storage) return his !== null
    }
    this.#giveUp(promise)
    const witnesses = this.#others().filter((member) => member !== by)
    const answers = await Promise.all(
      witnesses.map((member) => this.#askForStatus(member, STATUS_QUERY, bucket, promise)),
    )
    return !answers.includes(null)
  }

  /** The storage of who told his table; null: he does not, now. */
  async #askForStatus(member: string, type: number, bucket: string, attempt: Attempt): Promise<string | null> {
    const { peers, budgetMs } = this.#deps
    if (!peers.reachable(member)) return null
    const answer = await this.#answerOf(member, encodeProposal(type, attempt, bucket, NOTHING_PROPOSED), budgetMs)
    if (answer?.settings[0] !== TABLE) return null
    this.merge(answer.settings)
    return answer.storage
  }

  /** Also where his proposal is still on its way. */
  #giveUp({ storage, attempt }: Attempt): void {
    if (storage === '' || this.#isGivenUp({ storage, attempt })) return
    this.#givenUp.set(storage, attempt)
    this.#keepPromises()
  }

  #isGivenUp({ storage, attempt }: Attempt): boolean {
    return attempt <= (this.#givenUp.get(storage) ?? 0)
  }

  /** What a peer answered to `encode()`. */
  merge(bytes: Uint8Array): void {
    if (bytes[0] === TABLE) this.#merge(decodeBucketTable(bytes.subarray(1)))
  }

  /** Where several settle one bucket at once each steps back, and comes again at a moment of its own. */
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
    // Of two changes at once one is in force, as a whole: the other is made again on top of it.
    const isLost = FREE_SETTINGS.some((property) => property in changes && after[property] !== settings[property])
    return isLost ? { type: 'being-finalized', by: others } : { type: 'ok', settings: after }
  }

  /** Null: it stands, whatever becomes of this node. */
  async #finalize(bucket: string, next: ConfiguredBucket, property: string): Promise<Refusal | null> {
    const refusal = await this.#propose(bucket, next, property)
    if (refusal) {
      this.#release(bucket, this.#promiseTo(this.#deps.self, bucket))
      // As far as they can be reached: the others will ask.
      const release = encodeProposal(RELEASE, this.#ownAttempt, bucket, next)
      await Promise.all(this.#others().map((member) => this.#ask(member, release, RELEASE_BUDGET_MS)))
      return refusal
    }
    // Where nobody says that he has it, somebody may have it all the same: that is found out like the word of others who are gone.
    return (await this.#decide(bucket, next)) ? null : { type: 'members-unreachable', members: this.#others() }
  }

  /** Everybody has given his word. True: somebody has it written down, or there is nobody else. */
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
    // Each writes down a promise of its own first: so it grows with every one, also after a restart.
    this.#lastAttempt = Math.max(this.#lastAttempt + 1, this.#deps.storage.lastLsn)
    const attempt = this.#ownAttempt
    // First: where it holds keys nobody needs to be there to say so.
    if (this.#consider({ by: this.#deps.self, ...attempt }, bucket, next) !== GRANTED)
      return { type: 'bucket-fixed', property }
    const away = others.filter((member) => !this.#deps.peers.reachable(member))
    if (away.length > 0) return { type: 'members-unreachable', members: away }
    const proposal = encodeProposal(PROPOSAL, attempt, bucket, next)
    const budgetMs = Math.min(this.#deps.budgetMs, FINALIZING_BUDGET_MS)
    const answers = await Promise.all(others.map((member) => this.#ask(member, proposal, budgetMs)))
    if (answers.some((answer) => answer?.[0] === HOLDS_KEYS)) return { type: 'bucket-fixed', property }
    // Settled otherwise, or about to be: perhaps just so. Next time this node has heard of it.
    const busy = others.filter((_, i) => answers[i] !== null && answers[i]?.[0] !== GRANTED)
    if (busy.length > 0) return { type: 'being-finalized', by: busy }
    const silent = others.filter((_, i) => answers[i] === null)
    return silent.length > 0 ? { type: 'members-unreachable', members: silent } : null
  }

  get #ownAttempt(): Attempt {
    return { storage: '', attempt: this.#lastAttempt }
  }

  #consider(his: Attempt & { readonly by: string }, bucket: string, proposed: ConfiguredBucket): number {
    const { storage } = this.#deps
    const configured = this.#table.get(bucket)
    if (configured && configured.revision >= proposed.revision) return OTHERWISE
    const promise = this.#promises.get(bucket)
    if ((promise && promise.by !== his.by) || this.#isGivenUp(his)) return BEING_FINALIZED
    if (storage.memtable.usageOf(bucket).keys > 0 || storage.hints.holdsBucket(bucket)) return HOLDS_KEYS
    this.#promises.set(bucket, { ...his, isDecided: false })
    this.#keepPromises()
    return GRANTED
  }

  #promiseTo(member: string, bucket: string): OpenFor | undefined {
    const promise = this.#promises.get(bucket)
    return promise?.by === member ? promise : undefined
  }

  /** This very promise: the same member may have asked for another one since. */
  #release(bucket: string, promise: OpenFor | undefined): void {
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
