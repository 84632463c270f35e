// A Redis primary with two replicas. All callers use the primary.

import { until } from '../../torture/waiting.ts'
import { RedisServer, redisReports } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import { PIPELINED, respCaller } from './resp.ts'
import type { Store } from './workload.ts'

const READY_MS = 60_000

/** With `isDurable`, all three sync every write to their append-only files, and writers wait for one replica. */
export async function startRedis(session: Session, callers: number, isDurable: boolean): Promise<Store> {
  const settings = isDurable ? ['--appendonly', 'yes', '--appendfsync', 'always'] : []
  // The delay affects only the replicas' first synchronization.
  const primary = await RedisServer.start(session, [...settings, '--repl-diskless-sync-delay', '0'])
  const following = [...settings, '--replicaof', '127.0.0.1', String(primary.port)]
  const replicas = [await RedisServer.start(session, following), await RedisServer.start(session, following)]
  await until('both replicas follow', async () => (await redisReports(primary.port, 'WAIT 2 100')) === ':2', READY_MS)
  return {
    pids: [primary, ...replicas].map(({ pid }) => pid),
    depth: PIPELINED,
    callers: Array.from({ length: callers }, () => respCaller(session, primary.port, { waits: isDurable })),
  }
}
