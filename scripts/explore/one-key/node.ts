// One node of the explored cluster: the production coordinator and replica, wired as in `server/node/data-plane.ts`, on a
// storage in memory that outlasts a restart. It has no membership, heartbeats or background work, so it is built in
// microseconds and sets no timer while it is idle.

import { HybridClock } from '../../../src/core/causality/hybrid-clock.ts'
import { epochBoundsIn } from '../../../src/core/membership/actor-epochs.ts'
import type { BucketSettings } from '../../../src/core/membership/bucket-settings.ts'
import type { ClusterView } from '../../../src/core/membership/cluster-view.ts'
import { KeyCoordinator } from '../../../src/dynamo/coordinator/key-coordinator.ts'
import { SharedFanOuts } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import { DotAllocator } from '../../../src/dynamo/coordinator/write/dot-allocator.ts'
import { Pauses } from '../../../src/dynamo/coordinator/at-most-once/pauses.ts'
import { afterMicrotasks } from '../../../src/dynamo/link/outbox.ts'
import type { Peers } from '../../../src/dynamo/link/peers.ts'
import { BootstrapState } from '../../../src/dynamo/replica/bootstrap-state.ts'
import { PartitionIndexes } from '../../../src/dynamo/replica/partition-index.ts'
import { registerReplicaHandlers } from '../../../src/dynamo/replica/peer-handlers.ts'
import { Replica } from '../../../src/dynamo/replica/replica.ts'
import { ReplicaService } from '../../../src/dynamo/replica/replica-service.ts'
import { HintStore } from '../../../src/dynamo/storage/hint-store.ts'
import { Storage } from '../../../src/dynamo/storage/storage.ts'
import { StorageState } from '../../../src/dynamo/storage/storage-state.ts'
import { brokenInvariant } from '../../../src/errors.ts'
import { keepHint } from '../../../src/server/node/hint-writes.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { WALL_EPOCH_MS } from '../../../src/simulator/machines/simulated-process.ts'
import type { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import type { Clock, Timer } from '../../../src/support/ports/clock.ts'
import { PeerRequests } from '../../../src/support/protocol/peer-requests.ts'
import { SILENT_LOGGER } from '../../../src/support/telemetry/log.ts'
import { CLOCK_BOUND_MS, type NodeName, NODES, PARTITIONS, RING } from './setup.ts'

/** What a node needs of its links. */
export interface Links extends Pick<Peers, 'ask' | 'reachable'> {
  readonly silent: ReadonlySet<string>
}

const HEDGE_MS = 250
const REACH_GRACE_MS = 500
const BYTES_MAX = 1 << 30
const LIMITS = { siblingsMax: 100, siblingBytesMax: BYTES_MAX, clockBoundMs: CLOCK_BOUND_MS }
const NOBODY: ReadonlySet<string> = new Set()
const NO_TIMER: Timer = { cancel() {} }
const NO_BYTES = new Uint8Array()

export class Node {
  readonly name: NodeName
  readonly storage: Storage
  readonly view: ClusterView
  readonly random: SeededRandom
  readonly links: Links
  /** The wall clock minus the true time. */
  offsetMs = 0
  process: Process
  readonly #time: VirtualTime

  constructor(name: NodeName, time: VirtualTime, settings: BucketSettings, links: Links) {
    this.name = name
    this.links = links
    this.random = new SeededRandom(name)
    this.#time = time
    const inForce = { settings, version: 0, isDeleted: false }
    this.view = {
      self: name,
      ring: RING,
      membersDigest: 'members',
      syncDigest: 'members',
      epochBounds: epochBoundsIn(1),
      isStreaming: false,
      participants: NODES,
      storageOf: (member) => member,
      settingsOf: () => inForce,
    }
    const clock = { now: () => this.wallMs, monotonic: () => time.now, after: () => NO_TIMER }
    const sizes = { segmentBytesMax: BYTES_MAX, checkpointBytesMin: BYTES_MAX, hintBytesMax: BYTES_MAX }
    this.storage = Storage.ofState(
      { disk: null, clock, random: this.random, logger: SILENT_LOGGER, bytesMax: BYTES_MAX, ...sizes },
      new StorageState(new HintStore(BYTES_MAX, clock.now)),
    )
    this.process = new Process(this, time)
  }

  get wallMs(): number {
    return WALL_EPOCH_MS + this.offsetMs + this.#time.now
  }

  /** Replaces the process, and with it all that the node has only in memory. */
  restart(): void {
    this.process.kill()
    this.process = new Process(this, this.#time)
  }
}

export class Process {
  readonly clock: Clock
  readonly hybrid: HybridClock = new HybridClock(CLOCK_BOUND_MS)
  readonly replica: Replica
  readonly service: ReplicaService
  readonly #node: Node
  readonly #time: VirtualTime
  readonly #pauses: Pauses
  readonly #linkListeners = new Set<(member: string, isReachable: boolean) => void>()
  /** The timers that have come due during the pause. Null unless the process is paused. */
  #overdue: (() => void)[] | null = null
  #isAlive = true
  #requests: PeerRequests | null = null
  #coordinator: KeyCoordinator | null = null

  constructor(node: Node, time: VirtualTime) {
    const { storage, view } = node
    this.#node = node
    this.#time = time
    this.clock = { now: () => node.wallMs, monotonic: () => time.now, after: (ms, run) => this.#after(ms, run) }
    // In place of its regular ticks, it gets one at either end of a pause.
    this.#pauses = new Pauses({ ...this.clock, after: () => NO_TIMER })
    this.replica = new Replica({
      storage,
      formats: VALUE_FORMATS,
      indexes: new PartitionIndexes(storage.memtable, () => PARTITIONS),
      bootstrap: new BootstrapState(storage),
      hybrid: this.hybrid,
      clock: this.clock,
      limits: LIMITS,
      isClockOff: () => false,
    })
    this.service = new ReplicaService({ clusterView: () => view, replica: this.replica, storage, serving: () => true })
  }

  get isPaused(): boolean {
    return this.#overdue !== null
  }

  get requests(): PeerRequests {
    return (this.#requests ??= this.#buildRequests())
  }

  get coordinator(): KeyCoordinator {
    return (this.#coordinator ??= this.#buildCoordinator())
  }

  hybridNow(): number {
    return this.hybrid.read(this.#node.wallMs)
  }

  /** Advances the hybrid clock to the time of a peer's frame. */
  observe(time: number): void {
    this.hybrid.observe(time, this.#node.wallMs, CLOCK_BOUND_MS)
  }

  onLinkChange(member: string, isReachable: boolean): void {
    if (!isReachable) this.replica.turns.onUnlinked(member)
    for (const listener of this.#linkListeners) listener(member, isReachable)
  }

  pause(): void {
    this.#overdue = []
    this.#pauses.start()
  }

  resume(): void {
    for (const run of this.#overdue ?? []) this.#time.after(0, run)
    this.#overdue = null
    this.#pauses.start()
    this.#pauses.stop()
  }

  kill(): void {
    this.#isAlive = false
  }

  #after(delayMs: number, callback: () => void): Timer {
    let isCancelled = false
    const run = (): void => {
      if (isCancelled || !this.#isAlive) return
      if (this.#overdue === null) callback()
      else this.#overdue.push(run)
    }
    const timer = this.#time.after(delayMs, run)
    return {
      cancel: () => {
        isCancelled = true
        timer.cancel()
      },
    }
  }

  #buildRequests(): PeerRequests {
    const tables = { membership: { table: null, encoded: NO_BYTES }, buckets: { message: NO_BYTES } }
    const requests = new PeerRequests({ serving: () => true, ...tables })
    registerReplicaHandlers(requests, {
      service: this.service,
      listHere: () => brokenInvariant('no client lists keys'),
    })
    return requests
  }

  #buildCoordinator(): KeyCoordinator {
    const { clock, hybrid, replica, service } = this
    const { view, storage, random, links } = this.#node
    const clusterView = (): ClusterView => view
    const peers: Peers = {
      ...links,
      slow: links.silent,
      declaredSlow: NOBODY,
      unwritable: NOBODY,
      catchingUp: NOBODY,
      distances: new Map(),
      lastHeardAt: () => null,
      request: () => brokenInvariant('a coordinator asks its replicas with callbacks'),
      onChange: (listener) => {
        this.#linkListeners.add(listener)
        return () => this.#linkListeners.delete(listener)
      },
    }
    const replicas = new Replicas({
      clusterView,
      peers,
      service,
      corrections: { sync: () => brokenInvariant('all nodes have the same members and settings') },
      catchUp: { isActive: false, isWaking: false },
      monotonic: () => clock.monotonic(),
      hybridNow: () => this.hybridNow(),
      schedule: afterMicrotasks,
      keysMin: 2,
    })
    peers.onChange((_member, isReachable) => isReachable && replicas.hedges.wake())
    return new KeyCoordinator({
      clusterView,
      replicas,
      hybrid,
      random,
      clock,
      exactClock: clock,
      pauses: this.#pauses,
      formats: VALUE_FORMATS,
      fanOuts: new SharedFanOuts(clock, HEDGE_MS, replicas.hedges),
      dotAllocator: new DotAllocator(random, () => view.epochBounds.epoch),
      clockBoundMs: CLOCK_BOUND_MS,
      hedgeMs: HEDGE_MS,
      reachGraceMs: REACH_GRACE_MS,
      readAllRate: 0,
      readRepair: true,
      keepHint: (write, target) => keepHint({ clusterView, storage, replica }, write, target),
      notServing: () => null,
      isClockConfirmed: () => true,
      mayHaveLost: () => false,
      onReadRepair: () => {},
      onFullyReplicated: () => {},
      inProgress: () => () => {},
    })
  }
}
