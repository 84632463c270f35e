// Opens the Redis port on the addresses of the HTTP port, and with its TLS.

import type { Settings } from '../config/settings.ts'
import { QuorateError } from '../errors.ts'
import { CONNECTION_DESCRIPTORS_EXTRA, HTTP_LIMITS } from '../http/limits.ts'
import { resolveListenAddresses } from '../http/listeners.ts'
import { terminateTls, type TlsOptions } from '../http/tls-termination.ts'
import { type DescriptorBudget, descriptorBudget, type Descriptors } from '../io/descriptor-budget.ts'
import { explainingListen } from '../io/listen-address.ts'
import type { NodeOptions } from '../node/options.ts'
import { bucketsOf } from '../resp/databases.ts'
import { RESP_LIMITS } from '../resp/limits.ts'
import { createRespServer, SURPLUS_CONNECTIONS_MAX, type RespServer, type RespServerOptions } from '../resp/server.ts'
import { checkNames } from '../service/checks.ts'
import { HEAP_SHARE_BYTES } from '../telemetry/heap-share.ts'
import type { Logger } from '../telemetry/log.ts'
import type { TrafficMeter } from '../telemetry/traffic.ts'

type Deps = Pick<RespServerOptions, 'node' | 'limits' | 'access' | 'admission' | 'programs'> & {
  readonly logger: Logger
  readonly traffic: TrafficMeter
}

/** Divides the descriptors for clients. The Redis port gets what HTTP does not need, and at least a quarter. */
export function connectionBudgets(
  descriptors: Descriptors,
  { respPort }: Settings,
): { budget: DescriptorBudget; respConnectionsMax: number } {
  const [wanted, extra] = respPort === null ? [0, 0] : [RESP_LIMITS.connectionsMax, SURPLUS_CONNECTIONS_MAX]
  const both = descriptorBudget(descriptors, HTTP_LIMITS.connectionsMax + wanted, CONNECTION_DESCRIPTORS_EXTRA + extra)
  const total = both.clientConnectionsMax
  const respConnectionsMax = Math.min(wanted, Math.max(total - HTTP_LIMITS.connectionsMax, Math.floor(total / 4)))
  return { budget: { ...both, clientConnectionsMax: total - respConnectionsMax }, respConnectionsMax }
}

/** Clients use database 0 without asking for it, so it must not depend on every member at its first write. */
export function reservedModeOf({ respPort, respDatabases, respCache }: Settings): NodeOptions['reservedMode'] {
  if (respPort === null || respCache) return undefined
  return { bucket: bucketsOf(respDatabases).get(0) as string, conflict: 'atomic' }
}

/** Null if the port is off. Rejects with `config` if it cannot be bound, or a database has an invalid bucket name. */
export async function listenForRedis(
  settings: Settings,
  deps: Deps,
  tls: TlsOptions | null,
  reusePort: boolean,
): Promise<RespServer | null> {
  const { host, respPort: port, respDatabases: databases } = settings
  if (port === null) return null
  for (const entry of databases) {
    const rejection = checkNames(entry.slice(entry.indexOf('=') + 1))
    if (rejection !== null)
      throw new QuorateError('config', `--resp-databases, database ${Number.parseInt(entry, 10)}: ${rejection.detail}`)
  }
  const counters = deps.traffic.redis
  const { latency } = counters
  deps.traffic.include('redis', latency)
  const { first, others } = await resolveListenAddresses(host)
  const server = await explainingListen(
    { host, port, hostFlag: '--host', portFlag: '--resp-port' },
    createRespServer({
      ...deps,
      limits: { heapBytesMax: HEAP_SHARE_BYTES, ...deps.limits },
      hosts: [first, ...others],
      port,
      reusePort,
      databases,
      onServed: (isFailed, ms) => latency.observe(isFailed ? 500 : 200, ms),
      counters,
      createsCaches: settings.respCache,
      isMultiLoose: settings.respLooseMulti,
      tls: tls && {
        terminate: (listener) => terminateTls(listener, tls, HTTP_LIMITS.headersTimeoutMs),
        allowsPlainText: tls.allowsPlainHttp,
      },
    }),
  )
  deps.logger.info({ host, port: server.port }, 'listening for Redis clients')
  return server
}
