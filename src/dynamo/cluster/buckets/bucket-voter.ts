// A member's side of the two-phase commit of `bucket-finalizer.ts`: it promises, commits, and finds out the outcome of a
// proposal whose decision does not arrive.
//
// It learns the outcome from the proposer or, if that is gone, from every member that may have received the decision.
// A member that is asked rejects the attempt from then on. A cover would not do, because one member's commit decides.

import { MalformedBytes } from '../../../core/bytes.ts'
import { type BucketEntry, encodeEntry } from '../../../core/membership/bucket-entries.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import {
  type Asker,
  BEING_FINALIZED,
  type BucketAttempt,
  CONFLICT,
  DECISION,
  decodeProposal,
  encodeProposal,
  encodeTableMessage,
  GRANTED,
  GRANTED_WHILE_REBUILDING,
  HOLDS_KEYS,
  NOTHING_PROPOSED,
  type OpenPromise,
  pausesBucket,
  PROPOSAL,
  QUESTION,
  RELEASE,
  type Rollover,
  SETTLED_TABLE_QUERY,
  STATUS_QUERY,
  TABLE,
} from './bucket-messages.ts'
import type { BucketPeers } from './bucket-peers.ts'
import type { BucketPromises } from './bucket-promises.ts'
import type { Placements } from '../placements.ts'
import type { UnknownModes } from './unknown-modes.ts'

export interface BucketVoterDeps {
  readonly catalog: BucketCatalog
  readonly peers: BucketPeers
  readonly promises: BucketPromises
  readonly unknownModes: UnknownModes
  readonly placements: Pick<Placements, 'whenReady'>
  readonly self: string
  /** This node's storage identity. */
  readonly identity: string
  readonly isRebuilding: () => boolean
}

export class BucketVoter {
  readonly #deps: BucketVoterDeps

  constructor(deps: BucketVoterDeps) {
    this.#deps = deps
  }

  /** Handles a peer's protocol message and returns the reply. Throws `MalformedBytes`. */
  async answer(from: { readonly name: string } & Asker, bytes: Uint8Array): Promise<Buffer> {
    const { catalog, peers, promises, placements, self } = this.#deps
    // The peer acts on the reply, so the state behind it must be durable first.
    const onceDurable = async (answer: Buffer): Promise<Buffer> => {
      await catalog.synced()
      return answer
    }
    const { attempt, bucket, entry, rollover } = decodeProposal(bytes.subarray(1))
    const proposer = { storage: attempt.storage || from.storage, attempt: attempt.attempt }
    const promise = promises.to(from.name, bucket)
    switch (bytes[0]) {
      case PROPOSAL: {
        const asked = { by: from.name, ...proposer, isDecided: false, rollover }
        const vote = await placements.whenReady([entry.settings.n], from.name, () =>
          this.consider(bucket, entry, asked),
        )
        return onceDurable(Buffer.of(vote))
      }
      case DECISION:
        if (promises.isGivenUp(proposer) || promise?.attempt !== proposer.attempt) return Buffer.of(CONFLICT)
        if (promise.rollover) {
          if (promise.rollover.membersDigest !== peers.membersDigest) return Buffer.of(CONFLICT)
          promises.record(bucket, { ...promise, isDecided: true })
          await this.#commitIfDecided(bucket)
        }
        catalog.mergeEntry(bucket, entry)
        promises.release(bucket, promise)
        return onceDurable(encodeTableMessage(new Map([[bucket, entry]])))
      case STATUS_QUERY:
        promises.giveUp(proposer)
        await this.#commitIfDecided(bucket)
        return onceDurable(catalog.message)
      case RELEASE:
        if (promise && isReleasedBy(proposer, promise)) promises.release(bucket, promise)
        return Buffer.of(RELEASE)
      case QUESTION:
        return promises.to(self, bucket) ? Buffer.of(BEING_FINALIZED) : onceDurable(catalog.message)
      case SETTLED_TABLE_QUERY:
        return promises.hasOpenRollover ? Buffer.of(BEING_FINALIZED) : onceDurable(catalog.message)
      default:
        throw new MalformedBytes('unknown settings message')
    }
  }

