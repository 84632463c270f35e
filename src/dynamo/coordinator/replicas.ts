// Sends a read or write to one replica: the local one through `ReplicaService`, a remote one over its link. After a
// refusal for a stale member table or bucket settings, it synchronizes them and retries. A reply from a storage that
// has since been replaced counts as a failure. Most requests travel in batches (`replica-batches.ts`).
//
// Answers are delivered by callback, because a promise per replica costs more than the request itself. Every outcome,
// including an error, is delivered as an answer.

import { encodeDotSet } from '../../core/causality/dot-set-bytes.ts'
import type { HybridTime } from '../../core/causality/hybrid-clock.ts'
import { splitKeyState } from '../../core/causality/key-state.ts'
import { LEVEL_OF } from '../../core/feature-levels.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import type { Peers, RequestOptions } from '../link/peers.ts'
import type { AtomicReply, AtomicRequest } from '../../support/protocol/batch-messages.ts'
import type { ReadRequest, WriteRequest } from '../../support/protocol/key-messages.ts'
import type { RefusalReason, ReplyOf, Request } from '../../support/protocol/messages.ts'
import type { ConfigVersion, Reader, ReaderOptions, ReplicaService } from '../replica/replica-service.ts'
import type { Refused } from '../replica/replica.ts'
import { readBatchOf, roughBytesOf, tracesOf, writeBatchOf } from './batch-requests.ts'
import { FullReplicas } from './full-replicas.ts'
import {
  batchedReadAnswer,
  batchedWriteAnswer,
  expectedDigest,
  FAILED,
  failWith,
  isStale,
  localReadAnswer,
  type Loss,
  lossOf,
  orLoss,
  type OutgoingWrite,
  type ReadAnswer,
  type ReplicaRead,
  remoteReadAnswer,
  type WriteAnswer,
  remoteWriteAnswer,
} from './replica-answers.ts'
import { type Batching, type BatchKind, type Queued, ReplicaBatches } from './replica-batches.ts'

/** Synchronizes the member table or bucket settings with a peer. Implemented in `cluster`. */
export interface TableSync {
  sync(member: string, what: 'members' | 'settings', correction: Uint8Array | null, budgetMs: number): Promise<void>
}

export interface ReplicasDeps extends Batching {
  readonly clusterView: () => ClusterView
  readonly peers: Peers
  readonly service: ReplicaService
  readonly corrections: TableSync
  readonly hybridNow: () => HybridTime
}

export interface AtomicQuestion {
  readonly request: AtomicRequest
  readonly trace: string | null
}

// One retry is normally enough after a sync. The others cover several changes that race.
const ATTEMPTS_MAX = 4

const NOT_SENT: Loss = { type: 'unreachable' }
const NOT_FINAL: Loss = { type: 'refused', reason: 'stale-settings' }

