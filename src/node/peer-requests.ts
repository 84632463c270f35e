// How a node answers its peers: each request goes to the room that owns it, and what comes from outside is decoded here, where a
// malformed field becomes a refusal to talk, never a crash. Decides nothing else.

import { MalformedBytes } from '../core/bytes.ts'
import { DotSet } from '../core/causality/dot-set.ts'
import { decodeDotSet, encodeDotSet } from '../core/causality/dot-set-bytes.ts'
import { decodeView, splitView, type View } from '../core/causality/view.ts'
import { viewDigest } from '../core/causality/view-digest.ts'
import { QuorateError } from '../errors.ts'
import type { BucketRegistry } from '../cluster/bucket-registry.ts'
import type { Membership } from '../cluster/membership.ts'
import type { Reachability } from '../cluster/reachability.ts'
import { decodeTable } from '../cluster/tables.ts'
import type { RequestHandler } from '../link/peers.ts'
import {
  type ListReply,
  PREDATES_MOVE_SINCE,
  type ReadReply,
  type ReadRequest,
  type Refusal,
  type RefusalReason,
  type Reply,
  type Request,
  type WriteReply,
  type WriteRequest,
} from '../protocol/messages.ts'
import type { ExchangeService } from '../repair/exchange-service.ts'
import type { Filling } from '../replica/filling.ts'
import type { ListQuestion } from '../replica/list.ts'
import type { WriteResult } from '../replica/replica.ts'
import type { Progress } from './api.ts'
import type { LookResult, ReplicaService } from '../replica/replica-service.ts'

export interface PeerRequestParts {
  readonly service: ReplicaService
  readonly exchange: ExchangeService
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly reachability: Reachability
  readonly filling: Filling
  readonly list: (question: ListQuestion) => ListReply
  readonly handoffBytes: (pendingBytes: number) => number
  readonly serving: () => boolean
  readonly progress: () => Progress
}

export class PeerRequests {
  readonly #parts: PeerRequestParts

  constructor(parts: PeerRequestParts) {
    this.#parts = parts
  }

  /** Rejects with `timeout` when the disk takes longer than the budget. */
  readonly handle: RequestHandler = (from, request, { budgetMs }) => {
    // Most answers need no waiting, and then no promise.
    try {
      if (request.type === 'read') return this.#read(from.version, request, budgetMs)
      if (request.type === 'write') return this.#write(from.name, request, budgetMs)
    } catch (error) {
      return refusalFor(error)
    }
    return this.#answer(from, request, budgetMs).catch(refusalFor)
  }

