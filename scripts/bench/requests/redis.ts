// A Redis primary with two replicas as a store under test. All callers use the primary. It syncs each write to
// its disk before it answers, but does not wait for the replicas.

import { RedisDialect } from '../../harness/load/dialects.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { until } from '../../harness/waiting.ts'
import { redisReports, startRedisServer } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'

const READY_MS = 60_000
const DURABLE = ['--appendonly', 'yes', '--appendfsync', 'always']

export async function startRedis(session: Session, scenario: Scenario): Promise<Store> {
  const pace = { connections: Math.max(...scenario.callers), depth: scenario.depth }
  // The delay affects only the replicas' first synchronization.
  const primary = await startRedisServer(session, [...DURABLE, '--repl-diskless-sync-delay', '0'])
  const following = [...DURABLE, '--replicaof', '127.0.0.1', String(primary.port)]
  const replicas = [await startRedisServer(session, following), await startRedisServer(session, following)]
  await until('both replicas follow', async () => (await redisReports(primary.port, 'WAIT 2 100')) === ':2', READY_MS)
  const pids = [primary, ...replicas].map(({ pid }) => pid)
  return loadedStore('Redis', pids, socketCallers([primary.port], new RedisDialect(), pace), scenario)
}
