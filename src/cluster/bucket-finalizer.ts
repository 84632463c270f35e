// Finalizes the settings that cannot change again (`FIXED_SETTINGS`) by a two-phase commit among all members. First
// every member promises that it holds no keys of the bucket and has accepted no competing proposal. Then the members
// commit the settings, the proposer last. A reservation (`bucket-reservation.ts`) is committed in the same way.
//
// Invariants:
// - A member that has promised does not serve the bucket until it knows the outcome. It learns that from the proposer
//   or, if the proposer is gone, from all other members, which from then on reject that attempt.
// - A promise is for the bucket's current generation, and a deletion ends it.

import { MalformedBytes } from '../core/bytes.ts'
import type { BucketEntry } from '../core/membership/bucket-entries.ts'
import type { Storage } from '../storage/storage.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import {
  type Asker,
  type BucketAttempt,
  BEING_FINALIZED,
  CONFLICT,
  DECISION,
  decodePromises,
  decodeProposal,
  encodePromises,
  encodeProposal,
  GRANTED,
  HOLDS_KEYS,
  NOTHING_PROPOSED,
  type OpenPromise,
  PROPOSAL,
  QUESTION,
  RELEASE,
  STATUS_QUERY,
  TABLE,
} from './bucket-messages.ts'
import type { BucketPeers } from './bucket-peers.ts'

export type FinalizationRefusal =
  | { readonly type: 'holds-keys' }
  | { readonly type: 'members-unreachable'; readonly members: readonly string[] }
  /** A concurrent change won, so the caller should retry against the new settings. */
  | { readonly type: 'contended'; readonly members: readonly string[] }

export interface BucketFinalizerDeps {
  readonly storage: Storage
  readonly catalog: BucketCatalog
  readonly peers: BucketPeers
  readonly self: string
  readonly budgetMs: number
}

const PROMISES = 'bucket-promises'

const FINALIZING_BUDGET_MS = 5000
const RELEASE_BUDGET_MS = 500

export class BucketFinalizer {
  readonly #deps: BucketFinalizerDeps
  readonly #promises: Map<string, OpenPromise>
  /**
   * The last abandoned attempt of each proposer's storage. Messages of that attempt and of earlier ones are rejected.
   */
  readonly #givenUp: Map<string, number>
  /** The buckets that this node is finalizing now. */
  readonly #finalizing = new Set<string>()
  #lastAttempt = 0

