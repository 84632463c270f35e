// Three Quorate nodes of one source tree as stores under test, with a bucket for each. The tree's own client, command
// line and V8 flags are used with its nodes, so that a release is measured as it was shipped.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { formatAuthFile, hashToken, newToken } from '../../../src/cli/auth-file.ts'
import type { Cluster } from '../../harness/cluster.ts'
import { runCommand, writeRecords } from '../../harness/command.ts'
import { HttpDialect, RedisDialect, type Task } from '../../harness/load/dialects.ts'
import type { Caller } from '../../harness/load/driver.ts'
import { keyOf, VALUE_BYTES, valueOf } from '../../harness/load/key-space.ts'
import { socketCallers } from '../../harness/load/socket-caller.ts'
import { startCluster } from '../parts/cluster.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'
import type * as Runtime from '../../../src/cli/runtime.ts'
import type * as Client from '../../../src/client/index.ts'

const PROBE = `--import=${pathToFileURL(join(import.meta.dirname, 'probe.ts')).href}`
/** An import cannot be stopped after a given time, so it gets this many records per second of the round. */
const IMPORTED_PER_SECOND = 10_000
/** Each scenario takes the next bucket, which is also the Redis database of that number. There are enough for all. */
const BUCKETS = Array.from({ length: 64 }, (_, database) => `bench-${database}`)
const DATABASES = ['--resp-databases', BUCKETS.map((name, database) => `${database}=${name}`).join()]

/** Adds a scenario's bucket to running nodes, and loads it. The session is that of the scenario's clients. */
export type OpenStore = (session: Session, scenario: Scenario) => Promise<Store>

/** A scenario's bucket, and the cluster and token to reach it with. */
interface Target {
  readonly cluster: Cluster
  readonly bucket: string
  readonly token: string | null
}

export async function startQuorate(
  session: Session,
  root: string,
  { args = [], hasToken }: Pick<Scenario, 'args' | 'hasToken'>,
): Promise<OpenStore> {
  const { serverFlags } = await importFrom<typeof Runtime>(root, 'src/cli/runtime.ts')
  const token = hasToken ? newToken() : null
  const auth = token === null ? [] : ['--auth-file', authFileOf(session, token)]
  const options = { main: join(root, 'src/main.ts'), runtimeFlags: () => [...serverFlags({}), PROBE] }
  const cluster = await startCluster(session, { ...options, args: [...args, ...auth, ...DATABASES] }, true)
  const headers = token === null ? {} : { authorization: `Bearer ${token}` }
  const urls = cluster.nodes.map(({ url }) => url)
  const served = new Map<string, number>()
  // Database 0 is not used, because nodes reserve a mode for it.
  let database = 0
  return async (clients, scenario) => {
    const target = { cluster, bucket: BUCKETS[++database] as string, token }
    await cluster.configure(target.bucket, scenario.bucket, headers)
    const callers =
      scenario.via === 'client'
        ? await clientCallers(clients, urls, target.bucket, scenario, root)
        : callersOf(target, scenario)
    const store = { ...(await loadedStore(cluster.pids, callers, scenario, served)), nodes: cluster.nodes }
    if (!scenario.operations.includes('import')) return { ...store, peerBytes: () => peerBytesOf(cluster, headers) }
    // One import has enough records to warm the nodes up.
    return { ...store, run: importer(target), served: () => Infinity, clientBytes: () => Number.NaN }
  }
}

function importFrom<Module>(root: string, path: string): Promise<Module> {
  return import(pathToFileURL(join(root, path)).href) as Promise<Module>
}

function authFileOf(session: Session, token: string): string {
  const file = join(session.folder(), 'auth.json')
  writeFileSync(file, formatAuthFile([{ name: 'bench', hash: hashToken(token), scopes: ['admin'], createdAt: null }]))
  return file
}

function callersOf({ cluster, bucket, token }: Target, scenario: Scenario): Caller[] {
  const { via, bucket: settings, isSpread, hasIdempotencyKeys = false, valueBytes = VALUE_BYTES } = scenario
  const nodes = isSpread ? cluster.nodes : [cluster.node(0)]
  const ports = nodes.map((node) => (via === 'resp' ? node.respPort : node.plan.clientPort))
  const http = new HttpDialect({
    context: settings.conflict === 'siblings' ? 'carried' : 'none',
    // A read at R=1 is not strict.
    ...(settings['r'] === undefined && { guarantee: settings.conflict === 'atomic' ? 'linearizable' : 'strict' }),
    headers: token === null ? '' : `Authorization: Bearer ${token}\r\n`,
    ...{ bucket, hasIdempotencyKeys, valueBytes },
  })
  const pace = { connections: scenario.callers, depth: scenario.depth }
  return socketCallers(ports, via === 'resp' ? new RedisDialect(BUCKETS.indexOf(bucket)) : http, pace)
}

/** All callers share one client, which batches their calls. */
export async function clientCallers(
  session: Session,
  urls: string[],
  name: string,
  scenario: Scenario,
  root: string,
): Promise<Caller[]> {
  const { connect } = await importFrom<typeof Client>(root, 'src/client/index.ts')
  const db = await connect(urls, { timeout: '30s' })
  session.onEnd(() => db.close())
  const bucket = db.bucket(name, { codec: 'bytes' })
  const failureOf = async ({ kind, index, version }: Task): Promise<string | null> => {
    const [key, value] = [keyOf(index), valueOf(index, version)]
    if (kind === 'put') return (await bucket.set(key, value)).siblings === 1 ? null : 'the key has siblings'
    return value.equals((await bucket.get(key)) ?? Buffer.alloc(0)) ? null : 'the value is wrong'
  }
  return Array<Caller>(scenario.callers).fill({ depth: 1, call: (tasks) => Promise.all(tasks.map(failureOf)) })
}

function importer({ cluster, bucket }: Target): Store['run'] {
  const file = join(cluster.folder, 'records')
  let imported = 0
  return async (_operation, seconds) => {
    const count = seconds * IMPORTED_PER_SECOND
    writeRecords(file, imported, count)
    imported += count
    const { summary } = await runCommand(cluster.node(0), 'import', file, '--bucket', bucket)
    const { created: operations = 0, seconds: taken = Number.NaN } = summary
    const firstFailure = operations === count ? null : JSON.stringify(summary)
    return { operations, failed: count - operations, firstFailure, seconds: taken, p99Ms: Number.NaN }
  }
}

async function peerBytesOf(cluster: Cluster, headers: Readonly<Record<string, string>>): Promise<number> {
  let sum = 0
  for (const { url } of cluster.nodes) {
    const { body } = await cluster.http.call(url, 'GET', '/v1/stats', { headers })
    const { traffic } = JSON.parse(body.toString()) as { traffic: { sent: Record<string, { bytes: number }> } }
    for (const { bytes } of Object.values(traffic.sent)) sum += bytes
  }
  return sum
}
