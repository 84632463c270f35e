// A Redis primary with two replicas as a store under test. All callers use the primary.

import { until } from '../../torture/waiting.ts'
import { RedisDialect } from '../parts/dialects.ts'
import { RedisServer, redisReports } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import { socketCallers } from '../parts/socket-caller.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'

const READY_MS = 60_000

export async function startRedis(session: Session, scenario: Scenario): Promise<Store> {
  const { args = [], callers: connections, depth } = scenario
  // The delay affects only the replicas' first synchronization.
  const primary = await RedisServer.start(session, [...args, '--repl-diskless-sync-delay', '0'])
  const following = [...args, '--replicaof', '127.0.0.1', String(primary.port)]
  const replicas = [await RedisServer.start(session, following), await RedisServer.start(session, following)]
  await until('both replicas follow', async () => (await redisReports(primary.port, 'WAIT 2 100')) === ':2', READY_MS)
  const pids = [primary, ...replicas].map(({ pid }) => pid)
  return loadedStore(pids, socketCallers([primary.port], new RedisDialect(), { connections, depth }), scenario)
}