export class Replicas {
  readonly full: FullReplicas = new FullReplicas(
    () => this.#deps.clusterView().self,
    () => this.#deps.service.isFull,
  )
  /** Whether this turn's reads ask all primaries; see `read-targets.ts`. */
  readsAskAll = false
  readonly #deps: ReplicasDeps
  readonly #reads: ReplicaBatches<ReplicaRead, ReadAnswer>
  readonly #votes: ReplicaBatches<ReplicaRead, ReadAnswer>
  readonly #writes: ReplicaBatches<OutgoingWrite, WriteAnswer>
  readonly #atomic: ReplicaBatches<AtomicQuestion, AtomicReply>
  #lastConfigVersion: ConfigVersion | null = null
  #lastWrite: {
    readonly write: OutgoingWrite
    readonly configVersion: ConfigVersion
    readonly request: WriteRequest
  } | null = null

  constructor(deps: ReplicasDeps) {
    this.#deps = deps
    this.#reads = new ReplicaBatches<ReplicaRead, ReadAnswer>(deps, {
      level: LEVEL_OF.batches,
      sendAlone: (member, read) =>
        this.#readAlone(member, read.question, read.deadlineAt, (answer) => read.done(answer, member)),
      sendAll: (member, reads, budgetMs, done) => this.#readAll(member, reads, false, budgetMs, done),
    })
    this.#votes = new ReplicaBatches<ReplicaRead, ReadAnswer>(deps, {
      level: LEVEL_OF.batchExtension,
      keysMin: 1,
      sendAlone: (member, read) => read.done(NOT_SENT, member),
      sendAll: (member, reads, budgetMs, done) => this.#readAll(member, reads, true, budgetMs, done),
    })
    this.#writes = new ReplicaBatches<OutgoingWrite, WriteAnswer>(deps, {
      level: LEVEL_OF.batches,
      sendAlone: (member, write) =>
        this.#writeAlone(member, write.question, null, write.deadlineAt, (answer) => write.done(answer, member)),
      sendAll: this.#writeAll,
    })
    this.#atomic = new ReplicaBatches(deps, {
      level: LEVEL_OF.batchExtension,
      sendAlone: (member, queued) => {
        const { request, trace } = queued.question
        const budgetMs = queued.deadlineAt - this.#deps.monotonic()
        if (budgetMs > 0) this.call(member, request, { budgetMs, trace }, (answer) => queued.done(answer, member))
        else queued.done(NOT_SENT, member)
      },
      sendAll: (member, questions, budgetMs, done) => {
        const requests = questions.map(({ request }) => request)
        const batch = { type: 'atomic-batch', requests, extension: { traces: tracesOf(questions) } } as const
        this.call(member, batch, { budgetMs }, (reply) => {
          if (reply.type !== 'atomic-batch') return done(reply)
          done(reply.results.map((one, at) => (one === null || one.type === requests[at]?.type ? one : FAILED)))
        })
      },
    })
  }

  /** The peer that this turn's first read asks. Later ones prefer it, so that they make one batch. */
  get preferredReader(): string | undefined {
    return this.#reads.firstMember ?? this.#votes.firstMember
  }

  reachable(member: string): boolean {
    return member === this.#deps.clusterView().self || this.#deps.peers.reachable(member)
  }

  /** See `Peers.slow`. */
  get slow(): ReadonlySet<string> {
    return this.#deps.peers.slow
  }

  /** See `Peers.declaredSlow`. */
  get declaredSlow(): ReadonlySet<string> {
    return this.#deps.peers.declaredSlow
  }

  onChange(listener: () => void): () => void {
    return this.#deps.peers.onChange(listener)
  }

  /**
   * Merges the key state at `member`, or stores it there as a hint for `hintFor`. `done` runs once, possibly
   * synchronously.
   */
  write(
    member: string,
    write: OutgoingWrite,
    hintFor: string | null,
    deadlineAt: number,
    done: (answer: WriteAnswer) => void,
  ): void {
    if (hintFor !== null || write.intent !== 'client' || write.mergedAway || write.relaxesLimits)
      this.#writeAlone(member, write, hintFor, deadlineAt, done)
    else this.#writes.add(member, write.name.bucket, roughBytesOf(write), { question: write, deadlineAt, done })
  }

  /** Sends a client's write to primaries, batched with the other writes of this event loop turn. */
  queueWrite(members: readonly string[], write: Queued<OutgoingWrite, WriteAnswer>): void {
    const bytes = roughBytesOf(write.question)
    for (const member of members) this.#writes.add(member, write.question.name.bucket, bytes, write)
  }

  #writeAlone(
    member: string,
    write: OutgoingWrite,
    hintFor: string | null,
    deadlineAt: number,
    done: (answer: WriteAnswer) => void,
  ): void {
    this.#attempt(write.name.bucket, deadlineAt, done, (configVersion, budgetMs, take) =>
      member === this.#deps.clusterView().self
        ? this.#writeLocal(write, hintFor, configVersion, budgetMs, take)
        : this.#writeRemote(member, write, hintFor, configVersion, budgetMs, take),
    )
  }

  readonly #writeAll: BatchKind<OutgoingWrite, WriteAnswer>['sendAll'] = (member, writes, budgetMs, done) => {
    const configVersion = this.#configVersionOf(writes[0]?.name.bucket ?? '')
    if (configVersion === null) return done(NOT_FINAL)
    if (member === this.#deps.clusterView().self) {
      const durable = writes.some((write) => write.durable)
      const written = orLoss(() => this.#deps.service.writeAll(member, writes, configVersion, { durable }))
      return written instanceof Promise ? void written.then(done, failWith(done)) : done(written)
    }
    const request = writeBatchOf(writes, configVersion, this.#deps.levelOf(member) >= LEVEL_OF.batchExtension)
    this.call(member, request, { budgetMs }, (reply) => {
      if (reply.type !== 'write-batch') return done(reply)
      if (reply.results.length !== writes.length) return done(FAILED)
      done(reply.results.map((one, at) => (one === null ? null : batchedWriteAnswer(writes[at] as OutgoingWrite, one))))
    })
  }

  #writeLocal(
    write: OutgoingWrite,
    hintFor: string | null,
    configVersion: ConfigVersion,
    leftMs: number,
    take: (answer: WriteAnswer) => void,
  ): void {
    const { name, keyState, intent, durable, mergedAway, relaxesLimits } = write
    // A client's write waits for the local fsync without a limit, because a node keeps no hints for itself.
    const budgetMs = intent === 'client' ? Infinity : leftMs
    if (hintFor !== null) {
      void this.#deps.service
        .hint(name, keyState, configVersion, hintFor, { intent, durable, budgetMs, relaxesLimits })
        .then(take, failWith(take))
      return
    }
    const { self } = this.#deps.clusterView()
    const result = orLoss(() =>
      this.#deps.service.write(self, name, keyState, configVersion, {
        intent,
        durable,
        budgetMs,
        mergedAway,
        relaxesLimits,
      }),
    )
    if (result instanceof Promise) void result.then(take, failWith(take))
    else take(result)
  }

  #writeRemote(
    member: string,
    write: OutgoingWrite,
    hintFor: string | null,
    configVersion: ConfigVersion,
    budgetMs: number,
    take: (answer: WriteAnswer) => void,
  ): void {
    const request = this.#writeRequest(write, hintFor, configVersion)
    this.call(
      member,
      write.relaxesLimits && this.#deps.levelOf(member) >= LEVEL_OF.relaxedLimits
        ? { ...request, relaxesLimits: true }
        : request,
      { budgetMs, trace: write.trace ?? null },
      (reply) => take(reply.type === 'write' ? orLoss(() => remoteWriteAnswer(write, reply)) : reply),
    )
  }

  /** Reuses the request object when the same write goes to several members, so that the links encode it only once. */
  #writeRequest(write: OutgoingWrite, hintFor: string | null, configVersion: ConfigVersion): WriteRequest {
    const last = this.#lastWrite
    if (last?.write === write && last.configVersion === configVersion && last.request.hintFor === hintFor)
      return last.request
    const { name, keyState, intent, durable, mergedAway } = write
    const { partition, bucket, key } = name
    const { membersDigest, settingsVersion } = configVersion
    const plain: WriteRequest = {
      type: 'write',
      bucket,
      key,
      partition,
      intent,
      keyState: splitKeyState(keyState),
      hintFor,
      durable,
      membersDigest,
      settingsVersion,
    }
    const request = mergedAway?.isEmpty === false ? { ...plain, mergedAway: encodeDotSet(mergedAway) } : plain
    this.#lastWrite = { write, configVersion, request }
    return request
  }

  /** Reads the key state from `member`. `done` runs once, possibly synchronously. */
  read(member: string, question: ReplicaRead, deadlineAt: number, done: (answer: ReadAnswer) => void): void {
    if (member === this.#deps.clusterView().self) {
      const budgetMs = deadlineAt - this.#deps.monotonic()
      const configVersion = this.#configVersionOf(question.name.bucket)
      if (budgetMs <= 0 || configVersion === null) done(budgetMs <= 0 ? NOT_SENT : NOT_FINAL)
      else this.#readLocal(question, configVersion, budgetMs, done)
    } else if (question.fallback || question.mustInclude) this.#readAlone(member, question, deadlineAt, done)
    else this.#reads.add(member, question.name.bucket, question.name.key.length, { question, deadlineAt, done })
  }

  /** Sends a plain read to a peer, batched with this turn's other reads. Returns false if the peer cannot be asked. */
  queueRead(member: string, read: Queued<ReplicaRead, ReadAnswer>, ofVotes: boolean): boolean {
    if (!this.#deps.peers.reachable(member) || (ofVotes && this.#deps.levelOf(member) < LEVEL_OF.batchExtension))
      return false
    const { bucket, key } = read.question.name
    ;(ofVotes ? this.#votes : this.#reads).add(member, bucket, key.length, read)
    return true
  }

  /** See `ReplicaService.reader`. */
  localReader(bucket: string, options: ReaderOptions): Reader | null {
    const configVersion = this.#configVersionOf(bucket)
    return configVersion && this.#deps.service.reader(bucket, configVersion, options)
  }

  #readAll(
    member: string,
    reads: readonly ReplicaRead[],
    ofVotes: boolean,
    budgetMs: number,
    done: (answers: readonly (ReadAnswer | null)[] | Loss) => void,
  ): void {
    const configVersion = this.#configVersionOf(reads[0]?.name.bucket ?? '')
    if (configVersion === null) return done(NOT_FINAL)
    const request = readBatchOf(reads, configVersion, this.#deps.levelOf(member) >= LEVEL_OF.batchExtension, ofVotes)
    this.call(member, request, { budgetMs }, (reply, time = 0) => {
      if (reply.type !== 'read-batch') return done(reply)
      done(reply.results.map((one, at) => one && batchedReadAnswer(reads[at]?.expect ?? null, one, time)))
    })
  }

  #readAlone(member: string, question: ReplicaRead, deadlineAt: number, done: (answer: ReadAnswer) => void): void {
    this.#attempt(question.name.bucket, deadlineAt, done, (configVersion, budgetMs, take) =>
      this.#readRemote(member, question, configVersion, budgetMs, take),
    )
  }

  #readLocal(
    question: ReplicaRead,
    configVersion: ConfigVersion,
    budgetMs: number,
    take: (answer: ReadAnswer) => void,
  ): void {
    const { name, fallback, mustInclude = null } = question
    const time = this.#deps.hybridNow()
    const localRead = fallback
      ? this.#deps.service.readHints(name, configVersion, mustInclude, budgetMs)
      : this.#deps.service.localRead(name, configVersion, mustInclude, budgetMs)
    if (localRead instanceof Promise) void localRead.then((late) => take(localReadAnswer(late, time)), failWith(take))
    else take(localReadAnswer(localRead, time))
  }

  #readRemote(
    member: string,
    question: ReplicaRead,
    configVersion: ConfigVersion,
    budgetMs: number,
    take: (answer: ReadAnswer) => void,
  ): void {
    const { name, fallback = false, expect, mustInclude = null, trace = null } = question
    const request: ReadRequest = {
      type: 'read',
      bucket: name.bucket,
      key: name.key,
      partition: name.partition,
      expectDigest: expect && expectedDigest(expect),
      mustInclude: mustInclude && encodeDotSet(mustInclude),
      fallback,
      membersDigest: configVersion.membersDigest,
      settingsVersion: configVersion.settingsVersion,
      ...(question.ownCopyOnly && { ownCopyOnly: true }),
    }
    this.call(member, request, { budgetMs, trace, time: this.#deps.hybridNow() }, (reply, time = 0) =>
      take(reply.type === 'read' ? orLoss(() => remoteReadAnswer(expect, reply, time)) : reply),
    )
  }

  /**
   * Sends a request of an atomic bucket, without a retry. It shares a frame with those of the same `group`, and the
   * reply waits for all of them. With a `group` of null it travels alone.
   */
  queueAtomic<R extends AtomicRequest>(
    member: string,
    group: string | null,
    bytes: number,
    queued: Queued<AtomicQuestion & { readonly request: R }, ReplyOf[R['type']]>,
  ): void {
    if (queued.question.request.settingsVersion === NOT_FINALIZED) queued.done(NOT_FINAL, member)
    else this.#atomic.add(member, group ?? '', group === null ? Infinity : bytes, queued)
  }

  /** Sends one request to another member, without a retry. `done` runs once, possibly synchronously. */
  call<R extends Request>(
    member: string,
    request: R,
    options: RequestOptions,
    done: (answer: ReplyOf[R['type']] | Loss, time?: HybridTime) => void,
  ): void {
    this.#deps.peers.ask(member, request, options, (answer) => {
      if (answer instanceof Error) return done(lossOf(answer))
      const { reply, storage, time } = answer
      // Handle refusals before the storage check: a member with a new storage announces it in its refusal.
      if (reply.type === 'refused') return this.#correct(member, reply, options.budgetMs, done)
      if (storage !== this.#deps.clusterView().storageOf(member)) return done({ type: 'failed' })
      done(reply, time)
    })
  }

  /** `call`, with a promise for the answer. */
  request<R extends Request>(member: string, request: R, options: RequestOptions): Promise<ReplyOf[R['type']] | Loss> {
    return new Promise((resolve) => this.call(member, request, options, resolve))
  }

  /** Reports a refusal, after synchronizing the member table or bucket settings if a mismatch caused it. */
  #correct(
    member: string,
    { reason, correction }: { readonly reason: RefusalReason; readonly correction: Uint8Array | null },
    budgetMs: number,
    take: (answer: Loss) => void,
  ): void {
    const what = reason === 'stale-members' ? 'members' : reason === 'stale-settings' ? 'settings' : null
    const refused: Refused = { type: 'refused', reason }
    if (what === null) return take(refused)
    const corrected = this.#deps.corrections.sync(member, what, correction, budgetMs)
    void corrected.then(() => take(refused), failWith(take))
  }

  /** Calls `ask`, and retries while the peer refuses because of a stale member table or bucket settings. */
  #attempt<A extends WriteAnswer | ReadAnswer>(
    bucket: string,
    deadlineAt: number,
    done: (answer: A | Loss) => void,
    ask: (configVersion: ConfigVersion, budgetMs: number, take: (answer: A | Loss) => void) => void,
    attempt: number = 1,
  ): void {
    const budgetMs = deadlineAt - this.#deps.monotonic()
    if (budgetMs <= 0) return done(attempt === 1 ? NOT_SENT : { type: 'refused', reason: 'stale-members' })
    const configVersion = this.#configVersionOf(bucket)
    if (configVersion === null) return done(NOT_FINAL)
    ask(configVersion, budgetMs, (answer) => {
      if (attempt < ATTEMPTS_MAX && isStale(answer)) this.#attempt(bucket, deadlineAt, done, ask, attempt + 1)
      else done(answer)
    })
  }

  /**
   * Returns the same object while the members and settings are unchanged, or null while the bucket is being finalized.
   */
  #configVersionOf(bucket: string): ConfigVersion | null {
    const { membersDigest, settingsOf } = this.#deps.clusterView()
    const settingsVersion = settingsOf(bucket).version
    if (settingsVersion === NOT_FINALIZED) return null
    const last = this.#lastConfigVersion
    if (last?.membersDigest === membersDigest && last.settingsVersion === settingsVersion) return last
    return (this.#lastConfigVersion = { membersDigest, settingsVersion })
  }
}
