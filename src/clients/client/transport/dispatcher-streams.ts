// Keeps an HTTP/2 connection of a dispatcher usable when a request ends before its body is sent. Two things go wrong
// otherwise:
//
// - undici 8 before 8.14 aborts a request by closing its stream without an error code, and then destroying it. Node delays such
//   a reset until the body is sent, so it never sends it. Its session then produces frames for the destroyed stream in a loop
//   that never yields, until memory runs out. So the client resets the stream first, with CANCEL, which Node sends at once.
// - Node keeps counting the unsent bytes against the session's `maxSessionMemory`. At that limit it refuses every response with
//   ENHANCE_YOUR_CALM, for as long as the session lives. So the client then ends the session, and the dispatcher connects again.
//
// A dispatcher does not expose its streams. But Node announces each one on a diagnostics channel, and undici opens it right
// after it has reported the request's start, in the same tick.

import { subscribe } from 'node:diagnostics_channel'
import type { ClientHttp2Stream, Http2Session, OutgoingHttpHeaders } from 'node:http2'
import { errorOf } from './transport.ts'

/** Error codes of RFC 9113, section 7. */
const CANCEL = 0x8
const ENHANCE_YOUR_CALM = 0xb

interface Created {
  readonly stream: ClientHttp2Stream
  readonly headers: OutgoingHttpHeaders
}

interface Starting {
  readonly path: string
  stream: ClientHttp2Stream | null
}

/** The request that has started last in this tick, until its stream is found. */
let starting: Starting | null = null
let isSubscribed = false
const sessionsWithUnsentBytes = new WeakSet<Http2Session>()

/** Tracks the HTTP/2 stream, if any, of a request that is starting. Returns a function that cancels its unsent body. */
export function expectStream(path: string): () => void {
  if (!isSubscribed) subscribe('http2.client.stream.created', (created) => onCreated(created as Created))
  isSubscribed = true
  if (starting === null) queueMicrotask(() => (starting = null))
  const request: Starting = { path, stream: null }
  starting = request
  return () => {
    const { stream } = request
    if (stream !== null && !stream.writableFinished && !stream.destroyed) stream.close(CANCEL)
  }
}

function onCreated({ stream, headers }: Created): void {
  // After a request over HTTP/1.1, the next stream is the application's own. An interceptor may have added to the path.
  if (starting === null || !String(headers[':path']).includes(starting.path)) return
  starting.stream = stream
  starting = null
  const { session } = stream
  if (session !== undefined) stream.once('close', () => onClosed(stream, session))
}

function onClosed(stream: ClientHttp2Stream, session: Http2Session): void {
  if (stream.rstCode === ENHANCE_YOUR_CALM && sessionsWithUnsentBytes.has(session))
    session.destroy(errorOf('ECONNRESET', 'the HTTP/2 connection was ended because it refused all responses'))
  else if (!stream.writableFinished) sessionsWithUnsentBytes.add(session)
}
