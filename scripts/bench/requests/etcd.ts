// An etcd cluster as a store under test.

import type { ClientHttp2Session } from 'node:http2'
import type { Task } from '../../harness/load/dialects.ts'
import type { Caller } from '../../harness/load/driver.ts'
import { keyOf, valueOf } from '../../harness/load/key-space.ts'
import { callEtcd, startEtcdCluster } from '../parts/etcd.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'

export async function startEtcd(session: Session, scenario: Scenario, size: number): Promise<Store> {
  const { pids, connectTo } = await startEtcdCluster(session, size)
  // Like etcd's own client, all callers of a member share one connection.
  const connections = pids.map((_, member) => connectTo(member))
  const callers = Array.from({ length: Math.max(...scenario.callers) }, (_, at) =>
    callerOf(connections[at % size] as ClientHttp2Session),
  )
  return loadedStore('etcd', pids, callers, scenario)
}

function callerOf(connection: ClientHttp2Session): Caller {
  const failureOf = async ({ kind, index, version }: Task): Promise<string | null> => {
    const key = Buffer.from(keyOf(index))
    const value = valueOf(index, version)
    if (kind === 'put') return callEtcd(connection, 'Put', { key, value }).then(() => null)
    const { kvs } = await callEtcd(connection, 'Range', { key })
    return kvs[0]?.value.equals(value) ? null : 'the value is wrong'
  }
  return { depth: 1, call: (tasks) => Promise.all(tasks.map(failureOf)) }
}
