// Real nodes in the test's own process, each behind its HTTP server, and clients whose requests are recorded.

import { onTestFinished } from 'vitest'
import { hashToken } from '../../../src/tools/cli/startup/auth-file.ts'
import { type Client, type ClientOptions, createClient } from '../../../src/clients/client/index.ts'
import { createHttpServer } from '../../../src/server/http/server.ts'
import { SystemClock } from '../../../src/server/io/system-clock.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { AuditLog } from '../../../src/server/service/audit-log.ts'
import type { NewBucketPolicy } from '../../../src/server/service/new-buckets.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { startNode, type TestNode } from '../../server/http/in-memory-node.ts'
import { recordingProxy } from '../../helpers/recording-proxy.ts'

export interface Served {
  /** The node's own HTTP port. */
  readonly port: number
  /** Replaces the tokens that the node accepts. They have `scopes`, by default `admin`. */
  accept(tokens: readonly string[], scopes?: readonly string[]): void
  /** Has the scope `admin`. */
  readonly admin: Client
  /** Has the scope `write:*`. */
  readonly app: Client
  /** Another client, by default with the scope `admin`. */
  client(options?: ClientOptions): Client
  /** The names in all `PUT /v1/buckets/{bucket}` so far. */
  bucketPuts(): string[]
  /** How many pages of listings were requested so far. */
  listings(): number
  /** How many transactions were sent so far. */
  transactions(): number
  /** How many long polls of watches and feeds were sent so far. */
  polls(): number
}

/** Serves `node`, or else a new cluster of one node. Each token is the name of its scope. */
export async function serve(newBuckets: NewBucketPolicy = 'siblings', node?: TestNode): Promise<Served> {
  const access = new AccessControl(hashToken, new AuditLog(SILENT_LOGGER, Date.now))
  access.setTokens(['admin', 'write:*', 'read:*'].map((name) => ({ name, hash: hashToken(name), scopes: [name] })))
  node ??= await startNode({ clock: new SystemClock() })
  const server = await createHttpServer({ node, host: '127.0.0.1', port: 0, logger: null, access, newBuckets })
  const proxy = await recordingProxy(() => server.port)
  onTestFinished(async () => {
    proxy.close()
    await server.close(0)
  })
  const client = (options: ClientOptions = {}): Client => {
    const defaults = { token: 'admin', discover: false, timeout: '30s', warnings: false }
    const db = createClient(`127.0.0.1:${proxy.port}`, { ...defaults, ...options })
    onTestFinished(() => db.close())
    return db
  }
  const bucketPuts = (): string[] => proxy.recording().match(/(?<=PUT \/v1\/buckets\/)\S+/g) ?? []
  const listings = (): number => proxy.recording().match(/GET \/v1\/kv\/[^/\s]+\?/g)?.length ?? 0
  const transactions = (): number => proxy.recording().match(/POST \/v1\/transactions\//g)?.length ?? 0
  return {
    port: server.port,
    accept: (tokens, scopes = ['admin']) =>
      access.setTokens(tokens.map((token, at) => ({ name: `token-${at}`, hash: hashToken(token), scopes }))),
    admin: client(),
    app: client({ token: 'write:*' }),
    client,
    bucketPuts,
    listings,
    transactions,
    polls: () => proxy.recording().match(/(?:wait=|"wait":)[1-9]/g)?.length ?? 0,
  }
}
