// A scripted HTTP server that stands in for a node, for answers that a real one gives only rarely.

import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { onTestFinished } from 'vitest'

export interface Received {
  readonly method: string
  readonly path: string
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  readonly at: number
}

export type Answer =
  | { readonly status: number; readonly headers?: Record<string, string>; readonly body?: unknown }
  | 'hang'
  | 'reset'

export interface StubNode {
  readonly url: string
  /** The requests for keys and batches. */
  readonly received: Received[]
  settings: object
  bucketHeaders?: Record<string, string>
  members: object[]
  preferenceLists?: number[][]
  /** The version of `preferenceLists`. */
  ring?: number
  /** How long every response is held back. */
  delayMs: number
  /** Holds back all responses, until the returned function is called. */
  freeze(): () => void
}

export const RECEIPT = 'n=1, required=1, replied=1, hinted=0, durable=0, guarantee="strict", node="stub", ring=1'

export function success(status: number, context: string, body?: unknown, guarantee = 'strict'): Answer {
  const receipt = RECEIPT.replace('strict', guarantee)
  return { status, headers: { 'quorate-receipt': receipt, 'quorate-context': context, 'quorate-siblings': '1' }, body }
}

export function problem(
  status: number,
  code: string,
  fields: object = {},
  headers: Record<string, string> = {},
): Answer {
  return { status, headers, body: { type: `urn:quorate:error:${code}`, code, detail: `detail of ${code}`, ...fields } }
}

function bodyOf({ body }: { readonly body?: unknown }): Buffer | string {
  return Buffer.isBuffer(body) ? body : JSON.stringify(body)
}

/** The requests for keys get `answers` in order, and the last one from then on. */
export async function stubNode(...answers: readonly (Answer | ((request: Received) => Answer))[]): Promise<StubNode> {
  const received: Received[] = []
  let thawed = Promise.resolve()
  const freeze = (): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    thawed = promise
    return resolve
  }
  const answerTo = (request: Received): Answer => {
    if (request.path.startsWith('/v1/buckets/'))
      return { status: 200, headers: node.bucketHeaders ?? {}, body: node.settings }
    if (!/^\/v1\/(?:kv|batch|changes|transactions)/.test(request.path))
      return {
        status: 200,
        body: { id: 'stub', members: node.members, preferenceLists: node.preferenceLists, ring: node.ring },
      }
    const answer = answers[Math.min(received.push(request), answers.length) - 1]!
    return typeof answer === 'function' ? answer(request) : answer
  }
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const { method = '', url: path = '', headers } = request
    const respond = (body: Buffer): void => {
      const answer = answerTo({ method, path, headers, body, at: performance.now() })
      if (answer === 'reset') request.socket.destroy()
      else if (answer !== 'hang')
        void thawed.then(() => response.writeHead(answer.status, answer.headers).end(bodyOf(answer)))
    }
    buffer(request).then(
      (body) => (node.delayMs > 0 ? setTimeout(respond, node.delayMs, body) : respond(body)),
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const node: StubNode = { url, received, settings: { n: 1, conflict: 'siblings' }, members: [], delayMs: 0, freeze }
  return node
}
