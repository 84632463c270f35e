// Three durable Quorate nodes behind each of their front ends, and the bare fastify server that imitates one.

import { connect } from '../../../src/client/index.ts'
import { until } from '../../torture/waiting.ts'
import { VALUE_BYTES } from '../parts/key-space.ts'
import type { Session } from '../parts/session.ts'
import { answersOf } from '../quorum/measure.ts'
import { type Cluster, startBare, startCluster } from '../quorum/processes.ts'
import { BUCKET, httpCaller, type HttpStyle } from './http.ts'
import { PIPELINED, respCaller } from './resp.ts'
import type { Caller, Store } from './workload.ts'

export interface Setup {
  readonly session: Session
  readonly callers: number
  /** A directory for the nodes' CPU profiles, or null. */
  readonly profiles: string | null
  /** Another checkout of Quorate to run the nodes from. */
  readonly checkout?: string
}

type Conflict = 'siblings' | 'lww' | 'atomic'

const READY_MS = 60_000
/** A busy machine must not cause failovers. */
const PATIENT = ['--failure-timeout-ms', '60000']

/** The bucket has the default settings: N=3, R=W=2 and durable writes. */
export async function startNodes(
  { session, profiles, checkout }: Omit<Setup, 'callers'>,
  conflict: Conflict,
  { resp = false }: { readonly resp?: boolean } = {},
): Promise<Cluster> {
  const args = [...PATIENT, ...(resp ? ['--resp-databases', `0=${BUCKET}`] : [])]
  const starting = startCluster({ nodes: 3, durable: true, profiles, args, resp, checkout })
  session.onEnd(async () => (await starting.catch(() => null))?.stop())
  const cluster = await starting
  // Each node is told, so that none gets a request before it knows the bucket.
  for (const port of cluster.ports) {
    let refusal = ''
    const isCreated = async (): Promise<boolean> => {
      const request = { method: 'PUT', headers: { 'content-type': 'application/json' } }
      const url = `http://127.0.0.1:${port}/v1/buckets/${BUCKET}`
      const response = await fetch(url, { ...request, body: JSON.stringify({ conflict }) })
      refusal = await response.text()
      return response.ok
    }
    await until(() => `the bucket is created: ${refusal}`, isCreated, READY_MS, 200)
  }
  return cluster
}

export async function overHttp(setup: Setup, conflict: Conflict, context: HttpStyle['context']): Promise<Store> {
  const { pids, ports } = await startNodes(setup, conflict)
  const guarantee = conflict === 'atomic' ? 'linearizable' : 'strict'
  const callers = spread(setup.callers, ports, (port) => httpCaller(setup.session, port, { guarantee, context }))
  return { pids, depth: 1, callers }
}

export async function overResp(setup: Setup, conflict: Conflict): Promise<Store> {
  const { pids, respPorts } = await startNodes(setup, conflict, { resp: true })
  const callers = spread(setup.callers, respPorts, (port) => respCaller(setup.session, port, { waits: false }))
  return { pids, depth: PIPELINED, callers }
}

/** All callers share one client, which batches their calls. */
export async function throughClient(setup: Setup): Promise<Store> {
  const { pids, ports } = await startNodes(setup, 'siblings')
  const urls = ports.map((port) => `http://127.0.0.1:${port}`)
  const db = await connect(urls, { timeout: '60s' })
  setup.session.onEnd(() => db.close())
  const bucket = db.bucket(BUCKET, { codec: 'bytes' })
  const caller: Caller = (operation, [{ key, value }]) => {
    if (operation === 'get') {
      return async () => {
        if (!value.equals((await bucket.get(key)) ?? Buffer.alloc(0))) throw new Error(`${key} has a wrong value`)
      }
    }
    return async () => {
      if ((await bucket.set(key, value)).siblings !== 1) throw new Error(`${key} has siblings`)
    }
  }
  return { pids, depth: 1, callers: Array.from({ length: setup.callers }, () => caller) }
}

/** One process, which gets the requests of the HTTP row and answers with headers recorded from a real cluster. */
export async function bareFastify({ session, callers }: Setup): Promise<Store> {
  const model = await startNodes({ session, profiles: null }, 'siblings')
  const answers = await answersOf(model)
  await model.stop()
  const bare = await startBare(VALUE_BYTES, answers)
  session.onEnd(() => bare.stop())
  const style: HttpStyle = { guarantee: 'strict', context: 'carried', constant: Buffer.alloc(VALUE_BYTES, 'v') }
  return { pids: bare.pids, depth: 1, callers: spread(callers, bare.ports, (port) => httpCaller(session, port, style)) }
}

/** Makes `count` clients, spread evenly over the ports. */
export function spread<T>(count: number, ports: readonly number[], make: (port: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(ports[at % ports.length] as number))
}