  /**
   * Commits another member's rollover whose decision this member has accepted. The table is gossiped before it is
   * durable, so the decision must be durable first. Otherwise this member could tell an absent one of the new
   * generation, and deny it after a power cut.
   */
  async #commitIfDecided(bucket: string): Promise<void> {
    const { catalog, promises, self } = this.#deps
    const promise = promises.open.get(bucket)
    if (!promise?.rollover || !promise.isDecided || promise.by === self) return
    await catalog.synced()
    catalog.mergeEntry(bucket, promise.rollover.next)
  }

  /** Makes the promise if it can, and returns the reply to the proposal. */
  consider(bucket: string, proposed: BucketEntry, promise: OpenPromise): number {
    const { catalog, promises, unknownModes, isRebuilding } = this.#deps
    const { rollover } = promise
    const isApplicable = rollover ? this.#sharesBase(bucket, rollover) : this.#isUnconfigured(bucket, proposed)
    if (!isApplicable) return CONFLICT
    const open = promises.open.get(bucket)
    const isPromisedToRival = open !== undefined && !supersedes(promise, open)
    if (isPromisedToRival || promises.isGivenUp(promise)) return BEING_FINALIZED
    const suppliesMode = unknownModes.has(bucket) && proposed.revision > 0 && !rollover
    if (pausesBucket(promise) && catalog.holdsKeys(bucket) && !suppliesMode) return HOLDS_KEYS
    promises.record(bucket, promise)
    return rollover && isRebuilding() ? GRANTED_WHILE_REBUILDING : GRANTED
  }

  #sharesBase(bucket: string, { base, membersDigest, voters }: Rollover): boolean {
    const { catalog, peers, identity } = this.#deps
    if (membersDigest !== peers.membersDigest || !voters.includes(identity)) return false
    return encodeEntry(base).equals(encodeEntry(catalog.entryOf(bucket)))
  }

  #isUnconfigured(bucket: string, proposed: BucketEntry): boolean {
    const { catalog } = this.#deps
    // The proposal may arrive before the deletion that preceded it. Apply that now, or it would release the promise.
    if (proposed.generation > catalog.generationOf(bucket))
      catalog.mergeEntry(bucket, catalog.unconfigured(proposed.generation))
    const { generation, revision, reservation = 0 } = catalog.entryOf(bucket)
    return generation === proposed.generation && revision === 0 && reservation < (proposed.reservation ?? Infinity)
  }

  /** Asks for the outcome of an open promise, and releases the promise once that is known. */
  async recover(bucket: string, promise: OpenPromise): Promise<void> {
    if (promise.isDecided && promise.by !== this.#deps.self) await this.#commitIfDecided(bucket)
    else if (await this.#learnOutcome(bucket, promise)) this.#deps.promises.release(bucket, promise)
  }

  /** Merges the tables of the members that may know the outcome. Resolves with whether the outcome is now known. */
  async #learnOutcome(bucket: string, promise: OpenPromise): Promise<boolean> {
    const { peers, promises, identity } = this.#deps
    const { by, storage, rollover } = promise
    const isOtherMember = peers.others.includes(by)
    const isProposerAway = isOtherMember && !peers.reachable(by)
    if (isOtherMember && !isProposerAway) {
      const answeringStorage = await this.#askForStatus(by, QUESTION, bucket, promise)
      if (answeringStorage === null) return false
      if (answeringStorage === storage) return true
      // The proposer has a new storage, which does not know the outcome.
    }
    promises.giveUp(promise)
    const witnesses = peers.others.filter((member) => member !== by)
    const answers = await Promise.all(
      witnesses.map((member) => this.#askForStatus(member, STATUS_QUERY, bucket, promise)),
    )
    // Only voters get the decision. But one that has lost its storage or was removed may have told any member,
    // the proposer included.
    const heard = [...answers, identity, storage]
    if (rollover?.voters.every((voter) => heard.includes(voter)) === true) return true
    if (rollover && isProposerAway) return false
    return !answers.includes(null)
  }

  /** Merges the member's table and returns its storage identity; null if it did not reply with a table. */
  async #askForStatus(member: string, type: number, bucket: string, attempt: BucketAttempt): Promise<string | null> {
    const { peers } = this.#deps
    if (!peers.reachable(member)) return null
    const answer = await peers.ask(member, encodeProposal(type, attempt, bucket, NOTHING_PROPOSED))
    if (answer?.settings[0] !== TABLE) return null
    await peers.mergeFrom(member, answer.settings)
    return answer.storage
  }
}

/**
 * Whether a `RELEASE` applies to the promise. The release of a later attempt counts too. For a rollover the
 * attempt must match, because a later attempt may also follow a rollover that was committed.
 */
function isReleasedBy(released: BucketAttempt, promise: OpenPromise): boolean {
  if (!supersedes(released, promise)) return false
  return !promise.rollover || promise.attempt === released.attempt
}

/**
 * Whether `later` replaces `earlier`. A proposer begins an attempt only when it knows the outcome of its earlier ones
 * on that bucket.
 */
function supersedes(later: BucketAttempt, earlier: BucketAttempt): boolean {
  return later.storage === earlier.storage && later.attempt >= earlier.attempt
}
