// *Finalizes* a change of a bucket's entry: makes the members agree on it before it takes effect.
//
// Most changes of an entry simply spread, and concurrent ones are merged. That would be wrong for a change that decides
// how keys are stored or which keys exist, because members would accept writes under an entry that then loses the merge.
// Such a change takes a two-phase commit. First the members promise to accept no competing proposal (`bucket-voter.ts`).
// Then they commit the entry, the proposer last.
//
// There are two kinds of proposal:
// - One sets the fixed settings (`FIXED_SETTINGS`) or a reservation within the current generation. It needs every
//   member's promise that it holds no keys of the bucket.
// - A *rollover* ends the generation and begins the next. Whatever absent members hold stays in the old generation, so
//   it needs the promises of only a cover (core/quorum/cover.ts). It clears or deletes a bucket, or creates one.
//
// A creation that keeps the fixed settings also keeps the keys, and so the generation. It runs as a rollover all the
// same, because it must exclude every other creation.
//
// Invariants:
// - A member that has promised that it holds no keys does not serve the bucket until it knows the outcome.
// - At most one rollover follows an entry, because two covers intersect and any refusal aborts.

import type { BucketEntry } from '../../../core/membership/bucket-entries.ts'
import type { Storage } from '../../storage/storage.ts'
import {
  CONFLICT,
  DECISION,
  encodeProposal,
  GRANTED,
  GRANTED_WHILE_REBUILDING,
  HOLDS_KEYS,
  type OpenPromise,
  PROPOSAL,
  RELEASE,
  TABLE,
} from './bucket-messages.ts'
import type { BucketVoter, BucketVoterDeps } from './bucket-voter.ts'
import type { RaisedQuorums } from './raised-quorums.ts'

export type FinalizationRefusal =
  | { readonly type: 'holds-keys' }
  | {
      readonly type: 'members-unreachable'
      readonly members: readonly string[]
      readonly rebuilding?: readonly string[]
    }
  /** Some key has no quorum without these members, which did not answer or are `rebuilding`. */
  | { readonly type: 'no-cover'; readonly members: readonly string[]; readonly rebuilding?: readonly string[] }
  /** These members did not answer the decision, so the entry may be committed. */
  | { readonly type: 'unconfirmed'; readonly members: readonly string[] }
  /** A concurrent change won, so the caller should retry against the new settings. */
  | { readonly type: 'contended'; readonly members: readonly string[] }

export interface RolloverPlan {
  /** Whether the rollover gives the bucket other fixed settings, so that the members must hold no keys. */
  readonly isCreation: boolean
  /** The members that are not asked. Null if every member must promise. */
  readonly absent: readonly string[] | null
}

export interface BucketFinalizerDeps extends BucketVoterDeps {
  readonly storage: Storage
  readonly voter: BucketVoter
  readonly raisedQuorums: RaisedQuorums
  readonly budgetMs: number
}

interface Proposal {
  readonly bucket: string
  /** The entry that the bucket is to get. */
  readonly next: BucketEntry
  /** This node's own promise. */
  readonly promise: OpenPromise
  /** The other members whose promises are requested. */
  readonly asked: readonly string[]
  readonly absent: RolloverPlan['absent']
}

/** The type of a member's reply to a proposal (`bucket-messages.ts`). */
type Vote = number | 'silent'

const FINALIZING_BUDGET_MS = 5000
const RELEASE_BUDGET_MS = 500

export class BucketFinalizer {
  readonly #deps: BucketFinalizerDeps
  /** The buckets that this node is finalizing now. */
  readonly #finalizing = new Set<string>()
  #lastAttempt = 0

  constructor(deps: BucketFinalizerDeps) {
    this.#deps = deps
  }

  /** The member that is finalizing the bucket, as far as this node knows. */
  proposerOf(bucket: string): string | undefined {
    const { self, promises } = this.#deps
    return this.#finalizing.has(bucket) ? self : promises.open.get(bucket)?.by
  }

