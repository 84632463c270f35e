// The simulator's wires: which host reaches which, how long it takes, and what goes wrong on the way. Hands out a Transport a
// host. Knows of frames only where they begin and whether they are requests or replies (`wire.ts`).
// Invariant: like TCP, a connection delivers a prefix of what was written, in order; only whole request and reply frames may be
// dropped, doubled or delayed past others, and only when such faults are asked for.

import { QuorateError } from '../errors.ts'
import type { Connection, Listener, Transport } from '../ports/transport.ts'
import { IoHash } from './io-hash.ts'
import type { SeededRandom } from './seeded-random.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { VirtualTime } from './virtual-clock.ts'
import { type Latency, Route } from './route.ts'
import { type NetworkCounters, type NetworkFaults, type WireNetwork, SimulatedConnection } from './wire.ts'
import type { Delivery } from './wiretap.ts'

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
  /** Every delivery, opening and fault, in order: the history's fingerprint is made of these. */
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
  /** Hears what arrives, before whom it is for. */
  onDelivered: ((delivery: Delivery) => void) | null = null
  readonly counters: NetworkCounters = {
    connections: 0,
    bytes: 0,
    framesDropped: 0,
    framesDuplicated: 0,
    framesReordered: 0,
    resets: 0,
    refused: 0,
    partitions: 0,
    crashes: 0,
  }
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

  /** The network as one run of a program on `host` sees it. Its addresses are `host:port`, whatever host part it listens on. */
  transport(host: string, process: SimulatedProcess): Transport {
    return {
      listen: (address, accept) => this.#listen(host, process, address, accept),
      connect: (address, timeoutMs) => this.#connect(host, process, address, timeoutMs),
      resolve: (hostPort) => this.#resolve(process, hostPort),
    }
  }

  /** A DNS name that stands for these hosts from now on. */
  setName(name: string, hosts: readonly string[]): void {
    this.#names.set(name, hosts)
  }

  /** Nothing passes from one host to the other any more, silently; what is under way is held until `heal`. */
  cut(from: string, to: string): void {
    const route = this.#route(from, to)
    if (route.isCut) return
    route.isCut = true
    this.counters.partitions++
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

  /** Slows one direction by that much; 0 ends it. */
  setDelay(from: string, to: string, extraMs: number): void {
    this.#route(from, to).extraDelayMs = extraMs
  }

  /**
   * The host's program is gone: its ports are free. `reset`: the others learn it by a broken connection, soon (kill -9);
   * `silent`: they hear nothing any more (power cut). Kill the process first.
   */
  crashHost(host: string, how: 'reset' | 'silent'): void {
    this.counters.crashes++
    this.trace(`net crash ${host} ${how}`)
    for (const [address] of [...this.#bound]) if (address.startsWith(`${host}:`)) this.#bound.delete(address)
    for (const connection of [...this.#connections]) {
      if (connection.route.from !== host) continue
      if (how === 'reset') connection.vanish()
      else connection.fallSilent()
    }
  }

  /** Breaks all connections between two hosts, in the middle of whatever is under way. */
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
      const [there, back] = [this.#route(host, remote), this.#route(remote, host)]
      let over = false
      const timeout = process.after(timeoutMs, () => {
        over = true
        reject(new QuorateError('unreachable', `connecting to ${address} took more than ${timeoutMs} ms`))
      })
      const refuse = (): void => {
        if (over) return
        timeout.cancel()
        reject(new QuorateError('unreachable', `ECONNREFUSED ${address}`))
      }
      if (there.random.chance(this.faults.refuse)) {
        this.counters.refused++
        this.trace(`net refuse ${host}>${address}`)
        process.after(there.delayMs(this.time.now), refuse)
        return
      }
      this.time.after(there.delayMs(this.time.now), () => {
        const port = this.#bound.get(address)
        // Like a SYN into a partition: no answer at all.
        if (!process.alive || there.isCut || back.isCut) return
        if (port === undefined || !port.process.alive) {
          process.after(back.delayMs(this.time.now), refuse)
          return
        }
        // A paused program's kernel completes the handshake; the program sees it when it runs again.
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
    this.counters.connections++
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
