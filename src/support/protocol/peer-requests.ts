// Routes each peer request to the handler that its module has registered, and turns failures into refusals. Invariant:
// a refusal promises that the request left no trace, so a failure that may follow a change is never turned into one.

import { MalformedBytes } from '../../core/bytes.ts'
import { invariant, QuorateError } from '../../errors.ts'
import type { Refusal, RefusalReason, Reply, ReplyOf, Request, RequestOf } from './messages.ts'

/** The sender of a request, as proven by the handshake. */
export interface Sender {
  readonly name: string
  readonly storage: string
}

/** `sentAt` is the sender's HLC time. */
type Handler<In, Out> = (
  from: Sender,
  request: In,
  budgetMs: number,
  sentAt: number,
) => Out | Refusal | Promise<Out | Refusal>
type HandlerOf<Type extends keyof RequestOf> = Handler<RequestOf[Type], ReplyOf[Type]>

export interface PeerRequestDeps {
  readonly serving: () => boolean
  readonly membership: {
    readonly table: { readonly digest: string; readonly syncDigest: string } | null
    readonly encoded: Uint8Array
  }
  readonly buckets: { readonly message: Uint8Array }
}

export class PeerRequests {
  readonly #deps: PeerRequestDeps
  readonly #handlers = new Map<string, Handler<Request, Reply>>()

  constructor(deps: PeerRequestDeps) {
    this.#deps = deps
  }

  /**
   * For the hot path: the reply needs no promise unless the handler returns one, and the handler deals with its own
   * rejections.
   */
  registerDirect<Type extends keyof RequestOf>(type: Type, handler: HandlerOf<Type>): void {
    invariant(!this.#handlers.has(type), `${type} requests have one handler`)
    this.#handlers.set(type, handler as unknown as Handler<Request, Reply>)
  }

  /** The handler runs in every state of the node, also before it belongs to a cluster. */
  register<Type extends keyof RequestOf>(type: Type, handler: HandlerOf<Type>): void {
    this.registerDirect(type, (...asked) => Promise.try(handler, ...asked).catch(refusalFor))
  }

  /**
   * The handler runs only while the node serves, and only if the digest in the request, if any, matches this node's
   * member table.
   */
  registerGuarded<Type extends keyof RequestOf>(type: Type, handler: HandlerOf<Type>): void {
    this.register(type, async (from, request, ...rest) => this.#guard(request) ?? handler(from, request, ...rest))
  }

  assertComplete(types: readonly string[]): void {
    for (const type of types) invariant(this.#handlers.has(type), `${type} requests have a handler`)
  }

  /** Rejects with `timeout` when the disk takes longer than the budget. */
  readonly handle = (
    from: Sender,
    request: Request,
    context: { readonly budgetMs: number; readonly time: number },
  ): Reply | Promise<Reply> => {
    const handler = this.#handlers.get(request.type)
    invariant(handler !== undefined, 'every request type has a handler')
    try {
      return handler(from, request, context.budgetMs, context.time)
    } catch (error) {
      return refusalFor(error)
    }
  }

  /** A refusal for stale members or settings carries this node's copy, so that the sender can catch up. */
  refuse(reason: RefusalReason): Refusal {
    const { membership, buckets } = this.#deps
    if (reason === 'stale-members') return { type: 'refused', reason, correction: membership.encoded }
    return { type: 'refused', reason, correction: reason === 'stale-settings' ? buckets.message : null }
  }

  #guard(request: Request): Refusal | null {
    const { serving, membership } = this.#deps
    if (!serving()) return this.refuse('not-serving')
    const isStale =
      ('membersDigest' in request && request.membersDigest !== membership.table?.digest) ||
      ('syncDigest' in request && request.syncDigest !== membership.table?.syncDigest)
    return isStale ? this.refuse('stale-members') : null
  }
}

/** Operational failures become a refusal. Malformed bytes become a `protocol` error; timeouts and bugs are rethrown. */
export function refusalFor(error: unknown): Refusal {
  if (error instanceof MalformedBytes) throw new QuorateError('protocol', error.message, { cause: error })
  if (error instanceof QuorateError && error.code !== 'timeout')
    return { type: 'refused', reason: 'not-serving', correction: null }
  throw error
}
