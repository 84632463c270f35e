// Opens the Redis and Sentinel ports on the addresses of the HTTP port, and with its TLS.

import type { Settings } from '../../../support/config/settings.ts'
import { QuorateError } from '../../../errors.ts'
import type { HttpAppOptions } from '../../../server/http/app-parts.ts'
import { CONNECTION_DESCRIPTORS_EXTRA, HTTP_LIMITS } from '../../../server/http/limits.ts'
import { resolveListenAddresses } from '../../../server/http/connections/listeners.ts'
import { terminateTls, type TlsOptions } from '../../../server/http/connections/tls-termination.ts'
import { type DescriptorBudget, descriptorBudget, type Descriptors } from '../../../server/io/descriptor-budget.ts'
import { explainingListen } from '../../../server/io/listen-address.ts'
import type { NodeOptions } from '../../../server/node/options.ts'
import type { Sentinels } from '../../../server/node/sentinels.ts'
import { bucketsOf } from '../../../server/resp/databases.ts'
import { RESP_LIMITS, SENTINEL_BUFFERED_BYTES_MAX } from '../../../server/resp/limits.ts'
import {
  createRespServer,
  SURPLUS_CONNECTIONS_MAX,
  type RespServer,
  type RespServerOptions,
} from '../../../server/resp/server.ts'
import { checkNames } from '../../../server/service/checks.ts'
import { HEAP_SHARE_BYTES } from '../../../support/telemetry/heap-share.ts'
import type { Logger } from '../../../support/telemetry/log.ts'
import { RedisCounters, type TrafficMeter } from '../../../support/telemetry/traffic.ts'

type Deps = Pick<RespServerOptions, 'node' | 'access' | 'admission' | 'programs'> & {
  readonly logger: Logger
  readonly traffic: TrafficMeter
  /** `connectionsMax` is for both ports together. */
  readonly limits: { readonly valueBytesMax: number; readonly connectionsMax: number }
  readonly advertisedHost: string
  readonly sentinels: Sentinels | null
}

export interface RedisPorts {
  readonly data: RespServer
  readonly sentinel: RespServer | null
}

/**
 * Divides the file descriptors for client connections between HTTP and the Redis ports. The Redis ports get what HTTP
 * does not need, and at least a quarter.
 */
export function connectionBudgets(
  descriptors: Descriptors,
  { respPort, sentinelPort }: Settings,
): { budget: DescriptorBudget; respConnectionsMax: number } {
  const ports = [respPort, sentinelPort].filter((port) => port !== null).length
  const wanted = ports * RESP_LIMITS.connectionsMax
  const extra = ports * SURPLUS_CONNECTIONS_MAX
  const both = descriptorBudget(descriptors, HTTP_LIMITS.connectionsMax + wanted, CONNECTION_DESCRIPTORS_EXTRA + extra)
  const total = both.clientConnectionsMax
  const respConnectionsMax = Math.min(wanted, Math.max(total - HTTP_LIMITS.connectionsMax, Math.floor(total / 4)))
  return { budget: { ...both, clientConnectionsMax: total - respConnectionsMax }, respConnectionsMax }
}

/**
 * Reserves the atomic mode for the bucket of Redis database 0. Clients use that database by default, so its first write
 * must not need every member to be reachable.
 */
export function reservedModeOf({ respPort, respDatabases, respCache }: Settings): NodeOptions['reservedMode'] {
  if (respPort === null || respCache) return undefined
  return { bucket: bucketsOf(respDatabases).get(0) as string, conflict: 'atomic' }
}

export function databasesOf({ respDatabases, respCache }: Settings): HttpAppOptions['redis'] {
  return { databases: [...bucketsOf(respDatabases)].map(([number, bucket]) => ({ number, bucket })), cache: respCache }
}

/**
 * Opens the Redis port and, if one is set, the Sentinel port. Returns null without `--resp-port`. Rejects with `config`
 * if a port cannot be bound, or a database has an invalid bucket name.
 */
export async function listenForRedis(
  settings: Settings,
  { sentinels, advertisedHost, ...deps }: Deps,
  tls: TlsOptions | null,
  reusePort: boolean,
): Promise<RedisPorts | null> {
  const { host, respPort, sentinelPort, respDatabases: databases } = settings
  if (respPort === null) return null
  for (const entry of databases) {
    const rejection = checkNames(entry.slice(entry.indexOf('=') + 1))
    if (rejection !== null)
      throw new QuorateError('config', `--resp-databases, database ${Number.parseInt(entry, 10)}: ${rejection.detail}`)
  }
  const counters = deps.traffic.redis
  const { latency } = counters
  deps.traffic.include('redis', latency)
  const { first, others } = await resolveListenAddresses(host)
  const common = {
    ...deps,
    hosts: [first, ...others],
    reusePort,
    databases,
    createsCaches: settings.respCache,
    isMultiLoose: settings.respLooseMulti,
    isUnordered: settings.respUnordered,
    tls: tls && {
      terminate: (listener) => terminateTls(listener, tls, HTTP_LIMITS.headersTimeoutMs),
      allowsPlainText: tls.allowsPlainHttp,
    },
  } satisfies Partial<RespServerOptions>
  const listen = (portFlag: string, options: RespServerOptions): Promise<RespServer> =>
    explainingListen({ host, port: options.port, hostFlag: '--host', portFlag }, createRespServer(options))
  const total = deps.limits.connectionsMax
  const connectionsMax = sentinels ? Math.min(RESP_LIMITS.connectionsMax, Math.floor((total * 2) / 3)) : total
  const limits = { ...deps.limits, heapBytesMax: HEAP_SHARE_BYTES, connectionsMax }
  const data = await listen('--resp-port', {
    ...common,
    port: respPort,
    limits,
    counters,
    onServed: (isFailed, ms) => latency.observe(isFailed ? 500 : 200, ms),
  })
  deps.logger.info({ host, port: data.port }, 'listening for Redis clients')
  if (sentinels === null || sentinelPort === null) return { data, sentinel: null }
  const sentinel = await listen('--sentinel-port', {
    ...common,
    port: sentinelPort,
    sentinels,
    counters: new RedisCounters(),
    limits: { ...limits, connectionsMax: total - connectionsMax, bufferedBytesMax: SENTINEL_BUFFERED_BYTES_MAX },
  }).catch(async (error: unknown) => {
    await data.close(0)
    throw error
  })
  deps.logger.info({ host, port: sentinel.port }, 'listening as a Redis Sentinel')
  sentinels.open({ host: advertisedHost, respPort: data.port, sentinelPort: sentinel.port }, () => {
    const connections = data.disconnect() + sentinel.disconnect()
    if (connections > 0)
      deps.logger.info({ connections }, 'closing Redis connections, because this node is not ready or has no quorum')
  })
  // Publish the switch to another master now. A drain may end before the Sentinel's next check, and its subscribers
  // must hear of the switch while the node is still connected to its peers.
  const finish = (withinMs: number): Promise<boolean> => {
    sentinels.publishOwnSwitch()
    return data.finish(withinMs)
  }
  return { data: { ...data, finish }, sentinel }
}
