// The class of the responses that Node's server creates. Over TLS it sends a large body in slices
// (`support/sliced-writes.ts`). Like a streamed response, it is then not `writableEnded` until the last slice is written.
//
// Only `end` needs this. Event streams and static files call `write` with small pieces, and wait for `drain`.

import { type IncomingMessage, ServerResponse } from 'node:http'
import { TLSSocket } from 'node:tls'
import { slicedWriter, TLS_SLICE_BYTES } from '../../../support/sliced-writes.ts'

export class SlicedResponse<Request extends IncomingMessage = IncomingMessage> extends ServerResponse<Request> {
  /** Takes every form of `end`: Node sorts out the arguments in both branches. */
  override end(body?: unknown, encoding?: unknown, done?: () => void): this {
    if (!(this.socket instanceof TLSSocket && isLarge(body))) return super.end(body, encoding as BufferEncoding, done)
    slicedWriter(this).end(body, encoding as BufferEncoding, done)
    return this
  }
}

function isLarge(body: unknown): boolean {
  return (typeof body === 'string' || body instanceof Uint8Array) && Buffer.byteLength(body) > TLS_SLICE_BYTES
}
