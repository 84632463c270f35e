// An HTTP forward proxy on loopback (RFC 9110, sections 3.7 and 9.3.6). It forwards requests and opens tunnels.

import { createServer, type IncomingHttpHeaders, type IncomingMessage, request, type RequestListener } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import type { KeyPair } from '../../scripts/harness/certificates.ts'
import { listen } from './servers.ts'

export interface ProxyOptions {
  /** `user:password`. Without it, the proxy serves everyone. */
  readonly credentials?: string
  readonly refusesTunnels?: boolean
  /** What it answers if the server fails. squid has 503, and tinyproxy 500. */
  readonly failureStatus?: number
  readonly tls?: KeyPair
  /** The proxy cannot reach the server on this port. */
  readonly unreachablePort?: string
}

export interface ForwardProxy {
  readonly url: string
  /** The method and the target of each request that was let through. */
  readonly seen: string[]
}

const HOP_BY_HOP = new Set(['connection', 'keep-alive', 'proxy-authorization', 'proxy-connection', 'upgrade'])
const maxHeaderSize = 1 << 20

function endToEnd(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !HOP_BY_HOP.has(name)))
}

export async function forwardProxy(options: ProxyOptions = {}): Promise<ForwardProxy> {
  const { credentials, refusesTunnels = false, failureStatus = 503, tls, unreachablePort } = options
  const seen: string[] = []
  const isAllowed = ({ headers }: IncomingMessage): boolean =>
    credentials === undefined || headers['proxy-authorization'] === `Basic ${btoa(credentials)}`

  const forward: RequestListener = (incoming, response) => {
    const [, port, path] = /^http:\/\/(?:127\.0\.0\.1|localhost):(\d+)(\/.*)$/.exec(incoming.url ?? '') ?? []
    if (!isAllowed(incoming)) return void response.writeHead(407, { 'proxy-authenticate': 'Basic' }).end('Who?')
    if (port === undefined) return void response.writeHead(403).end('Only loopback')
    if (port === unreachablePort) return void response.writeHead(failureStatus).end()
    const { method, url } = incoming
    seen.push(`${method} ${url}`)
    const target = { host: '127.0.0.1', port, path, method, headers: endToEnd(incoming.headers) }
    const outgoing = request({ ...target, agent: false, maxHeaderSize }, (answer) => {
      answer.on('error', () => response.destroy())
      answer.pipe(response.writeHead(answer.statusCode ?? 0, endToEnd(answer.headers)))
    })
    outgoing.on('error', () => {
      if (response.headersSent) response.destroy()
      else
        response
          .writeHead(failureStatus)
          .end('<!DOCTYPE html><html><head><title>Unable to connect</title></head></html>')
    })
    response.on('close', () => outgoing.destroy())
    incoming.pipe(outgoing)
  }

  const tunnel = (incoming: IncomingMessage, front: Duplex): void => {
    const refuse = (status: number): void => void front.end(`HTTP/1.1 ${status} No\r\ncontent-length: 0\r\n\r\n`)
    const port = /^127\.0\.0\.1:(\d+)$/.exec(incoming.url ?? '')?.[1]
    if (!isAllowed(incoming)) return refuse(407)
    if (refusesTunnels || port === undefined) return refuse(403)
    if (port === unreachablePort) return refuse(failureStatus)
    seen.push(`CONNECT ${incoming.url}`)
    const back = connect(Number(port), '127.0.0.1', () => {
      front.write('HTTP/1.1 200 Connection established\r\n\r\n')
      front.pipe(back).pipe(front)
    })
    back.on('error', () => (back.bytesWritten === 0 ? refuse(failureStatus) : front.destroy()))
    front.on('error', () => {}).on('close', () => back.destroy())
  }

  const server = tls ? createSecureServer({ ...tls, maxHeaderSize }, forward) : createServer({ maxHeaderSize }, forward)
  const port = await listen(server.on('connect', tunnel))
  return { url: `${tls ? 'https' : 'http'}://127.0.0.1:${port}`, seen }
}