  constructor(deps: BucketFinalizerDeps) {
    this.#deps = deps
    const promises = deps.storage.catalog(PROMISES)
    const kept = promises ? decodePromises(promises) : null
    this.#promises = kept?.open ?? new Map<string, OpenPromise>()
    this.#givenUp = kept?.givenUp ?? new Map<string, number>()
    // This node's own proposals that were still undecided when it stopped cannot have been committed anywhere.
    for (const [bucket, { by, isDecided }] of this.#promises)
      if (by === deps.self && !isDecided) this.#promises.delete(bucket)
    // Corruption may have destroyed the release of a promise but not the committed settings.
    for (const bucket of deps.catalog.configured.keys()) this.#promises.delete(bucket)
    deps.catalog.onChange((bucket, before, after) => {
      // Learning of a reservation does not release a promise, which may be for a later proposal.
      if (after.revision > 0 || after.generation !== (before?.generation ?? 0))
        this.#release(bucket, this.#promises.get(bucket))
    })
  }

  /** False while this node has an open promise for the bucket. */
  isFinalized(bucket: string): boolean {
    return !this.#promises.has(bucket)
  }

  /** The member that is finalizing the bucket, as far as this node knows. */
  proposerOf(bucket: string): string | undefined {
    return this.#finalizing.has(bucket) ? this.#deps.self : this.#promises.get(bucket)?.by
  }

  /** Handles a peer's protocol message and returns the reply. Throws `MalformedBytes`. */
  async answer(from: { readonly name: string } & Asker, bytes: Uint8Array): Promise<Buffer> {
    const { catalog, self } = this.#deps
    // The peer acts on the reply, so the state behind it must be durable first.
    const onceDurable = async (answer: Buffer): Promise<Buffer> => {
      await catalog.synced()
      return answer
    }
    const { attempt, bucket, entry } = decodeProposal(bytes.subarray(1))
    const proposer = { storage: attempt.storage || from.storage, attempt: attempt.attempt }
    switch (bytes[0]) {
      case PROPOSAL:
        return onceDurable(Buffer.of(this.#consider({ by: from.name, ...proposer }, bucket, entry)))
      case DECISION:
        if (this.#isGivenUp(proposer) || this.#promiseTo(from.name, bucket)?.attempt !== proposer.attempt)
          return Buffer.of(CONFLICT)
        catalog.mergeEntry(bucket, entry)
        this.#release(bucket, this.#promiseTo(from.name, bucket))
        return onceDurable(catalog.message)
      case STATUS_QUERY:
        if (this.#promiseTo(self, bucket)) return Buffer.of(BEING_FINALIZED)
        this.#giveUp(proposer)
        return onceDurable(catalog.message)
      case RELEASE:
        this.#release(bucket, this.#promiseTo(from.name, bucket))
        return Buffer.of(RELEASE)
      case QUESTION:
        return this.#promiseTo(self, bucket) ? Buffer.of(BEING_FINALIZED) : onceDurable(catalog.message)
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
  async #isKnown(bucket: string, promise: OpenPromise): Promise<boolean> {
    const { peers } = this.#deps
    const { by, storage } = promise
    if (peers.others.includes(by) && peers.reachable(by)) {
      const answeringStorage = await this.#askForStatus(by, QUESTION, bucket, promise)
      if (answeringStorage === null || answeringStorage === storage) return answeringStorage !== null
    }
    this.#giveUp(promise)
    const witnesses = peers.others.filter((member) => member !== by)
    const answers = await Promise.all(
      witnesses.map((member) => this.#askForStatus(member, STATUS_QUERY, bucket, promise)),
    )
    return !answers.includes(null)
  }

  /** Merges the member's table and returns its storage identity; null if it did not reply with a table. */
  async #askForStatus(member: string, type: number, bucket: string, attempt: BucketAttempt): Promise<string | null> {
    const { peers, catalog } = this.#deps
    if (!peers.reachable(member)) return null
    const answer = await peers.ask(member, encodeProposal(type, attempt, bucket, NOTHING_PROPOSED))
    if (answer?.settings[0] !== TABLE) return null
    catalog.mergeMessage(answer.settings)
    return answer.storage
  }

  /** Rejects the attempt from now on, even if its proposal has not arrived yet. */
  #giveUp({ storage, attempt }: BucketAttempt): void {
    if (storage === '' || this.#isGivenUp({ storage, attempt })) return
    this.#givenUp.set(storage, attempt)
    this.#keepPromises()
  }

  #isGivenUp({ storage, attempt }: BucketAttempt): boolean {
    return attempt <= (this.#givenUp.get(storage) ?? 0)
  }

  /** Runs both phases. Returns null once the entry is committed, which then holds even if this node fails. */
  async finalize(bucket: string, next: BucketEntry): Promise<FinalizationRefusal | null> {
    const { catalog, peers, self } = this.#deps
    this.#finalizing.add(bucket)
    try {
      const refusal = await this.#propose(bucket, next)
      if (refusal) {
        this.#release(bucket, this.#promiseTo(self, bucket))
        // Best effort: members that miss the release ask for the outcome themselves.
        const release = encodeProposal(RELEASE, this.#ownAttempt, bucket, next)
        await Promise.all(peers.others.map((member) => peers.ask(member, release, RELEASE_BUDGET_MS)))
        return refusal
      }
      // A member may have committed although none acknowledged it. The promise stays open, and `tick` resolves it as if
      // the proposer were gone.
      if (!(await this.#decide(bucket, next))) return { type: 'members-unreachable', members: peers.others }
      catalog.mergeEntry(bucket, next)
      this.#release(bucket, this.#promiseTo(self, bucket))
      return null
    } finally {
      this.#finalizing.delete(bucket)
    }
  }

  /**
   * The second phase, after every member has promised. True if at least one other member has committed, or there is
   * none.
   */
  async #decide(bucket: string, next: BucketEntry): Promise<boolean> {
    const { catalog, peers, self } = this.#deps
    const { others } = peers
    const promise = this.#promiseTo(self, bucket)
    if (others.length === 0 || promise === undefined) return true
    promise.isDecided = true
    this.#keepPromises()
    await catalog.synced()
    const decision = encodeProposal(DECISION, promise, bucket, next)
    const { promise: isTaken, resolve } = Promise.withResolvers<boolean>()
    const answers = others.map(async (member) => {
      if ((await peers.ask(member, decision))?.settings[0] === TABLE) resolve(true)
    })
    void Promise.all(answers).then(() => resolve(false))
    return isTaken
  }

  async #propose(bucket: string, next: BucketEntry): Promise<FinalizationRefusal | null> {
    const { peers, storage, self } = this.#deps
    const { others, unreachable } = peers
    // Every attempt writes a promise to the WAL, so the LSN keeps attempt numbers increasing across restarts.
    this.#lastAttempt = Math.max(this.#lastAttempt + 1, storage.lastLsn)
    const attempt = this.#ownAttempt
    // Check locally first: if this node holds keys, the change can be refused even while other members are unreachable.
    if (this.#consider({ by: self, ...attempt }, bucket, next) !== GRANTED) return { type: 'holds-keys' }
    if (unreachable.length > 0) return { type: 'members-unreachable', members: unreachable }
    const proposal = encodeProposal(PROPOSAL, attempt, bucket, next)
    const budgetMs = Math.min(this.#deps.budgetMs, FINALIZING_BUDGET_MS)
    const answers = await Promise.all(others.map((member) => peers.ask(member, proposal, budgetMs)))
    if (answers.some((answer) => answer?.settings[0] === HOLDS_KEYS)) return { type: 'holds-keys' }
    // These members have committed or promised a competing proposal, perhaps an identical one. The retry will see it.
    const busy = others.filter((_, i) => answers[i] !== null && answers[i]?.settings[0] !== GRANTED)
    if (busy.length > 0) return { type: 'contended', members: busy }
    const silent = others.filter((_, i) => answers[i] === null)
    return silent.length > 0 ? { type: 'members-unreachable', members: silent } : null
  }

  get #ownAttempt(): BucketAttempt {
    return { storage: '', attempt: this.#lastAttempt }
  }

  #consider(proposer: BucketAttempt & { readonly by: string }, bucket: string, proposed: BucketEntry): number {
    const { catalog } = this.#deps
    // The proposal may arrive before the deletion that preceded it. Apply that now, or it would release the promise.
    if (proposed.generation > catalog.generationOf(bucket))
      catalog.mergeEntry(bucket, catalog.unconfigured(proposed.generation))
    const { generation, revision, reservation = 0 } = catalog.entryOf(bucket)
    if (generation > proposed.generation || revision > 0 || reservation >= (proposed.reservation ?? Infinity))
      return CONFLICT
    const promise = this.#promises.get(bucket)
    if ((promise && promise.by !== proposer.by) || this.#isGivenUp(proposer)) return BEING_FINALIZED
    if (catalog.holdsKeys(bucket)) return HOLDS_KEYS
    this.#promises.set(bucket, { ...proposer, isDecided: false })
    this.#keepPromises()
    return GRANTED
  }

  #promiseTo(member: string, bucket: string): OpenPromise | undefined {
    const promise = this.#promises.get(bucket)
    return promise?.by === member ? promise : undefined
  }

  /** Compares by identity, because the same member may have obtained a newer promise in the meantime. */
  #release(bucket: string, promise: OpenPromise | undefined): void {
    if (promise === undefined || this.#promises.get(bucket) !== promise) return
    this.#promises.delete(bucket)
    this.#keepPromises()
  }

  #keepPromises(): void {
    this.#deps.storage.setCatalog(PROMISES, encodePromises({ open: this.#promises, givenUp: this.#givenUp }))
  }
}
