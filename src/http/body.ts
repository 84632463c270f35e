// Reads a request body into one buffer. Fastify's own reader keeps every chunk until the end, so a body sent one byte
// at a time would take a hundred times its size, and it cannot stop when the body budget runs out.

import type { IncomingMessage } from 'node:http'
import { bodyTooLarge, bodyBudgetExhausted } from './failures.ts'
import { Refusal } from './problems.ts'

/** The buffer is at most this many times what has arrived, so announcing a length allocates nothing. */
const GROWTH_FACTOR = 4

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
  let buffer = EMPTY_BODY
  let length = 0
  const refuse = (refusal: Refusal): void => {
    request.off('data', onData).off('end', onEnd)
    done(refusal)
  }
  const onData = (chunk: Buffer): void => {
    const needed = length + chunk.length
    if (needed > capacity) return refuse(isChunked ? bodyTooLarge(bytesMax) : wrongLength())
    if (isChunked && reserve?.(chunk.length) === false) return refuse(bodyBudgetExhausted())
    if (needed > buffer.length) {
      const larger = Buffer.allocUnsafe(Math.min(capacity, GROWTH_FACTOR * needed))
      if (length > 0) buffer.copy(larger, 0, 0, length)
      buffer = larger
    }
    buffer.set(chunk, length)
    length = needed
  }
  const onEnd = (): void => {
    if (!isChunked && length < capacity) return done(wrongLength())
    // The copy keeps a stored value from holding on to spare capacity.
    done(null, length === buffer.length ? buffer : Buffer.from(buffer.subarray(0, length)))
  }
  request.on('data', onData).on('end', onEnd)
}

function wrongLength(): Refusal {
  return new Refusal('bad-body', 'the body is not as long as Content-Length says')
}
