// What is answered by hand, on the socket: when Node's parser gives up before there is a whole request (400, 408, 413, 431), and to
// CONNECT, after which Node parses no more. Knows no routes. Invariant: such an answer is never written where it would be read as the answer
// to an earlier request whose body was complete, because that request may have been carried out; and none that is on its way is cut off.

import { IncomingMessage, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { currentOf, endUnread, latestOf } from './connections.ts'
import type { HttpLimits } from './limits.ts'
import { problemBody, PROBLEM_TYPE, PROBLEMS, type Problem } from './problems.ts'

function problemOfParserError(error: Error, limits: HttpLimits): Problem {
  const code: unknown = Reflect.get(error, 'code')
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return {
        code: 'headers-too-large',
        detail: `the request line and headers exceed ${limits.headerBytesMax} bytes together`,
      }
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return {
        code: 'slow-request',
        detail: `the headers must arrive within ${limits.headersTimeoutMs} ms and the whole request within ${limits.requestTimeoutMs} ms; check that Content-Length matches the body`,
      }
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return { code: 'value-too-large', detail: 'the chunk extensions are too long; send the chunks without them' }
    default: {
      const advice =
        code === 'HPE_INVALID_URL' || code === 'HPE_INVALID_CONSTANT'
          ? '; percent-encode spaces and characters outside ASCII in the URL'
          : ''
      return { code: 'bad-request', detail: `the request is not well-formed HTTP/1.1 (${error.message})${advice}` }
    }
  }
}

/** The status that was answered, or null: nothing was, by this. `receiptOf`: what stands for a request that came in part; null: not even its target. */
export function answerParserError(
  error: Error,
  socket: Socket,
  limits: HttpLimits,
  receiptOf: (url: string | null) => string | null,
): number | null {
  const code: unknown = Reflect.get(error, 'code')
  const isOfParser = typeof code === 'string' && code.startsWith('HPE_')
  if (isOfParser && lingering.has(socket)) return null
  if (code === 'ECONNRESET' || code === 'EPIPE' || !socket.writable || socket.destroyed) {
    socket.destroy()
    return null
  }
  if (isOfParser) lingerAtEnd(socket)
  const current = currentOf(socket)
  if (current !== null && (current.headersSent || isComplete(current.req))) {
    endWith(current, socket)
    return null
  }
  if (current === null && isIncomplete(latestOf(socket))) {
    // It was answered before its body had come to its end: a second answer would be taken for that to the next request.
    socket.destroySoon()
    return null
  }
  const problem = problemOfParserError(error, limits)
  const receipt = receiptOf(current?.req.url ?? null)
  socket.end(rawProblem(problem, receipt === null ? [] : [`Quorate-Receipt: ${receipt}`]), () => socket.destroySoon())
  return PROBLEMS[problem.code].status
}

/** Refuses to be a proxy. False: an answer is under way on the connection, and with it that ends. */
export function answerConnect(socket: Socket): boolean {
  // Node has let go of the connection, its errors and its time limit with it.
  socket.on('error', () => {})
  socket.on('timeout', () => endUnread(socket))
  const current = currentOf(socket)
  if (current !== null) {
    endWith(current, socket)
    return false
  }
  const problem = {
    code: 'method-not-allowed',
    detail: 'CONNECT is not allowed: this server is not a proxy',
  } as const
  socket.end(rawProblem(problem, ['Allow: ']), () => socket.destroySoon())
  return true
}

/** Every further piece of what cannot be parsed is told anew. */
const lingering = new WeakSet<Socket>()
const LINGER_MS = 1000

/**
 * To close with bytes unread resets the connection, and takes along what the client has not read yet (RFC 9112, section 9.6). So whoever ends
 * this one, Node too, ends its own side, and what comes is dropped for a moment. Only once the parser has given up: it must find no request.
 */
function lingerAtEnd(socket: Socket): void {
  lingering.add(socket)
  socket.destroySoon = (): void => {
    socket.end(() => setTimeout(() => socket.destroy(), LINGER_MS).unref())
    socket.resume()
  }
}

const last = new WeakSet<ServerResponse>()

function endWith(current: ServerResponse, socket: Socket): void {
  current.shouldKeepAlive = false
  if (current.writableFinished) socket.destroySoon()
  else if (!last.has(current)) current.once('close', () => socket.destroySoon())
  last.add(current)
}

function isComplete(request: unknown): boolean {
  return request instanceof IncomingMessage && request.complete
}

function isIncomplete(request: unknown): boolean {
  return request instanceof IncomingMessage && !request.complete
}

function rawProblem(problem: Problem, more: readonly string[]): Buffer {
  const { status } = PROBLEMS[problem.code]
  const body = problemBody(problem)
  const head = [
    `HTTP/1.1 ${status} ${REASONS.get(status) ?? 'Error'}`,
    'Connection: close',
    'Cache-Control: no-store',
    `Content-Type: ${PROBLEM_TYPE}`,
    `Content-Length: ${body.length}`,
    `Date: ${new Date().toUTCString()}`,
    ...more,
  ]
  return Buffer.concat([Buffer.from(`${head.join('\r\n')}\r\n\r\n`), body])
}

const REASONS: ReadonlyMap<number, string> = new Map([
  [400, 'Bad Request'],
  [405, 'Method Not Allowed'],
  [408, 'Request Timeout'],
  [413, 'Payload Too Large'],
  [431, 'Request Header Fields Too Large'],
])
