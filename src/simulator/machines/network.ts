// The simulated network, which models reachability, latency and faults and gives each host a Transport. Like TCP, a
// connection delivers a prefix of the written bytes, in order. When frame faults are enabled, whole request and reply
// frames may also be dropped, duplicated or reordered (see `wire.ts`).

import { QuorateError } from '../../errors.ts'
import type { Connection, Listener, Transport } from '../../support/ports/transport.ts'
import { IoHash } from './io-hash.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { VirtualTime } from './virtual-clock.ts'
import { type Latency, Route } from './route.ts'
import { type Delivery, type NetworkFaults, NO_NETWORK_EFFECTS, SimulatedConnection, type WireNetwork } from './wire.ts'

export const NO_NETWORK_FAULTS: NetworkFaults = {
  dropFrame: 0,
  duplicateFrame: 0,
  reorderFrame: 0,
  reset: 0,
  refuse: 0,
  fragment: 0,
  delayMsMax: 0,
}

export interface NetworkOptions {
  readonly time: VirtualTime
  readonly random: SeededRandom
  /** Receives every delivery, connection and fault, in order. These events go into the history hash. */
  readonly trace?: (event: string) => void
  readonly latency?: Latency
}

interface BoundPort {
  readonly process: SimulatedProcess
  readonly accept: (connection: Connection) => void
}

export class SimulatedNetwork implements WireNetwork {
  readonly time: VirtualTime
  readonly #random: SeededRandom
  readonly #routes = new Map<string, Route>()
  readonly trace: (event: string) => void
  /** Observes each delivery just before the receiver gets it. */
  onDelivered: ((delivery: Delivery) => void) | null = null
  readonly counters = { ...NO_NETWORK_EFFECTS }
  /** Covers every delivery. */
  readonly ioHash: IoHash = new IoHash()
  faults: NetworkFaults = NO_NETWORK_FAULTS
  readonly #latency: Latency
  readonly #bound = new Map<string, BoundPort>()
  readonly #names = new Map<string, readonly string[]>()
  readonly #connections = new Set<SimulatedConnection>()
  #nextPort = 40_000
  #nextConnection = 1

  constructor(options: NetworkOptions) {
    this.time = options.time
    this.#random = options.random
    this.trace = options.trace ?? ((): void => {})
    this.#latency = options.latency ?? { minMs: 0.1, meanMs: 0.3, bytesPerMs: 125_000 }
  }

  /**
   * The Transport for one process on `host`. Its addresses are always `host:port`, whichever interface it listens on.
   */
  transport(host: string, process: SimulatedProcess): Transport {
    return {
      listen: (address, accept) => this.#listen(host, process, address, accept),
      connect: (address, timeoutMs) => this.#connect(host, process, address, timeoutMs),
      resolve: (hostPort) => this.#resolve(process, hostPort),
    }
  }

  /** Makes a DNS name resolve to these hosts. */
  setName(name: string, hosts: readonly string[]): void {
    this.#names.set(name, hosts)
  }

  /** Silently blocks one direction. Bytes in flight are held until `heal`. */
  cut(from: string, to: string): void {
    const route = this.#route(from, to)
    if (route.isCut) return
    route.isCut = true
    this.trace(`net cut ${route.name}`)
  }

