// A gateway that may miss a node's answer to a write, send the request again, and pass on only the second answer.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { unpack } from 'msgpackr'
import { onTestFinished } from 'vitest'

interface Answer {
  readonly status: number
  readonly headers: OutgoingHttpHeaders
  readonly body: Buffer | string
}

export interface SentOperation {
  readonly op: string
  readonly key: string
  readonly combines?: number
}

/** Decides the answer to one request. Each call of `forward` sends it to the node. */
export type Delivery = (forward: () => Promise<Answer>, ops: readonly SentOperation[]) => Promise<Answer>

/** The answer of a node that has not looked up the idempotency key. */
export function refusal(status: number, code: string, detail: string = code): Answer {
  const body = JSON.stringify({ type: `urn:quorate:error:${code}`, status, code, detail, outcome: 'not-applied' })
  return { status, headers: { 'content-type': 'application/problem+json' }, body }
}

/** `deliver` gets the requests that write keys. If it rejects, the answer is lost. Returns the proxy's address. */
export async function repeatingProxy(port: number, deliver: Delivery): Promise<string> {
  async function answerTo(incoming: IncomingMessage): Promise<Answer> {
    const { method, url: path = '', headers } = incoming
    const body = await buffer(incoming)
    const forward = async (): Promise<Answer> => {
      const sent = request({ host: '127.0.0.1', port, method, path, headers }).end(body)
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      return { status: response.statusCode!, headers: response.headers, body: await buffer(response) }
    }
    const ops = /^\/v1\/(?:transactions|batch)/.test(path) ? (unpack(body) as { ops: SentOperation[] }).ops : []
    if (path.startsWith('/v1/kv/') && method !== 'GET') ops.push({ op: 'single', key: path.split('/')[4]! })
    return ops.every(({ op }) => op === 'get') ? forward() : deliver(forward, ops)
  }
  const server = createServer({ keepAliveTimeout: 0 }, (incoming, response) => {
    answerTo(incoming).then(
      ({ status, headers, body }) => response.writeHead(status, headers).end(body),
      () => response.destroy(),
    )
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}