  /** Asks for the outcome of every open promise that this node is not finalizing itself. */
  async tick(): Promise<void> {
    const { promises, voter } = this.#deps
    const open = [...promises.open].filter(([bucket]) => !this.#finalizing.has(bucket))
    await Promise.all(open.map(([bucket, promise]) => voter.recover(bucket, promise)))
  }

  /** Runs both phases. Returns null once the entry is committed, which then holds even if this node fails. */
  async finalize(bucket: string, next: BucketEntry, plan?: RolloverPlan): Promise<FinalizationRefusal | null> {
    const { catalog, peers, promises } = this.#deps
    const proposer = this.proposerOf(bucket)
    if (proposer !== undefined) return { type: 'contended', members: [proposer] }
    const proposal = this.#proposalOf(bucket, next, plan)
    this.#finalizing.add(bucket)
    try {
      const refusal = (await this.#collectPromises(proposal)) ?? (await this.#decide(proposal))
      // The promise stays open, and `tick` resolves it as if the proposer were gone.
      if (refusal?.type === 'unconfirmed') return refusal
      if (refusal === null) {
        catalog.mergeEntry(bucket, next)
        promises.release(bucket, proposal.promise)
        return null
      }
      promises.release(bucket, proposal.promise)
      // Best effort: members that miss the release ask for the outcome themselves.
      const release = encodeProposal(RELEASE, proposal.promise, bucket, next)
      await Promise.all(proposal.asked.map((member) => peers.ask(member, release, RELEASE_BUDGET_MS)))
      return refusal
    } finally {
      this.#finalizing.delete(bucket)
    }
  }

  #proposalOf(bucket: string, next: BucketEntry, plan: RolloverPlan | undefined): Proposal {
    const { catalog, peers, storage, self, identity } = this.#deps
    // Every attempt writes a promise to the WAL, so the LSN keeps attempt numbers increasing across restarts.
    this.#lastAttempt = Math.max(this.#lastAttempt + 1, storage.lastLsn)
    const absent = plan?.absent ?? null
    const asked = peers.others.filter((member) => !absent?.includes(member))
    const rollover = plan && {
      base: catalog.entryOf(bucket),
      next,
      membersDigest: peers.membersDigest,
      isCreation: plan.isCreation,
      voters: [identity, ...asked.map((member) => peers.storageOf(member))],
    }
    const promise = { by: self, storage: '', attempt: this.#lastAttempt, isDecided: false, rollover }
    return { bucket, next, promise, asked, absent }
  }

  /** The first phase. Returns null once enough members have promised. */
  async #collectPromises({ bucket, next, promise, asked, absent }: Proposal): Promise<FinalizationRefusal | null> {
    const { raisedQuorums, peers, voter, self } = this.#deps
    // The refusal, if the proposal cannot do without the promises of these members.
    const refusalWithout = (silent: readonly string[], rebuilding: readonly string[]): FinalizationRefusal | null => {
      if (silent.length === 0) return null
      if (absent === null) return { type: 'members-unreachable', members: silent }
      // A member that is rebuilding may have lost both keys and promises.
      const members = [...silent, ...rebuilding].sort()
      return peers.isCoverWithout(raisedQuorums.countedSettingsOf(bucket), members)
        ? null
        : { type: 'no-cover', members, ...(rebuilding.length > 0 && { rebuilding }) }
    }
    // Check locally first: if this node holds keys, the change can be refused even while other members are unreachable.
    const ownVote = voter.consider(bucket, next, promise)
    if (ownVote === HOLDS_KEYS) return { type: 'holds-keys' }
    const earlyRefusal = refusalWithout(absent ?? peers.unreachable, [])
    if (earlyRefusal) return earlyRefusal
    const message = encodeProposal(PROPOSAL, promise, bucket, next, promise.rollover)
    const budgetMs = Math.min(this.#deps.budgetMs, FINALIZING_BUDGET_MS)
    const votes = new Map<string, Vote>([[self, ownVote]])
    await Promise.all(
      asked.map(async (member) => {
        const answer = await peers.ask(member, message, budgetMs)
        votes.set(member, answer?.settings[0] ?? 'silent')
      }),
    )
    const membersVoting = (...wanted: Vote[]): string[] =>
      [self, ...asked].filter((member) => wanted.includes(votes.get(member) ?? 'silent'))
    if (membersVoting(HOLDS_KEYS).length > 0) return { type: 'holds-keys' }
    const willing = membersVoting(GRANTED, GRANTED_WHILE_REBUILDING, 'silent')
    // The rest have committed or promised a competing proposal, perhaps an identical one. The retry will see it.
    const contending = [...votes.keys()].filter((member) => !willing.includes(member))
    if (contending.length > 0) return { type: 'contended', members: contending }
    return refusalWithout([...(absent ?? []), ...membersVoting('silent')], membersVoting(GRANTED_WHILE_REBUILDING))
  }

  /** The second phase. Returns null once another member has committed, or if no other was asked. */
  async #decide({ bucket, next, promise, asked }: Proposal): Promise<FinalizationRefusal | null> {
    const { catalog, peers, promises } = this.#deps
    const contended = { type: 'contended', members: asked } as const
    if (promises.open.get(bucket) !== promise) return contended
    if (promise.rollover && promise.rollover.membersDigest !== peers.membersDigest) return contended
    if (asked.length === 0) return null
    promise.isDecided = true
    promises.record(bucket, promise)
    await catalog.synced()
    const decision = encodeProposal(DECISION, promise, bucket, next)
    const { promise: outcome, resolve } = Promise.withResolvers<FinalizationRefusal | null>()
    // One commit decides. Without any, the outcome is known only if every member has rejected the decision.
    const mayHaveCommitted = asked.map(async (member) => {
      const reply = (await peers.ask(member, decision))?.settings[0]
      if (reply === TABLE) resolve(null)
      return reply === CONFLICT ? [] : [member]
    })
    void Promise.all(mayHaveCommitted).then((lists) => {
      const members = lists.flat()
      resolve(members.length > 0 ? { type: 'unconfirmed', members } : contended)
    })
    return outcome
  }
}
