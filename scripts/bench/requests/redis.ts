// A Redis primary with two replicas as a store under test. All callers use the primary. It syncs each write to
// its disk before it answers, but does not wait for the replicas.

import { RedisDialect } from '../../harness/load/dialects.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { startReplicatedRedis } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'

export async function startRedis(session: Session, scenario: Scenario): Promise<Store> {
  const pace = { connections: Math.max(...scenario.callers), depth: scenario.depth }
  const { port, pids } = await startReplicatedRedis(session)
  return loadedStore('Redis', pids, socketCallers([port], new RedisDialect(), pace), scenario)
}
