// The class of the requests that Node's parser creates. It carries what the listening server knew when the request
// arrived, and it keeps a body of tiny chunks from monopolizing the event loop.

import { IncomingMessage, type ServerResponse } from 'node:http'
import { ownedText } from '../../../owned.ts'
import type { Caller } from '../../service/requests.ts'
import { addressOfHop } from './forwarded-for.ts'
import { stopReading } from './node-internals.ts'
import type { Refusal } from '../errors/problems.ts'

/**
 * The chunks of a body that are parsed before other work may run. A chunk costs microseconds even if it has one byte,
 * and early releases of Node 26, which do not join small chunks, would deliver 300,000 in one event loop iteration.
 */
const CHUNKS_PER_ITERATION = 1024

export class IncomingRequest extends IncomingMessage implements Caller {
  /** Whether its headers arrived after the server began to drain. */
  isLate = false
  /** Set if the listening server has refused the request. The `onRequest` hook sends the response. */
  refusal: Refusal | null = null
  /** Whether the client waits for `100 Continue`. The `onRequest` hook sends it once the request is authorized. */
  awaitsContinue = false
  /** Whether it is subject to admission control. The `onRequest` hook sets it. */
  isForService = false
  /** Whether its connection waited too long to be read. */
  isOverdue = false
  /** How long its connection had been paused when it was read. A retry has aged by that much. */
  pausedMs = 0
  arrivedAt: number = performance.now()
  /** Kept, because a closed socket no longer knows it. Behind a trusted proxy, it becomes that of the client. */
  address: string | undefined = this.socket.remoteAddress
  /** The bytes of the body that have arrived. */
  bodyBytes = 0
  operations = 0
  #chunks = 0
  #isYielding = false

  get presence(): Caller['presence'] {
    const { socket } = this
    return socket.destroyed ? 'gone' : socket.readableEnded ? 'half-closed' : 'connected'
  }

  /** Whether it has the lowest urgency of RFC 9218. */
  get hasLowPriority(): boolean {
    const { priority } = this.headers
    return typeof priority === 'string' && priority.split(',').some((member) => member.trim() === 'u=7')
  }

  /**
   * `hops` has the socket's address, and then X-Forwarded-For backwards up to the first entry that is not trusted. If
   * that entry is no address, the last proxy stands for the client.
   */
  nameClient(hops: readonly string[]): void {
    const address = hops.map(addressOfHop).findLast((hop) => hop !== null)
    if (address !== undefined) this.address = ownedText(address)
  }

  /** Node's parser calls this with each chunk of the body, and with null at the end. */
  override push(chunk: Buffer | null, encoding?: BufferEncoding): boolean {
    this.bodyBytes += chunk?.length ?? 0
    if (++this.#chunks % CHUNKS_PER_ITERATION === 0) this.#yieldToEventLoop()
    return super.push(chunk, encoding)
  }

  #yieldToEventLoop(): void {
    if (this.#isYielding || this.complete) return
    const { socket } = this
    this.#isYielding = true
    const release = stopReading(socket)
    setImmediate(() => {
      this.#isYielding = false
      release()
      if (this.complete || this.readableLength < this.readableHighWaterMark) socket.resume()
    })
  }
}

/** Whether the request arrived before the server began to drain. That is always true of one from fastify's `inject`. */
export function arrivedBeforeDrain(request: IncomingMessage): boolean {
  return !(request instanceof IncomingRequest && request.isLate)
}

/**
 * Calls `listener` once, when the client has gone or the response has ended. A client that has only closed its sending
 * side looks gone, so a response should still be sent.
 */
export function whenGone({ socket }: IncomingMessage, response: ServerResponse, listener: () => void): void {
  if (socket.destroyed || socket.readableEnded) return listener()
  const onGone = (): void => {
    socket.off('end', onGone)
    response.off('close', onGone)
    listener()
  }
  socket.on('end', onGone)
  response.on('close', onGone)
}

/** Returns a signal that aborts when `whenGone` would call its listener. */
export function whileConnected(request: IncomingMessage, response: ServerResponse): AbortSignal {
  const controller = new AbortController()
  whenGone(request, response, () => controller.abort())
  return controller.signal
}

/**
 * Keeps admission control from pausing the connection after this request. One write may answer thousands of long polls
 * at once, and that must not be treated as overload.
 */
export function exemptFromPacing(request: IncomingMessage): void {
  if (request instanceof IncomingRequest) request.isForService = false
}

export function callerOf(request: IncomingMessage): IncomingRequest | undefined {
  return request instanceof IncomingRequest ? request : undefined
}

export function refusalOnArrival(request: IncomingMessage): Refusal | null {
  return request instanceof IncomingRequest ? request.refusal : null
}
