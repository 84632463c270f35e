// A caller with one TCP connection. Like `redis-benchmark -P`, it sends the requests of a call in one write, and checks
// the responses in order. It connects on demand, because servers close idle connections.

import { connect, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'
import type { Dialect, Task } from './dialects.ts'
import type { Caller } from './driver.ts'

/** How much of a wrong response is reported. */
const SAMPLE_BYTES = 2000

export interface Pace {
  readonly connections: number
  /** The pipeline depth of a connection. */
  readonly depth: number
}

/** Spreads the connections evenly over the ports. They use TLS if `ca` is given. */
export function socketCallers(
  ports: readonly number[],
  dialect: Dialect,
  { connections, depth }: Pace,
  ca?: string,
): Caller[] {
  const portAt = (at: number): number => ports[at % ports.length] as number
  return Array.from({ length: connections }, (_, at) => new SocketCaller(portAt(at), dialect, depth, ca))
}

class SocketCaller implements Caller {
  readonly depth: number
  bytes = 0
  readonly #port: number
  readonly #dialect: Dialect
  readonly #ca: string | undefined
  /** Reused by every call, because the server has read all of it before it answers. */
  readonly #request: Buffer
  #socket: Socket | null = null
  #tasks: readonly Task[] = []
  #failures: (string | null)[] = []
  #outcome: PromiseWithResolvers<(string | null)[]> | null = null

  constructor(port: number, dialect: Dialect, depth: number, ca: string | undefined) {
    this.depth = depth
    this.#port = port
    this.#dialect = dialect
    this.#ca = ca
    this.#request = Buffer.alloc(dialect.bytesMax * depth)
  }

  call(tasks: readonly Task[]): Promise<(string | null)[]> {
    let end = 0
    for (const task of tasks) end = this.#dialect.write(this.#request, end, task)
    this.#tasks = tasks
    this.#failures = []
    this.#outcome = Promise.withResolvers()
    this.bytes += end
    this.#socket ??= this.#connect()
    this.#socket.write(this.#request.subarray(0, end))
    return this.#outcome.promise
  }

  #connect(): Socket {
    const address = { host: '127.0.0.1', port: this.#port }
    const socket = this.#ca === undefined ? connect(address) : connectTls({ ...address, ca: this.#ca })
    socket.setNoDelay(true)
    let { greeting } = this.#dialect
    if (greeting !== undefined) socket.write(greeting)
    const reader = this.#dialect.reader((status, bytes, from, to, headAt) => {
      if (greeting !== undefined) {
        if (bytes.toString('latin1', from, to) !== 'OK') throw new Error(bytes.toString('latin1', headAt, to))
        greeting = undefined
        return
      }
      const task = this.#tasks[this.#failures.length]
      if (task === undefined) throw new Error('the server sent a response without a request')
      const isRight = this.#dialect.isRight(task, status, bytes, from, to, headAt)
      this.#failures.push(isRight ? null : bytes.toString('latin1', headAt, Math.min(to, headAt + SAMPLE_BYTES)))
    })
    socket.on('data', (chunk: Buffer) => {
      this.bytes += chunk.length
      try {
        reader.take(chunk)
        if (this.#failures.length === this.#tasks.length) this.#outcome?.resolve(this.#failures)
      } catch (error) {
        socket.destroy(error instanceof Error ? error : new Error(String(error)))
      }
    })
    // 'close' follows, and reports the error.
    socket.on('error', () => {})
    return socket.on('close', () => {
      this.#socket = null
      this.#outcome?.reject(socket.errored ?? new Error('the server closed the connection'))
    })
  }
}
