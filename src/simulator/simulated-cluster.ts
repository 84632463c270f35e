// A whole cluster in one process: hosts with a disk, a network between them, and on each the very node that production runs. Decides
// who is handed to the constructors; faults and workloads are others' business. Invariant: nothing here advances time.

import { QuorateNode } from '../node/node.ts'
import type { Storage } from '../storage/storage.ts'
import {
  DEFAULT_REPAIR_OPTIONS,
  DEFAULT_LIMITS,
  DEFAULT_TIMINGS,
  type RepairOptions,
  type NodeLimits,
  type NodeTimings,
  type NodeOptions,
} from '../node/options.ts'
import { SILENT_LOGGER, type Logger } from '../telemetry/log.ts'
import { SimulatedNetwork } from './network.ts'
import { SeededRandom } from './seeded-random.ts'
import { SimulatedDisk } from './simulated-disk.ts'
import { type ClockSettings, SimulatedProcess } from './simulated-process.ts'
import { VirtualTime } from './virtual-clock.ts'
import type { Latency } from './route.ts'

export interface SimulatedClusterOptions {
  readonly seed: number | string
  readonly nodes: number
  /** Q */
  readonly partitions: number
  /** Without disks: every start is a new storage. */
  readonly memory?: boolean
  /** Proven on every link; none by default. */
  readonly secrets?: readonly string[]
  readonly repairOptions?: Partial<RepairOptions>
  readonly limits?: Partial<NodeLimits>
  readonly timings?: Partial<NodeTimings>
  readonly clockOf?: (host: string) => ClockSettings
  readonly latency?: Latency
  /** Everything that happens, in order; the fingerprint of a history is made of these. */
  readonly trace?: (event: string) => void
  readonly logger?: (host: string) => Logger
}

/** One machine: its disk stays, its processes come and go. */
export interface Host {
  readonly name: string
  /** What its node is called: the same, but for a twin. */
  readonly runsAs: string
  /** What its node is started with. */
  attributes: Pick<NodeOptions, 'weight' | 'zone'> & Partial<Pick<NodeOptions, 'partitions' | 'expect'>>
  readonly disk: SimulatedDisk
  process: SimulatedProcess | null
  node: QuorateNode | null
  /** The node that runs now serves. */
  serving: boolean
  /** Why the last run ended by itself, if it did. */
  fatal: string | null
  starts: number
  /** What earlier runs had in memory when they ended: the checkers' memory of who held what. The newest last. */
  readonly departed: Departed[]
}

/** `dataLosses`: what had been destroyed on its disk by then. */
export interface Departed {
  readonly storage: Storage
  readonly at: number
  readonly dataLosses: number
}

const PEER_PORT = 7481

/** Quick and small, so that a simulated minute shows what hours would. */
const SIMULATED_TIMINGS: NodeTimings = {
  ...DEFAULT_TIMINGS,
  heartbeatMs: 100,
  failureTimeoutMs: 500,
  clockBoundMs: 500,
  antiEntropyIntervalMs: 1500,
  purgeIntervalMs: 1000,
  hintIntervalMs: 200,
  hedgeMs: 60,
  reachGraceMs: 300,
  repairBudgetMs: 1000,
  epochMsMin: 200,
  clockStepHoldMs: 15_000,
}

export const SIMULATED_LIMITS: NodeLimits = {
  ...DEFAULT_LIMITS,
  segmentBytesMax: 16 << 10,
  checkpointBytesMin: 32 << 10,
  deadBytesMin: 0,
  partBytes: 1 << 10,
  syncBytesMax: 2 << 10,
  handoffBytesMax: 8 << 10,
}

export class SimulatedCluster {
  readonly time: VirtualTime
  readonly network: SimulatedNetwork
  readonly random: SeededRandom
  /** Who is a member, or is about to be one. */
  hosts: readonly Host[] = []
  /** And those who have left. */
  readonly #all = new Map<string, Host>()
  #clones = 0
  /** Called when a host's run ended, however it did. */
  readonly onEnd: ((host: Host) => void)[] = []
  /** Called when a host's node serves, before anything is asked of it. */
  readonly onServing: ((host: Host, node: QuorateNode) => void)[] = []
  /** For the next starts: an operator may have changed them. */
  limits: Partial<NodeLimits>
  readonly #options: SimulatedClusterOptions
  /** By how much all wall clocks have been stepped together. */
  #clockStepMs = 0

  constructor(options: SimulatedClusterOptions) {
    this.#options = options
    this.limits = options.limits ?? {}
    this.random = new SeededRandom(options.seed)
    this.time = new VirtualTime()
    const trace = options.trace ?? ((): void => {})
    const network = { time: this.time, random: this.random.fork('network'), trace }
    this.network = new SimulatedNetwork({ ...network, ...(options.latency && { latency: options.latency }) })
    for (let i = 0; i < options.nodes; i++) this.add()
  }

  /** One more machine; those that were there when the cluster was made found it, others join. */
  add(): Host {
    const name = `node-${this.#all.size}`
    const host = this.#machine(name, name)
    this.#all.set(name, host)
    this.hosts = [...this.hosts, host]
    return host
  }

  /** One that nobody of the cluster knows of, with a copy of this one's disk, to be started under its name. */
  cloneOf({ name, disk }: Host): Host {
    const clone = this.#machine(`${name}-twin-${++this.#clones}`, name)
    clone.disk.restore(disk.syncedImage())
    return clone
  }