  heal(from: string, to: string): void {
    const route = this.#route(from, to)
    if (!route.isCut) return
    route.isCut = false
    this.trace(`net heal ${route.name}`)
    for (const connection of this.#connections) if (connection.peer.route === route) connection.deliverSoon()
  }

  healAll(): void {
    for (const { from, to } of this.#routes.values()) this.heal(from, to)
  }

  isCut(from: string, to: string): boolean {
    return this.#routes.get(`${from}>${to}`)?.isCut === true
  }

  /** Adds a delay to one direction. Pass 0 to remove it. */
  setDelay(from: string, to: string, extraMs: number): void {
    this.#route(from, to).extraDelayMs = extraMs
  }

  /**
   * Frees the ports and ends the connections of a host whose process has already been killed. With `reset`, peers soon
   * see a broken connection, as after kill -9. With `silent`, they receive nothing, as after a power cut.
   */
  crashHost(host: string, how: 'reset' | 'silent'): void {
    this.trace(`net crash ${host} ${how}`)
    for (const [address] of [...this.#bound]) if (address.startsWith(`${host}:`)) this.#bound.delete(address)
    for (const connection of [...this.#connections]) {
      if (connection.route.from !== host) continue
      if (how === 'reset') connection.vanish()
      else connection.fallSilent()
    }
  }

  /** Resets all connections between two hosts immediately. */
  resetBetween(a: string, b: string): void {
    for (const connection of [...this.#connections]) if (connection.route === this.#route(a, b)) connection.breakNow()
  }

  isConnected(a: string, b: string): boolean {
    return this.#connections.values().some(({ route }) => route.from === a && route.to === b)
  }

  #route(from: string, to: string): Route {
    const name = `${from}>${to}`
    let route = this.#routes.get(name)
    if (!route) this.#routes.set(name, (route = new Route(from, to, this.#latency, this.#random)))
    return route
  }

  forget(connection: SimulatedConnection): void {
    this.#connections.delete(connection)
  }

  #listen(host: string, process: SimulatedProcess, address: string, accept: BoundPort['accept']): Promise<Listener> {
    return new Promise((resolve, reject) => {
      process.after(0, () => {
        const asked = address.slice(address.lastIndexOf(':') + 1)
        const bound = `${host}:${asked === '0' ? this.#nextPort++ : asked}`
        const holder = this.#bound.get(bound)
        if (holder?.process.alive)
          return reject(Object.assign(new Error(`EADDRINUSE ${bound}`), { code: 'EADDRINUSE' }))
        const port: BoundPort = { process, accept }
        this.#bound.set(bound, port)
        resolve({
          address: bound,
          close: () => {
            if (this.#bound.get(bound) === port) this.#bound.delete(bound)
            return Promise.resolve()
          },
        })
      })
    })
  }

  #connect(host: string, process: SimulatedProcess, address: string, timeoutMs: number): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const remote = address.slice(0, address.lastIndexOf(':'))
      const there = this.#route(host, remote)
      const back = this.#route(remote, host)
      let over = false
      const timeout = process.after(timeoutMs, () => {
        over = true
        reject(new QuorateError('unreachable', `connecting to ${address} took more than ${timeoutMs} ms`))
      })
      const refuse = (): void => {
        if (over) return
        timeout.cancel()
        const cause = Object.assign(new Error('the connection was refused'), { code: 'ECONNREFUSED' })
        reject(new QuorateError('unreachable', `ECONNREFUSED ${address}`, { cause }))
      }
      if (there.random.chance(this.faults.refuse)) {
        this.counters.refused++
        this.trace(`net refuse ${host}>${address}`)
        process.after(there.delayMs(this.time.now), refuse)
        return
      }
      this.time.after(there.delayMs(this.time.now), () => {
        const port = this.#bound.get(address)
        // Like a SYN sent into a partition, the attempt gets no answer.
        if (!process.alive || there.isCut || back.isCut) return
        if (port === undefined || !port.process.alive) {
          process.after(back.delayMs(this.time.now), refuse)
          return
        }
        // The kernel of a paused process completes the handshake. The process sees the connection when it resumes.
        this.#open(host, process, remote, port, address, (near) => {
          if (over) return near.close()
          timeout.cancel()
          resolve(near)
        })
      })
    })
  }

  #open(
    host: string,
    process: SimulatedProcess,
    remote: string,
    port: BoundPort,
    address: string,
    opened: (near: Connection) => void,
  ): void {
    const id = this.#nextConnection++
    this.trace(`net open #${id} ${host}>${address}`)
    const near = new SimulatedConnection(this, process, id, this.#route(host, remote), address)
    const far = new SimulatedConnection(this, port.process, id, this.#route(remote, host), `${host}:${50_000 + id}`)
    near.peer = far
    far.peer = near
    this.#connections.add(near)
    this.#connections.add(far)
    const upAt = this.time.now + far.route.delayMs(this.time.now)
    near.openedAt = upAt
    port.process.after(0, () => port.accept(far))
    process.at(upAt, () => opened(near))
  }

  #resolve(process: SimulatedProcess, hostPort: string): Promise<readonly string[]> {
    return new Promise((resolve) => {
      process.after(0.1, () => {
        const colon = hostPort.lastIndexOf(':')
        const hosts = this.#names.get(hostPort.slice(0, colon))
        resolve(hosts === undefined ? [hostPort] : hosts.map((host) => host + hostPort.slice(colon)))
      })
    })
  }
}
