// An etcd cluster with default durability and linearizable reads, and calls over gRPC. etcd's JSON gateway would be
// easier to call, but it translates each request inside the server, and that CPU time would count against etcd.

import { spawnSync } from 'node:child_process'
import { type ClientHttp2Session, connect } from 'node:http2'
import { join } from 'node:path'
import { freePorts } from '../../harness/ports.ts'
import { until } from '../../harness/waiting.ts'
import { MESSAGES, type Responses } from './etcd-messages.ts'
import { spawnServer } from './servers.ts'
import type { Session } from './session.ts'

const READY_MS = 60_000
/** A busy machine must not cause elections. */
const ELECTION_MS = 5000
export const DEFAULT_ELECTION_MS = 1000

/** The version line, or null if etcd is not on the PATH. */
export function etcdVersion(): string | null {
  const { stdout, status } = spawnSync('etcd', ['--version'], { encoding: 'utf8' })
  return status === 0 ? (stdout.split('\n')[0] ?? '').replace(' Version:', '') : null
}

export interface EtcdCluster {
  readonly pids: readonly number[]
  /** Opens a new connection to the member at that position. */
  readonly connectTo: (member: number) => ClientHttp2Session
  /** Starts a killed member with its data, replaces its pid, and waits until it is healthy. */
  readonly restart: (member: number) => Promise<void>
  /** Waits until all members agree on their leader, and returns its position. */
  readonly leader: () => Promise<number>
}

type Member = Readonly<Record<'name' | 'clientUrl' | 'peerUrl', string>>

export async function startEtcdCluster(
  session: Session,
  size: number,
  electionMs: number = ELECTION_MS,
): Promise<EtcdCluster> {
  const folder = session.folder()
  const members = (await freePorts(size)).map(({ client, peer }, at) => ({
    name: `etcd-${at}`,
    clientUrl: `http://127.0.0.1:${client}`,
    peerUrl: `http://127.0.0.1:${peer}`,
  }))
  const start = ({ name, clientUrl, peerUrl }: Member): number => {
    const args = [
      ...['--name', name, '--data-dir', join(folder, name), '--election-timeout', String(electionMs)],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', members.map((member) => `${member.name}=${member.peerUrl}`).join()],
    ]
    return spawnServer(session, 'etcd', args)
  }
  const pids = members.map(start)
  const isHealthy = (url: string): Promise<boolean> =>
    fetch(`${url}/health`, { signal: AbortSignal.timeout(2000) }).then(
      async (response) => (await response.text()).includes('"true"'),
      () => false,
    )
  const untilHealthy = ({ name, clientUrl }: Member): Promise<void> =>
    until(`${name} is healthy`, () => isHealthy(clientUrl), READY_MS, 200)
  for (const member of members) await untilHealthy(member)
  const restart = (at: number): Promise<void> => {
    const member = members[at] as Member
    pids[at] = start(member)
    return untilHealthy(member)
  }
  const connectTo = (member: number): ClientHttp2Session => {
    // A connection's errors reach its callers through their streams.
    const connection = connect(members[member]?.clientUrl ?? '').on('error', () => {})
    session.onEnd(() => connection.destroy())
    return connection
  }
  return { pids, connectTo, restart, leader: () => leaderOf(members.map(({ clientUrl }) => clientUrl)) }
}

interface MemberStatus {
  readonly header?: { readonly member_id: string }
  readonly leader?: string
}

async function leaderOf(urls: readonly string[]): Promise<number> {
  const statusAt = async (url: string): Promise<MemberStatus> => {
    const request = { method: 'POST', body: '{}', signal: AbortSignal.timeout(READY_MS) }
    return (await (await fetch(`${url}/v3/maintenance/status`, request)).json()) as MemberStatus
  }
  let position = -1
  const isAgreed = async (): Promise<boolean> => {
    const all = await Promise.all(urls.map(statusAt))
    position = all.findIndex(({ header }) => header && all.every(({ leader }) => leader === header.member_id))
    return position >= 0
  }
  await until('the members of etcd agree on a leader', isAgreed, READY_MS, 200)
  return position
}

export async function callEtcd<Method extends keyof Responses>(
  connection: ClientHttp2Session,
  method: Method,
  request: object,
): Promise<Responses[Method]> {
  const response = await exchange(connection, method, MESSAGES.lookupType(`${method}Request`).encode(request).finish())
  return MESSAGES.lookupType(`${method}Response`).decode(response) as unknown as Responses[Method]
}

function exchange(connection: ClientHttp2Session, method: string, request: Uint8Array): Promise<Buffer> {
  // A gRPC message follows a compression flag and its length.
  const message = Buffer.concat([Buffer.alloc(5), request])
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
        if (ending['grpc-status'] === '0') resolve(Buffer.concat(chunks).subarray(5))
        else reject(new Error(`etcd refused a ${method}: ${JSON.stringify(ending)}`))
      })
      .end(message)
  })
}