  #machine(name: string, runsAs: string): Host {
    const disk = new SimulatedDisk({
      random: this.random.fork(`disk ${name}`),
      trace: (event) => this.#options.trace?.(`${name} ${event}`),
    })
    return {
      name,
      runsAs,
      attributes: { weight: 1, zone: null },
      disk,
      process: null,
      node: null,
      serving: false,
      fatal: null,
      starts: 0,
      departed: [],
    }
  }

  /** Somebody who had left, or was destroyed, is to join under the old name, with an empty disk. */
  addAgain(host: Host): void {
    host.disk.wipe()
    this.hosts = [...this.hosts, host]
  }

  /** Also those who have left, or were destroyed. */
  get everyHost(): Iterable<Host> {
    return this.#all.values()
  }

  host(name: string): Host {
    const host = this.#all.get(name)
    if (!host) throw new RangeError(`no host ${name}`)
    return host
  }

  /** Somebody comes, goes or changes, or has not heard that this is over, or is away and cannot say. */
  get isChanging(): boolean {
    const known = this.hosts.map(({ node }) => node?.components?.membership.table?.transitions)
    return known.some((one) => one?.step !== 'settled' || one.digest !== known[0]?.digest)
  }

  /** Hosts whose node serves now. */
  get serving(): readonly Host[] {
    return this.hosts.filter((host) => host.serving)
  }

  /** Starts the host's node; it serves some simulated time later. */
  start(host: Host): void {
    const {
      nodes,
      partitions,
      memory = false,
      secrets = [],
      repairOptions,
      timings,
      clockOf,
      trace,
      logger,
    } = this.#options
    host.starts++
    const label = `${host.name}#${host.starts}`
    const process = new SimulatedProcess(this.time, label, clockOf?.(host.name))
    process.clock.jump(this.#clockStepMs)
    const node = new QuorateNode({
      name: host.runsAs,
      version: 'simulated',
      clusterName: 'simulated',
      secrets,
      partitions,
      expect: [...this.#all.keys()].indexOf(host.runsAs) < nodes ? nodes : null,
      join: this.hosts.filter((other) => other !== host).map((other) => `${other.name}:${PEER_PORT}`),
      peerAddress: `${host.name}:${PEER_PORT}`,
      advertisedPeerAddress: `${host.name}:${PEER_PORT}`,
      clientAddress: `${host.name}:7480`,
      ...host.attributes,
      dev: false,
      clock: process.clock,
      transport: this.network.transport(host.name, process),
      disk: memory ? null : host.disk.attach(process),
      random: this.random.fork(`process ${label}`),
      logger: logger?.(host.name) ?? SILENT_LOGGER,
      limits: { ...SIMULATED_LIMITS, ...this.limits },
      timings: { ...SIMULATED_TIMINGS, ...timings },
      repairOptions: { ...DEFAULT_REPAIR_OPTIONS, ...repairOptions },
    })
    host.process = process
    host.node = node
    host.serving = false
    host.fatal = null
    trace?.(`start ${label}`)
    const end = (why: string): void => {
      if (host.node !== node || host.fatal !== null) return
      host.fatal = why
      trace?.(`fatal ${label} ${why}`)
      this.crash(host, 'reset', false)
      if (/has left (the|this) cluster/.test(why)) this.hosts = this.hosts.filter((other) => other !== host)
    }
    node.lifecycle.onFatal((error) => end(error.message))
    node.lifecycle.start().then(
      () => {
        if (host.node !== node || !process.alive) return
        host.serving = true
        trace?.(`serving ${label}`)
        for (const listener of this.onServing) listener(host, node)
      },
      (error: unknown) => end(String(error)),
    )
  }

  /** Steps the wall clock of every host, as a wrong time server does. Processes that start later have the stepped time too. */
  stepAllClocks(byMs: number): void {
    this.#clockStepMs += byMs
    for (const { process } of this.#all.values()) process?.clock.jump(byMs)
  }

  startAll(): void {
    for (const host of this.hosts) this.start(host)
  }

  /** Kills the host's process; with `powerCut` the machine loses what its disk had not synced. */
  crash(host: Host, how: 'reset' | 'silent', powerCut: boolean): void {
    if (!host.process?.alive) return
    host.process.kill()
    host.serving = false
    const storage = host.node?.components?.storage
    if (storage) host.departed.push({ storage, at: this.time.now, dataLosses: host.disk.dataLosses })
    host.node = null
    this.network.crashHost(host.name, how)
    if (powerCut) host.disk.powerCut()
    this.#options.trace?.(`crash ${host.name} ${how}${powerCut ? ' power' : ''}`)
    for (const listener of this.onEnd) listener(host)
  }

  /** For good, and its disk with it. */
  destroy(host: Host): void {
    this.crash(host, 'silent', true)
    host.disk.wipe()
    this.hosts = this.hosts.filter((other) => other !== host)
  }

  /** Runs until all hosts that run serve; false when that does not happen in time. */
  async untilServing(limitMs = 60_000): Promise<boolean> {
    return this.time.runUntilCondition(() => this.hosts.every((host) => !host.process?.alive || host.serving), limitMs)
  }
}
