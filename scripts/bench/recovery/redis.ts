// The restart of a Redis primary from its append-only file, and the full synchronization of a new replica.

import { RawClient } from '../../harness/raw-redis-client.ts'
import { until } from '../../harness/waiting.ts'
import { DURABLE_REDIS, startRedisServer } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import {
  DATABASE,
  loadKeys,
  RECOVERED_WITHIN_MS,
  type Recovery,
  timed,
  timedUnderWrites,
  type Workload,
} from './timing.ts'

export async function recoveryOfRedis(session: Session, workload: Workload): Promise<Recovery> {
  const args = [...DURABLE_REDIS, '--dir', session.folder()]
  await session.scoped(async (own) => loadKeys((await startRedisServer(own, args)).port, workload))
  let port = 0
  const restart = await timed(async () => {
    port = await startUntilComplete(session, args, workload.keys)
  })
  const follow = (own: Session): Promise<number> =>
    startUntilComplete(own, [...DURABLE_REDIS, '--replicaof', '127.0.0.1', String(port)], workload.keys)
  const rebuild = await session.scoped((own) => timed(() => follow(own)))
  const rebuildUnderWrites = await session.scoped((own) => timedUnderWrites(port, workload, () => follow(own)))
  return { restart, rebuild, rebuildUnderWrites }
}

/** Returns the server's port. */
async function startUntilComplete(session: Session, args: readonly string[], keys: number): Promise<number> {
  const { port } = await startRedisServer(session, args)
  using client = await RawClient.connect(port)
  const isComplete = async (): Promise<boolean> =>
    (await client.pipeline(`SELECT ${DATABASE}`, 'DBSIZE'))[1] === `:${keys}`
  await until('Redis has all keys', isComplete, RECOVERED_WITHIN_MS)
  return port
}