  async #answer(
    from: { readonly name: string; readonly storage: string },
    request: Exclude<Request, ReadRequest | WriteRequest>,
    budgetMs: number,
  ): Promise<Reply> {
    const { service, exchange, membership, buckets, reachability, filling, list, handoffBytes, serving, progress } =
      this.#parts
    switch (request.type) {
      case 'members':
        membership.receive(from.name, decodeTable(request.table))
        return { type: 'members', table: membership.encoded }
      case 'settings':
        return { type: 'settings', settings: await buckets.answer(from, request.settings) }
      case 'placements':
        return {
          type: 'placements',
          placements: buckets.replicationFactors.flatMap((n) => membership.ring?.placement(n) ?? []),
        }
      case 'progress':
        return { type: 'progress', ...progress() }
      case 'probe':
        return {
          type: 'probe',
          storage: await reachability.answer(request.member, budgetMs),
          filling: filling.isOfStorage,
        }
      default:
    }
    if (!serving()) return refusal('not-serving')
    if ('membersDigest' in request && request.membersDigest !== membership.table?.digest)
      return this.#refuse('stale-members')
    if ('exchangeDigest' in request && request.exchangeDigest !== membership.table?.exchangeDigest)
      return this.#refuse('stale-members')
    switch (request.type) {
      case 'list':
        // By other settings its keys lie elsewhere, and here there would truthfully be none.
        if (request.settingsVersion !== buckets.settingsOf(request.bucket).version)
          return this.#refuse('stale-settings')
        return service.synced(list(request), budgetMs)
      case 'compare':
        return exchange.compare(from, request, budgetMs)
      case 'exchange':
        return exchange.exchange(from, request, budgetMs)
      case 'tree':
        return exchange.tree(from, request)
      case 'handoff':
        return { type: 'handoff', bytesGranted: handoffBytes(request.pendingBytes) }
    }
  }

  #write(from: string, request: WriteRequest, budgetMs: number): WriteReply | Refusal | Promise<WriteReply | Refusal> {
    const view = decodeView(request.view)
    const mergedAway = mergedAwayOf(request, view)
    // What fails from here on fails after it was merged: a refusal would say that nothing of it is here. The link then answers nothing.
    if (request.hintFor !== null) return this.#hold(request, view, request.hintFor, budgetMs)
    const { intent, durable } = request
    const options = { intent, durable, budgetMs, mergedAway }
    const result = this.#parts.service.write(from, request, view, request, options)
    return result instanceof Promise ? result.then((done) => this.#written(done)) : this.#written(result)
  }

  async #hold(request: WriteRequest, view: View, target: string, budgetMs: number): Promise<WriteReply | Refusal> {
    const { intent, durable } = request
    const held = await this.#parts.service.hint(request, view, request, target, { intent, durable, budgetMs })
    if (held.type === 'refused') return this.#refuse(held.reason)
    return {
      type: 'write',
      outcome: 'hinted',
      durable: held.durable,
      heldLive: held.heldLive,
      siblings: held.siblings,
      context: null,
      refusedDots: null,
      filling: false,
    }
  }

  #written(result: WriteResult): WriteReply | Refusal {
    if (result.type === 'refused') return this.#refuse(result.reason)
    return {
      type: 'write',
      outcome: result.stored ? 'stored' : 'already',
      durable: result.durable,
      heldLive: result.heldLive,
      siblings: result.siblings,
      context: result.context && encodeDotSet(result.context),
      refusedDots: result.refused.length > 0 ? encodeDotSet(DotSet.of(...result.refused)) : null,
      filling: result.filling,
    }
  }

  #read(version: number, request: ReadRequest, budgetMs: number): ReadReply | Refusal | Promise<ReadReply | Refusal> {
    const { service } = this.#parts
    const mustInclude = request.mustInclude === null ? null : decodeDotSet(request.mustInclude)
    const look = request.fallback
      ? service.lookAtHints(request, request, mustInclude, budgetMs)
      : service.look(request, request, mustInclude, budgetMs)
    if (!(look instanceof Promise)) return this.#tell(version, request, look)
    return look.then((seen) => this.#tell(version, request, seen)).catch(refusalFor)
  }

  /** `version`: of the protocol, at whoever asks. */
  #tell(version: number, request: ReadRequest, look: LookResult): ReadReply | Refusal {
    if (look.type === 'refused') return this.#refuse(look.reason)
    const { view, missing } = look
    const digest = viewDigest(view)
    return {
      type: 'read',
      digest,
      view: view === null || digest === request.expectDigest ? null : splitView(view),
      missing: missing.isEmpty ? null : encodeDotSet(missing),
      filling: look.filling,
      predatesMove: look.predatesMove && version >= PREDATES_MOVE_SINCE,
    }
  }

  #refuse(reason: RefusalReason): Refusal {
    if (reason === 'stale-members') return { type: 'refused', reason, correction: this.#parts.membership.encoded }
    if (reason === 'stale-settings') return { type: 'refused', reason, correction: this.#parts.buckets.encode() }
    return refusal(reason)
  }
}

/** Only a home takes them, and only what the view has seen: a clock must not claim what nothing here has replaced. */
function mergedAwayOf({ mergedAway, hintFor }: WriteRequest, { seen }: View): DotSet | undefined {
  if (mergedAway === undefined) return undefined
  const dots = decodeDotSet(mergedAway)
  if (hintFor !== null || !dots.isSubsetOf(seen)) throw new MalformedBytes('dots that cannot have been merged away')
  return dots
}

/** Throws what is no operating failure, and what is too late to be told; what a peer garbled is its breach of the protocol. */
function refusalFor(error: unknown): Refusal {
  if (error instanceof MalformedBytes) throw new QuorateError('protocol', error.message, { cause: error })
  if (error instanceof QuorateError && error.code !== 'timeout') return refusal('not-serving')
  throw error
}

function refusal(reason: RefusalReason): Refusal {
  return { type: 'refused', reason, correction: null }
}
