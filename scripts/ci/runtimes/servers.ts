// The clusters and the faulty addresses that the programs of this folder talk to.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { startCluster } from '../../../src/tools/testing/index.ts'
import { issue, newAuthority } from '../../harness/certificates.ts'
import { freeBasePort } from '../../harness/ports.ts'

export interface Servers {
  /** One of three nodes. */
  readonly url: string
  /** A node whose certificate is from `ca`. It names `tlsName`, but not the host of this URL. */
  readonly secureUrl: string
  readonly ca: string
  readonly tlsName: string
  /** Takes a request, and closes the connection without an answer. */
  readonly droppingUrl: string
  /** Nothing listens here. */
  readonly vacantUrl: string
}

export async function startServers(folder: string, resources: AsyncDisposableStack): Promise<Servers> {
  const cluster = resources.use(await startCluster())
  const authority = await newAuthority()
  const tlsName = 'quorate.test'
  const altNames = [{ type: 2, value: tlsName } as const, { type: 7, ip: '127.0.0.1' } as const]
  const { cert, key } = await issue(authority, { extensions: [{ name: 'subjectAltName', altNames }] })
  const certFile = join(folder, 'cert.pem')
  const keyFile = join(folder, 'key.pem')
  writeFileSync(certFile, cert)
  writeFileSync(keyFile, key, { mode: 0o600 })
  const args = ['--tls-cert', certFile, '--tls-key', keyFile]
  const secure = resources.use(await startCluster({ nodes: 1, args, ca: authority.cert }))
  const dropping = resources.use(createServer((request) => request.socket.destroy()))
  await once(dropping.listen(0, '127.0.0.1'), 'listening')
  return {
    url: cluster.urls[0],
    secureUrl: `https://localhost:${secure.node(0).port}`,
    ca: authority.cert,
    tlsName,
    droppingUrl: `http://127.0.0.1:${(dropping.address() as AddressInfo).port}`,
    vacantUrl: `http://127.0.0.1:${await freeBasePort(1)}`,
  }
}
