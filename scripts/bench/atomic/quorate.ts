// Three durable nodes with an atomic bucket, and callers that send one HTTP request for each operation.

import { randomUUID } from 'node:crypto'
import { Cluster } from '../../torture/cluster.ts'
import type { Session } from '../parts/session.ts'
import { type Answer, HttpConnection } from '../quorum/http-connection.ts'
import { LONG_TIMEOUT_ARGS } from '../sizing/requests.ts'
import type { Caller, Store } from './store.ts'

const BUCKET = 'bench'

export async function startQuorate(session: Session, callers: number): Promise<Store<QuorateCaller>> {
  const cluster = await Cluster.start({ nodes: 3, args: LONG_TIMEOUT_ARGS })
  session.onEnd(() => cluster.stop())
  const { status, body } = await cluster.http.call(cluster.node(0).url, 'PUT', `/v1/buckets/${BUCKET}`, {
    headers: { 'content-type': 'application/json' },
    body: '{"conflict": "atomic"}',
  })
  if (status >= 300) throw new Error(`cannot configure the bucket: ${status} ${body.toString()}`)
  const all = Array.from({ length: callers }, (_, at) => new QuorateCaller(cluster.node(at % 3).plan.clientPort))
  session.onEnd(() => all.forEach((caller) => caller.close()))
  return { pids: cluster.nodes.map((node) => node.pid ?? 0), callers: all }
}

export class QuorateCaller implements Caller {
  readonly #port: number
  #connection: HttpConnection | null = null

  constructor(port: number) {
    this.#port = port
  }

  async put(key: string, value: Buffer, hasKey = false): Promise<void> {
    await this.#send('PUT', key, value, hasKey)
  }

  async get(key: string, expected: Buffer): Promise<void> {
    const { body } = await this.#send('GET', key, null, false)
    if (!body.equals(expected)) throw new Error(`Quorate returned a wrong value for ${key}`)
  }

  async increment(key: string, hasKey: boolean): Promise<void> {
    await this.#send('POST', `${key}/increment`, Buffer.alloc(0), hasKey)
  }

  close(): void {
    this.#connection?.close()
  }

  async #send(method: string, path: string, body: Buffer | null, hasKey: boolean): Promise<Answer> {
    // A node closes connections that are idle while etcd is measured.
    if (this.#connection?.broken !== false) this.#connection = await HttpConnection.open(this.#port)
    const connection = this.#connection
    const length = body === null ? '' : `Content-Length: ${body.length}\r\n`
    const key = hasKey ? `Idempotency-Key: ${randomUUID()}\r\n` : ''
    const head = `${method} /v1/kv/${BUCKET}/${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nQuorate-Timeout: 60000\r\n${length}${key}\r\n`
    const answer = await new Promise<Answer | Error>((resolve) => connection.send(head, body, resolve))
    if (answer instanceof Error) throw answer
    if (answer.status < 300 && answer.head.includes('"linearizable"')) return answer
    throw new Error(`${method} ${path}: ${answer.head}\n${answer.body.toString()}`)
  }
}
