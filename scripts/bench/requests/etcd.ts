// An etcd cluster with default durability and linearizable reads, and callers that use gRPC. etcd's JSON gateway would be
// easier to call, but it translates each request inside the server, and that CPU time would count against etcd.

import { spawnSync } from 'node:child_process'
import { type ClientHttp2Session, connect } from 'node:http2'
import { join } from 'node:path'
import type { Task } from '../../harness/load/dialects.ts'
import type { Caller } from '../../harness/load/driver.ts'
import { keyOf, valueOf } from '../../harness/load/key-space.ts'
import { freePorts } from '../../harness/ports.ts'
import { until } from '../../harness/waiting.ts'
import { spawnServer } from '../parts/servers.ts'
import type { Session } from '../parts/session.ts'
import type { Scenario } from './rows.ts'
import { loadedStore, type Store } from './store.ts'

const READY_MS = 60_000
/** A busy machine must not cause elections. */
const ELECTION_MS = 5000

/** The version line, or null if etcd is not on the PATH. */
export function etcdVersion(): string | null {
  const { stdout, status } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return status === 0 ? (stdout.split('\n')[0] ?? '').replace(' Version:', '') : null
}

export async function startEtcd(session: Session, scenario: Scenario, size: number): Promise<Store> {
  const folder = session.folder()
  const members = (await freePorts(size)).map(({ client, peer }, at) => ({
    name: `etcd-${at}`,
    clientUrl: `http://127.0.0.1:${client}`,
    peerUrl: `http://127.0.0.1:${peer}`,
  }))
  const pids = members.map(({ name, clientUrl, peerUrl }) => {
    const args = [
      ...['--name', name, '--data-dir', join(folder, name), '--election-timeout', String(ELECTION_MS)],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', members.map((member) => `${member.name}=${member.peerUrl}`).join()],
    ]
    return spawnServer(session, 'etcd', args)
  })
  const isHealthy = (url: string): Promise<boolean> =>
    fetch(`${url}/health`, { signal: AbortSignal.timeout(2000) }).then(
      async (response) => (await response.text()).includes('"true"'),
      () => false,
    )
  for (const { name, clientUrl } of members)
    await until(`${name} is healthy`, () => isHealthy(clientUrl), READY_MS, 200)
  // Like etcd's own client, all callers of a member share one connection. Its errors reach them through their streams.
  const connections = members.map(({ clientUrl }) => connect(clientUrl).on('error', () => {}))
  session.onEnd(() => connections.forEach((connection) => connection.destroy()))
  const callers = Array.from({ length: Math.max(...scenario.callers) }, (_, at) =>
    callerOf(connections[at % size] as ClientHttp2Session),
  )
  return loadedStore('etcd', pids, callers, scenario)
}

function callerOf(connection: ClientHttp2Session): Caller {
  const failureOf = async ({ kind, index, version }: Task): Promise<string | null> => {
    const [key, value] = [field(1, Buffer.from(keyOf(index))), valueOf(index, version)]
    const response = await (kind === 'put'
      ? call(connection, 'Put', [key, field(2, value)])
      : call(connection, 'Range', [key]))
    return kind === 'put' || response.includes(value) ? null : 'the value is wrong'
  }
  return { depth: 1, call: (tasks) => Promise.all(tasks.map(failureOf)) }
}

/** A length-delimited Protocol Buffers field. Its length must fit in one byte of a varint. */
function field(number: number, bytes: Buffer): Buffer {
  if (bytes.length > 127) throw new RangeError(`a field has at most 127 bytes (got ${bytes.length})`)
  return Buffer.concat([Buffer.of((number << 3) | 2, bytes.length), bytes])
}

function call(connection: ClientHttp2Session, method: string, fields: readonly Buffer[]): Promise<Buffer> {
  // A gRPC message follows a compression flag and its length.
  const message = Buffer.concat([Buffer.alloc(5), ...fields])
  message.writeUInt32BE(message.length - 5, 1)
  const headers = { ':method': 'POST', ':path': `/etcdserverpb.KV/${method}`, 'content-type': 'application/grpc' }
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let ending: Readonly<Record<string, unknown>> = {}
    const onHeaders = (received: typeof ending): void => void (ending = received)
    connection
      .request({ ...headers, te: 'trailers' })
      .on('response', onHeaders)
      .on('trailers', onHeaders)
      .on('data', (chunk: Buffer) => chunks.push(chunk))
      .on('error', reject)
      .on('close', () => {
        if (ending['grpc-status'] === '0') resolve(Buffer.concat(chunks))
        else reject(new Error(`etcd refused a ${method}: ${JSON.stringify(ending)}`))
      })
      .end(message)
  })
}
