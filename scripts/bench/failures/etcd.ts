// etcd with its default timings, while its leader or a follower fails. Calls go only to the two other members, as those
// of a client that knew of the failure at once would. They are retried, as those of Quorate's client are: a write that a
// member has forwarded to a failed leader is lost, and would otherwise wait for etcd's request timeout of 7 s.

import type { ClientHttp2Session } from 'node:http2'
import { repeat } from '../../harness/load/loop.ts'
import { callEtcd, DEFAULT_ELECTION_MS, type EtcdCluster, startEtcdCluster } from '../parts/etcd.ts'
import type { Session } from '../parts/session.ts'
import { KEYS, measure, type Plan, type Recorder, type Store, VALUE, warmUp, withFurtherAttempts } from './load.ts'

const MEMBERS = [0, 1, 2]
const ROWS = { follower: 'etcd, a follower fails', leader: 'etcd, the leader fails' }
/** A call has as long as one of `quorate/client` has by default. */
const RETRIES = { intervalMs: 300, timeoutMs: 10_000 }
/** etcd is compiled ahead of time, so it settles sooner than a Quorate node. */
const WARM_UP_SHARE = 1 / 3

/** Runs one round. Each role gets a new cluster. */
export async function measureEtcd(session: Session, load: Plan, record: Recorder): Promise<void> {
  for (const role of ['follower', 'leader'] as const) {
    await session.scoped(async (scope) => {
      const cluster = await startEtcdCluster(scope, MEMBERS.length, DEFAULT_ELECTION_MS)
      const all = await storeAt(cluster, MEMBERS)
      await repeat(KEYS.length, 16, (at) => all.set(KEYS[at] ?? '', VALUE))
      await warmUp([all], WARM_UP_SHARE * load.warmUpSeconds, load.rate)
      if (role === 'follower') {
        const atRest = await measure(all, load)
        for (const row of Object.values(ROWS)) record(row, 'At rest', atRest)
      }
      for (const state of ['Frozen', 'Killed'] as const) {
        const leader = await cluster.leader()
        const victim = role === 'leader' ? leader : (leader + 1) % MEMBERS.length
        const others = await storeAt(cluster, MEMBERS.toSpliced(victim, 1))
        const pid = cluster.pids[victim] as number
        process.kill(pid, state === 'Frozen' ? 'SIGSTOP' : 'SIGKILL')
        record(ROWS[role], state, await measure(others, load))
        if (state === 'Frozen') process.kill(pid, 'SIGCONT')
      }
    })
  }
}

/** Resolves once each of the members has served a read. */
async function storeAt(cluster: EtcdCluster, members: readonly number[]): Promise<Store> {
  const connections = members.map((member) => cluster.connectTo(member))
  let turn = 0
  const nextConnection = (): ClientHttp2Session => connections[turn++ % connections.length] as ClientHttp2Session
  const call = <Method extends 'Put' | 'Range'>(method: Method, key: string, value = '') => {
    const request = { key: Buffer.from(key), value: Buffer.from(value) }
    return withFurtherAttempts(() => callEtcd(nextConnection(), method, request), RETRIES)
  }
  await Promise.all(members.map(() => call('Range', 'absent')))
  return {
    set: (key, value) => call('Put', key, value),
    get: async (key) => (await call('Range', key)).kvs[0]?.value.toString(),
  }
}
