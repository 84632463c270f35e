// Three nodes in the test's own process, with Redis ports. Database 0 is atomic, 1 is a cache, and 2 is `lww`.

import { onTestFinished, vi } from 'vitest'
import { RawClient } from '../../../scripts/harness/raw-redis-client.ts'
import type { TransactOptions } from '../../../src/extensions/atomic/model/operations.ts'
import { NODE_EVENT_LOOP } from '../../../src/server/http/guards/overload.ts'
import { SocketTransport } from '../../../src/server/io/socket-transport.ts'
import type { NodeOptions } from '../../../src/server/node/options.ts'
import { RedisPrograms } from '../../../src/server/resp/programs.ts'
import { createRespServer, type RespServer, type RespServerOptions } from '../../../src/server/resp/server.ts'
import { AccessControl } from '../../../src/server/service/access-control.ts'
import { Admission } from '../../../src/server/service/admission.ts'
import type { Connection, Listener } from '../../../src/support/ports/transport.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { RedisCounters } from '../../../src/support/telemetry/traffic.ts'
import { startCluster, type TestNode } from '../http/in-memory-node.ts'

/** Lets a test close or pause all the peer connections of a node. */
class TrackedTransport extends SocketTransport {
  readonly connections: Connection[] = []
  #isDead = false

  override listen(address: string, accept: (connection: Connection) => void): Promise<Listener> {
    return super.listen(address, (connection) => accept(this.#track(connection)))
  }

  override async connect(address: string, timeoutMs: number): Promise<Connection> {
    return this.#track(await super.connect(address, timeoutMs))
  }

  kill(): void {
    this.#isDead = true
    for (const connection of this.connections) connection.close()
  }

  #track(connection: Connection): Connection {
    if (this.#isDead) connection.close()
    this.connections.push(connection)
    return connection
  }
}

export class InMemoryPorts {
  nodes: readonly TestNode[] = []
  /** The usual port of each node. */
  readonly servers: RespServer[] = []
  readonly transports: readonly TrackedTransport[] = [0, 1, 2].map(() => new TrackedTransport())
  readonly #programs = [0, 1, 2].map(
    (at) => new RedisPrograms(1 << 20, vi.fn(), Math.random, () => this.nodes[at]!.nextMicros()),
  )
  readonly #stops: (() => unknown)[] = []

  static async start(optionsOf: (at: number) => Partial<NodeOptions> = () => ({})): Promise<InMemoryPorts> {
    const ports = new InMemoryPorts()
    const nodes = await startCluster(
      (at) => ({ programs: ports.#programs[at], transport: ports.transports[at]!, ...optionsOf(at) }),
      (stop) => ports.#stops.push(stop),
    )
    ports.nodes = nodes
    await nodes[0].putBucket('redis-0', { conflict: 'atomic' })
    await nodes[0].putBucket('redis-1', { conflict: 'lww', eviction: true, durability: 'memory' })
    await nodes[0].putBucket('redis-2', { conflict: 'lww' })
    for (const at of nodes.keys()) ports.servers.push(await ports.listen(at))
    return ports
  }

  /** Opens a further port on a node. */
  async listen(at: number, options: Partial<RespServerOptions> = {}): Promise<RespServer> {
    const server = await createRespServer({
      ...{ node: this.nodes[at]!, programs: this.#programs[at]!, hosts: ['127.0.0.1'], port: 0, tls: null },
      ...{ access: new AccessControl(null), admission: new Admission(NODE_EVENT_LOOP), counters: new RedisCounters() },
      ...{ databases: [], isMultiLoose: false, createsCaches: false, logger: SILENT_LOGGER },
      ...options,
    })
    this.#stops.unshift(() => server.close(0))
    return server
  }

  /** A client for the current test. With `options`, it gets a port of its own. */
  async connect(at: number, options?: Partial<RespServerOptions>): Promise<RawClient> {
    const { port } = options ? await this.listen(at, options) : this.servers[at]!
    const client = await RawClient.connect(port)
    onTestFinished(() => client[Symbol.dispose]())
    return client
  }

  /** The transactions that the node's front ends have begun since the last call. */
  takeTransactions(at: number): TransactOptions[] {
    return this.nodes[at]!.asked.splice(0).filter((options): options is TransactOptions => 'keys' in options)
  }

  /** Breaks all the node's connections at once, as the end of its process would. */
  kill(at: number): Promise<void> {
    this.transports[at]!.kill()
    return this.servers[at]!.close(0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const stop of this.#stops) await stop()
  }
}
