// Reads a request body into one buffer. Fastify's own reader keeps every chunk until the end, so a body sent one byte
// at a time would take a hundred times its size, and it cannot stop when the body budget runs out.

import type { IncomingMessage } from 'node:http'
import { ByteCollector } from '../../../core/byte-collector.ts'
import { bodyTooLarge, bodyBudgetExhausted } from '../errors/failures.ts'
import { Refusal } from '../errors/problems.ts'

export const EMPTY_BODY: Buffer = Buffer.alloc(0)

/**
 * Calls `done` at most once, and not at all if the connection fails first. After a refusal the rest of the body is
 * discarded. `reserve` takes bytes from the body budget, and returns false if they are not available.
 */
export function readBody(
  request: IncomingMessage,
  bytesMax: number,
  reserve: ((bytes: number) => boolean) | null,
  done: (refusal: Refusal | null, body?: Buffer) => void,
): void {
  const { headers } = request
  const isChunked = headers['transfer-encoding'] !== undefined
  const capacity = isChunked ? bytesMax : Number(headers['content-length'] ?? 0)
  if (!isChunked) {
    // A request without a body emits no 'end' (see `optimizeEmptyRequests`).
    if (capacity === 0) return done(null, EMPTY_BODY)
    if (capacity > bytesMax) return done(bodyTooLarge(bytesMax))
    if (reserve?.(capacity) === false) return done(bodyBudgetExhausted())
  }
  const body = new ByteCollector()
  const refuse = (refusal: Refusal): void => {
    request.off('data', onData).off('end', onEnd)
    done(refusal)
  }
  const onData = (chunk: Buffer): void => {
    if (body.length + chunk.length > capacity) return refuse(isChunked ? bodyTooLarge(bytesMax) : wrongLength())
    if (isChunked && reserve?.(chunk.length) === false) return refuse(bodyBudgetExhausted())
    body.add(chunk, capacity)
  }
  const onEnd = (): void => {
    if (!isChunked && body.length < capacity) return done(wrongLength())
    done(null, body.take())
  }
  request.on('data', onData).on('end', onEnd)
}

function wrongLength(): Refusal {
  return new Refusal('bad-body', 'the body is not as long as Content-Length says')
}
