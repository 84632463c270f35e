// A reverse proxy that ends TLS, and serves a node below a path prefix.

import { once } from 'node:events'
import { request } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { issue, newAuthority } from '../../../scripts/harness/certificates.ts'

export interface PrefixProxy extends Disposable {
  /** It ends with the prefix. */
  readonly url: string
  /** The requests that lacked the prefix. */
  readonly strays: readonly string[]
}

export async function startPrefixProxy(nodeUrl: string, prefix: string): Promise<PrefixProxy> {
  const strays: string[] = []
  const server = createServer(await issue(await newAuthority()), (incoming, outgoing) => {
    const { method, headers, url = '' } = incoming
    if (!url.startsWith(`${prefix}/`)) {
      strays.push(url)
      return void outgoing.writeHead(404).end()
    }
    const forwarded = request(nodeUrl, { method, headers, path: url.slice(prefix.length) }, (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode ?? 502, answer.headers)),
    )
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`
  return { url, strays, [Symbol.dispose]: () => server.close().closeAllConnections() }
}
