// The acceptor of every atomic key for which this node is a primary replica. It applies the rules of
// `atomic/model/paxos.ts` to the stored record and the promises, for local and remote proposers alike.
//
// Invariants: nothing is granted or reported before it is durable, or while a snapshot holds its bucket. A storage that
// has lost its state grants and reports nothing until the partition is rebuilt.

import { locksIn } from './model/lock.ts'
import { type AcceptorState, type Ballot, type Held, mayPromise, mayVote, NO_BALLOT } from './model/paxos.ts'
import { decodeRegister, isCopy, marked, type Register, storedExpiryOf } from './model/register.ts'
import { MalformedBytes } from '../../core/bytes.ts'
import { DotSet } from '../../core/causality/dot-set.ts'
import { holds } from '../../core/causality/key-state.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { greatestTimestamp, NO_META, type Version } from '../../core/causality/version.ts'
import type { Eventually } from '../../core/receiver.ts'
import { idOf, type KeyName, type PartitionId } from '../../core/ring/partition.ts'
import { invariant, QuorateError } from '../../errors.ts'
import {
  type AcceptReply,
  type AcceptRequest,
  type AtomicAddress,
  isReadOnlyPrepare,
  type PrepareReply,
  type PrepareRequest,
} from './model/messages.ts'
import type { RefusalReason } from '../../support/protocol/messages.ts'
import type { BootstrapState } from '../../dynamo/replica/bootstrap-state.ts'
import type { Refused, Replica } from '../../dynamo/replica/replica.ts'
import type { ReplicaService } from '../../dynamo/replica/replica-service.ts'
import type { MemtableEntry } from '../../dynamo/storage/memtable/memtable.ts'
import type { Lsn, Storage } from '../../dynamo/storage/storage.ts'
import type { Ballots } from './ballots.ts'

export interface AcceptorDeps {
  readonly storage: Storage
  readonly replica: Replica
  readonly service: ReplicaService
  readonly bootstrap: BootstrapState
  readonly ballots: Ballots
  /** A random number that identifies this process. */
  readonly run: () => number
}

/**
 * An acceptor's reply, or a promise of it. The promise rejects if the disk fails or is too slow for the request's
 * budget. The request may still have taken effect.
 */
type Answered<Reply> = Reply | Refused | Promise<Reply>

/** What this node holds for a key. */
export interface Stored extends Held {
  /** The stored proposal is durable once this LSN is synced. */
  readonly lsn: Lsn
}

export class Acceptor {
  /** The ids (`idOf`) of the keys for which this node's proposer has commands. */
  readonly proposing: Set<string> = new Set()
  /** Called after a vote for another proposer's unlocked register, if this node has commands for the key. */
  onUnlockedElsewhere: (id: string) => void = () => {}
  readonly #deps: AcceptorDeps
  /** How many promises this process has given to a sweeper, by partition. */
  readonly #sweeps = new Map<PartitionId, number>()

  constructor(deps: AcceptorDeps) {
    this.#deps = deps
  }

  /** Why this node cannot act as an acceptor for the request, or run its command in a cache; null if it can. */
  whyNot(address: AtomicAddress, isAtomic: boolean = true): RefusalReason | null {
    return this.#deps.storage.writeObstacle ? 'not-serving' : this.#whyNotRead(address, isAtomic)
  }

