// Wraps the coordinator and the handler of peer requests in spans. An operation's span is the parent of a span on each
// replica that it asks over a link. Invariant: a span names the bucket, and never a key, value or context.

import type { Coordinator, Receipt } from '../coordinator/operations.ts'
import { QuorateError } from '../errors.ts'
import type { RequestHandler } from '../link/peers.ts'
import type { Reply } from '../protocol/messages.ts'
import type { Span, SpanAttributes, Tracer } from '../telemetry/tracer.ts'

interface Traceable {
  readonly bucket: string
  readonly trace?: string | null
}

interface Outcome {
  readonly type: string
  readonly receipt?: Receipt
}

/** The outcomes that are the cluster's failure and not the caller's. */
const FAILURES: ReadonlySet<string> = new Set([
  'quorum-not-met',
  'context-not-reached',
  'storage-full',
  'clock-ahead',
  'not-serving',
])

export function tracedCoordinator(coordinator: Coordinator, tracer: Tracer, node: string): Coordinator {
  function traced<Options extends Traceable, Result extends Outcome>(
    operation: string,
    run: (options: Options) => Promise<Result>,
  ): (options: Options) => Promise<Result> {
    return async (options) => {
      const span = tracer.start(`quorate.${operation}`, options.trace ?? null, {
        'quorate.node': node,
        'quorate.bucket': options.bucket,
      })
      try {
        const outcome = await run({ ...options, trace: span.trace })
        span.end(attributesOf(outcome), FAILURES.has(outcome.type) ? outcome.type : null)
        return outcome
      } catch (error) {
        throw ended(span, error)
      }
    }
  }
  return {
    get: traced('get', (options) => coordinator.get(options)),
    put: traced('put', (options) => coordinator.put(options)),
    // Every key gets a span of its own when it is sent alone.
    getMany: () => Promise.resolve({ type: 'many', outcomes: [] }),
    putMany: () => Promise.resolve({ type: 'many', outcomes: [] }),
    delete: traced('delete', (options) => coordinator.delete(options)),
    touch: traced('touch', (options) => coordinator.touch(options)),
    increment: traced('increment', (options) => coordinator.increment(options)),
    execute: traced('execute', (options) => coordinator.execute(options)),
    leaseRead: traced('lease_read', (options) => coordinator.leaseRead(options)),
    renewLease: traced('renew_lease', (options) => coordinator.renewLease(options)),
    update: traced('update', (options) => coordinator.update(options)),
    list: traced('list', (options) => coordinator.list(options)),
  }
}

/** Background work, such as gossip and anti-entropy, carries no trace and gets no span. */
export function tracedHandler(handler: RequestHandler, tracer: Tracer, node: string): RequestHandler {
  return (from, request, context) => {
    if (context.trace === null) return handler(from, request, context)
    const span = tracer.start(`quorate.replica.${request.type}`, context.trace, {
      'quorate.node': node,
      'quorate.coordinator': from.name,
    })
    const replied = (reply: Reply): Reply => {
      span.end({}, reply.type === 'refused' ? reply.reason : null)
      return reply
    }
    try {
      const reply = handler(from, request, context)
      if (!(reply instanceof Promise)) return replied(reply)
      return reply.then(replied, (error: unknown) => {
        throw ended(span, error)
      })
    } catch (error) {
      throw ended(span, error)
    }
  }
}

function attributesOf({ type, receipt }: Outcome): SpanAttributes {
  if (receipt === undefined) return { 'quorate.outcome': type }
  return {
    'quorate.outcome': type,
    'quorate.guarantee': receipt.guarantee,
    'quorate.n': receipt.n,
    'quorate.required': receipt.required,
    'quorate.replied': receipt.replied,
    'quorate.hinted': receipt.hinted,
  }
}

/** Ends the span as failed, and returns the error for rethrowing. */
function ended(span: Span, error: unknown): unknown {
  span.end({}, error instanceof QuorateError ? error.code : 'internal')
  return error
}
