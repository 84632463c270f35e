// The Quorate nodes of one source tree as stores under test, with a bucket for each. The tree's own client
// and V8 flags are used with its nodes, so that a release is measured as it was shipped.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Cluster } from '../../harness/cluster.ts'
import { HttpDialect, RedisDialect, type Task } from '../../harness/load/dialects.ts'
import type { Caller } from '../../harness/load/driver.ts'
import { keyOf, VALUE_BYTES, valueOf } from '../../harness/load/key-space.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { connectClient } from '../parts/client.ts'
import { peerBytesOf, startCluster } from '../parts/cluster.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario, Stage } from './rows.ts'
import { loadedStore, type Store, type Traffic } from './store.ts'
import type { Bucket } from '../../../src/clients/client/index.ts'

const PROBE = `--import=${pathToFileURL(join(import.meta.dirname, 'probe.ts')).href}`
/** Each scenario takes the next bucket, which is also the Redis database of that number. There are enough for all. */
const BUCKETS = Array.from({ length: 16 }, (_, database) => `bench-${database}`)
const DATABASES = ['--resp-databases', BUCKETS.map((name, database) => `${database}=${name}`).join()]

export interface Tree {
  readonly name: string
  readonly root: string
  readonly isProfiled?: boolean
}

/** Starts the nodes, and returns a function that adds a scenario's bucket to them and loads it. */
export async function startQuorate(
  session: Session,
  { name, root, isProfiled }: Tree,
  { nodes, isSecure = false }: Stage,
): Promise<(scenario: Scenario) => Promise<Store>> {
  // The probe needs an IPC channel, and a node that has one gets the V8 flags of the working tree.
  const runtime = isProfiled ? { runtimeFlags: () => [PROBE] } : { isStandalone: true }
  const options = { ...runtime, nodes, isSecure, main: join(root, 'src/main.ts'), args: DATABASES }
  const cluster = await startCluster(session, options, true)
  // Database 0 is not used, because nodes reserve a mode for it.
  let database = 0
  return async (scenario) => {
    const bucket = BUCKETS[++database] as string
    await cluster.configure(bucket, scenario.bucket)
    const open = async () => (await connectClient(session, root, cluster.nodes)).bucket(bucket, { codec: 'bytes' })
    const callers =
      scenario.via === 'client' ? clientCallers(await open(), scenario) : callersOf(cluster, bucket, scenario)
    const store = await loadedStore(name, cluster.pids, callers, scenario)
    return { ...store, nodes: cluster.nodes, traffic: () => trafficOf(cluster, callers) }
  }
}

function callersOf({ nodes, credentials }: Cluster, bucket: string, scenario: Scenario): Caller[] {
  const { via, bucket: settings, valueBytes = VALUE_BYTES } = scenario
  const ports = nodes.map((node) => (via === 'resp' ? node.respPort : node.plan.clientPort))
  const http = new HttpDialect({
    context: settings.conflict === 'siblings' ? 'carried' : 'none',
    // A read at R=1 is not strict.
    ...(settings['r'] === undefined && { guarantee: settings.conflict === 'atomic' ? 'linearizable' : 'strict' }),
    bucket,
    valueBytes,
    ...(credentials && { headers: `Authorization: Bearer ${credentials.token}\r\n` }),
  })
  const pace = { connections: Math.max(...scenario.callers), depth: scenario.depth }
  return socketCallers(ports, via === 'resp' ? new RedisDialect(BUCKETS.indexOf(bucket)) : http, pace, credentials?.ca)
}

/** All callers share one client, which batches their calls. */
export function clientCallers(bucket: Bucket<Uint8Array>, scenario: Scenario): Caller[] {
  const failureOf = async ({ kind, index, version }: Task): Promise<string | null> => {
    const key = keyOf(index)
    const value = valueOf(index, version)
    if (kind === 'put') return (await bucket.set(key, value)).siblings === 1 ? null : 'the key has siblings'
    return value.equals((await bucket.get(key)) ?? Buffer.alloc(0)) ? null : 'the value is wrong'
  }
  return Array<Caller>(Math.max(...scenario.callers)).fill({
    depth: 1,
    call: (tasks) => Promise.all(tasks.map(failureOf)),
  })
}

async function trafficOf(cluster: Cluster, callers: readonly Caller[]): Promise<Traffic> {
  const peerBytes = await peerBytesOf(cluster)
  return { clientBytes: callers.reduce((sum, { bytes = Number.NaN }) => sum + bytes, 0), peerBytes }
}