  #whyNotRead(address: AtomicAddress, isAtomic: boolean): RefusalReason | null {
    const { service, bootstrap } = this.#deps
    return (
      service.admitAtomic(address, address, isAtomic) ??
      (bootstrap.hasLostState(address.partition) ? 'not-serving' : null)
    )
  }

  /** The stored proposal, which may not be durable yet. Its bytes stay valid after later writes. */
  held({ partition, bucket, key }: KeyName): Stored {
    return heldIn(this.#deps.storage.memtable.get(partition, bucket, key))
  }

  /** The size of the stored record, which is a little larger than its register, and needs neither a copy nor decoding. */
  recordBytesOf({ partition, bucket, key }: KeyName): number {
    return this.#deps.storage.memtable.peek(partition, bucket, key)?.bytes.length ?? 0
  }

  /** See `BootstrapState.predatesMove`. False if the members have changed since the address was made. */
  predatesMove(address: AtomicAddress, { lsn }: Stored): boolean {
    return this.whyNot(address) === null && this.#deps.bootstrap.predatesMove(lsn)
  }

  /** A number that changes whenever this node may have let a key of the partition be swept. */
  sweepStampOf(partition: PartitionId): number {
    return this.#deps.run() + (this.#sweeps.get(partition) ?? 0)
  }

  prepare(request: PrepareRequest, budgetMs: number): Answered<PrepareReply> {
    const reason = isReadOnlyPrepare(request) ? this.#whyNotRead(request, true) : this.whyNot(request)
    if (reason !== null) return { type: 'refused', reason }
    const { storage, ballots, replica } = this.#deps
    const { partition, bucket, key, purpose, ballot, known } = request
    // The sweeper slows down under client load, so its own requests must not count as such load.
    if (purpose !== 'sweep') replica.noteServed()
    const held = heldIn(storage.memtable.peek(partition, bucket, key))
    let { lsn } = held
    let isGranted = true
    if (!isReadOnlyPrepare(request)) {
      const id = idOf(request)
      isGranted = mayPromise(this.#stateOf(id, held), ballot) && !(purpose === 'sweep' && this.proposing.has(id))
      if (isGranted) lsn = Math.max(lsn, this.#promise(id, ballot))
      if (isGranted && purpose === 'sweep') this.#sweeps.set(partition, (this.#sweeps.get(partition) ?? 0) + 1)
    }
    const register = isGranted && held.register && held.ballot !== known ? this.held(request).register : null
    const { highest } = ballots.promises
    const reply: PrepareReply = {
      type: 'prepare',
      isGranted,
      highest: Math.max(highest, held.ballot),
      ballot: held.ballot,
      isVote: held.isVote,
      register,
      sweepStamp: purpose === 'stamped-read' ? this.sweepStampOf(partition) : undefined,
    }
    // A register that cannot become durable does not count as a vote, so only a salvage read uses it.
    if (storage.writeObstacle && held.register && !storage.isSynced(lsn)) return { ...reply, isVote: false }
    return replica.holds.whenReleased(bucket, this.#onceSynced(lsn, reply, budgetMs))
  }

  /**
   * Promises this node's proposer a ballot from `Ballots.next`. The caller must have checked `whyNot`, and read `own`
   * and the ballot, without awaiting anything since.
   */
  promiseToSelf(bucket: string, id: string, own: Stored, ballot: Ballot, budgetMs: number): Eventually<true> {
    invariant(mayPromise(this.#stateOf(id, own), ballot), 'a new ballot is above every promise')
    const promised = this.#onceSynced<true>(Math.max(own.lsn, this.#promise(id, ballot)), true, budgetMs)
    return this.#deps.replica.holds.whenReleased(bucket, promised)
  }

  /** Votes on a proposal, and replies once the vote is durable. Throws `MalformedBytes` for an invalid proposal. */
  accept(request: AcceptRequest, budgetMs: number): Answered<AcceptReply> {
    const reply = this.#vote(request, request.addsData && this.#deps.storage.space.isFull)
    if (reply.type !== 'accept' || !reply.isGranted) return reply
    return this.#deps.replica.holds.whenReleased(request.bucket, this.#onceWritten(request.bucket, reply, budgetMs))
  }

  /** Like `accept`, with one wait for the disk. A reply is null where the request was refused. */
  acceptAll(requests: readonly AcceptRequest[], budgetMs: number): Eventually<(AcceptReply | null)[]> {
    const { isFull } = this.#deps.storage.space
    let voted: AcceptRequest | undefined
    const replies = requests.map((request) => {
      try {
        const reply = this.#vote(request, request.addsData && isFull)
        if (reply.type === 'refused') return null
        if (reply.isGranted) voted = request
        return reply
      } catch (error) {
        // Nothing changed for this key. Throwing would refuse the whole batch, including the votes already stored.
        if (error instanceof QuorateError) return null
        throw error
      }
    })
    if (voted === undefined) return replies
    const { holds } = this.#deps.replica
    let answer = this.#onceWritten(voted.bucket, replies, budgetMs)
    if (holds.isEmpty) return answer
    // The requests may be for different buckets.
    for (const bucket of new Set(requests.map((request) => request.bucket))) answer = holds.whenReleased(bucket, answer)
    return answer
  }

  /**
   * Stores the proposal if Paxos allows the vote. A reply that grants the request may be sent only once the WAL is
   * synced.
   */
  #vote(request: AcceptRequest, lacksSpace: boolean): AcceptReply | Refused {
    const { storage, ballots, service, replica } = this.#deps
    const { partition, bucket, key, ballot, after, register } = request
    const decoded = register && decodeRegister(register)
    const version = versionOf(request, decoded)
    const seen = DotSet.of(version.dot)
    const keyState = { versions: [version], seen, tokenTombstones: NO_TOKENS }
    const reason = this.whyNot(request) ?? (service.isTooLate(request, keyState) ? 'too-late' : null)
    if (reason !== null) return { type: 'refused', reason }
    if (lacksSpace) return { type: 'refused', reason: 'storage-full' }
    if (request.register !== null) replica.noteServed()
    // Eviction moves records, so it comes before the lookup.
    replica.evictor.makeRoom(undefined, key, keyState)
    const id = idOf(request)
    const entry = storage.memtable.peek(partition, bucket, key)
    const before = entry && decodeRecord(entry.bytes)
    const state = { promised: ballots.promises.of(id), held: greatestTimestamp(before?.versions ?? NO_VERSIONS) }
    if (!mayVote(state, ballot, after)) return this.#acceptReply(false, state)
    // A stored register also acts as a promise of its ballot. A tombstone is purged later, so it needs a separate promise
    // that keeps older proposals out.
    if (register === null) this.#promise(id, ballot)
    else ballots.keepAbove(ballot)
    // The revision can outgrow the ballot. Later ballots must exceed it, because a key in a new generation of the bucket
    // starts its revisions at its ballot.
    if (decoded !== null && decoded.revision > ballot) ballots.keepAbove(decoded.revision)
    if (decoded !== null)
      for (const { writes } of locksIn(decoded)) for (const { revision } of writes.values()) ballots.keepAbove(revision)
    const merged = replica.storeVote({ partition, bucket, key }, entry, before, keyState, !request.addsData)
    if (merged === null) return { type: 'refused', reason: 'storage-full' }
    const { record } = merged
    if (record === null || !holds(record.versions, version.dot)) return this.#acceptReply(false, state)
    // The promise for a tombstone may have raised the floor above this ballot, which binds only later votes.
    invariant(ballot >= state.promised && ballot > state.held, 'a vote breaks no promise')
    if (register !== null) ballots.promises.drop(id)
    const isUnlockedByOther = decoded?.lock === null && decoded.writers.at(-1)?.run !== this.#deps.run()
    if (isUnlockedByOther && this.proposing.has(id)) this.onUnlockedElsewhere(id)
    return this.#acceptReply(true, state)
  }

  #acceptReply(isGranted: boolean, { held }: AcceptorState): AcceptReply {
    const { ballots, storage } = this.#deps
    const highest = Math.max(ballots.promises.highest, held)
    return { type: 'accept', isGranted, highest, durable: isGranted && storage.durable }
  }

  #onceWritten<Reply>(bucket: string, reply: Reply, budgetMs: number): Eventually<Reply> {
    const { storage, replica } = this.#deps
    if (storage.space.checkpointLag)
      return replica.whenWritten(bucket, storage.lastLsn, reply, { durable: true, budgetMs })
    return this.#onceSynced(storage.lastLsn, reply, budgetMs)
  }

  #stateOf(id: string, held: Held): AcceptorState {
    return { promised: this.#deps.ballots.promises.of(id), held: held.ballot }
  }

  #promise(id: string, ballot: Ballot): Lsn {
    const { ballots } = this.#deps
    const lsn = ballots.cover(ballot)
    ballots.promises.promise(id, ballot)
    return lsn
  }

  #onceSynced<Reply>(lsn: Lsn, reply: Reply, budgetMs: number): Eventually<Reply> {
    const { storage, replica } = this.#deps
    return storage.isSynced(lsn) ? reply : replica.waits.synced(lsn, reply, budgetMs)
  }
}

const NO_TOKENS = [] as const
const NO_VERSIONS: readonly Version[] = []

/** Decodes the proposal in a memtable entry. The register is a view on the entry's bytes. */
export function heldIn(entry: MemtableEntry | undefined): Stored {
  let ballot = NO_BALLOT
  let register: Uint8Array | null = null
  // A record has several versions only if it was merged before this node knew the bucket's settings.
  for (const { timestamp, content } of entry ? decodeRecord(entry.bytes).versions : NO_VERSIONS) {
    if (timestamp <= ballot) continue
    ballot = timestamp
    register = content?.bytes ?? null
  }
  return { ballot, isVote: register === null || !isCopy(register), register, lsn: entry?.lsn ?? 0 }
}

function versionOf({ ballot, actor, counter, register }: AcceptRequest, decoded: Register | null): Version {
  if (ballot === NO_BALLOT || counter === 0) throw new MalformedBytes('a proposal without a ballot or a dot')
  return {
    dot: { actor, counter },
    timestamp: ballot,
    expiresAtMs: decoded && storedExpiryOf(decoded),
    token: null,
    content: register && { contentType: 'application/octet-stream', meta: NO_META, bytes: marked(register, 'vote') },
  }
}
