// Keeps the healing going: hints as soon as their home is back, rounds of anti-entropy with each peer in turn, collection behind them.
// Decides order and pace, counts what was done. What each piece does belongs to repair. Invariant: one round with a peer at a time.

import { MalformedBytes } from '../core/bytes.ts'
import type { ClusterView } from '../core/membership/cluster-view.ts'
import { QuorateError } from '../errors.ts'
import type { Traffic } from '../link/counters.ts'
import type { PeerLinks } from '../link/links.ts'
import type { AntiEntropy } from '../repair/anti-entropy.ts'
import type { ActorRetirement } from '../repair/actor-retirement.ts'
import type { TombstoneGc } from '../repair/tombstone-gc.ts'
import type { HintDelivery } from '../repair/hint-delivery.ts'
import type { PartitionHandoff } from '../repair/partition-handoff.ts'
import type { RebuildTracker } from '../repair/rebuild-tracker.ts'
import type { BootstrapState } from '../replica/bootstrap-state.ts'
import type { PartitionIndexes } from '../replica/partition-index.ts'
import type { Storage } from '../storage/storage.ts'
import type { Progress, RepairStatus } from './api.ts'
import type { Background } from './background.ts'
import type { NodeOptions } from './options.ts'

export interface RepairSchedulerDeps {
  readonly options: NodeOptions
  readonly background: Background
  readonly clusterView: () => ClusterView
  readonly storage: Storage
  readonly links: PeerLinks
  readonly bootstrap: BootstrapState
  readonly antiEntropy: AntiEntropy
  readonly rebuildTracker: RebuildTracker
  readonly handoff: HintDelivery
  readonly tombstoneGc: TombstoneGc
  readonly partitionHandoff: PartitionHandoff
  readonly actorRetirement: ActorRetirement
  readonly indexes: PartitionIndexes
  readonly readRepairs: () => number
}

interface PeerRounds {
  /** Of the last round that went through; null: none did. */
  lastAt: number | null
  differing: number
  /** Why the last round failed; null: it went through. */
  error: string | null
  failedAt: number
  /** Failures that were logged since the last round that went through. */
  readonly loggedErrors: Set<string>
}

/** A message may hold figures, so that each is another one: so many of one peer are logged. */
const LOGGED_ERRORS_MAX = 8

/**
 * Newcomers are mostly started together, and come some heartbeats apart. A round ends with the word that closes the set of changes: whoever
 * came after it would need a transition of his own, and much would move twice.
 */
const JOINING_NODES_BEATS = 4

const REPAIR_FRAMES = [
  'request.compare',
  'request.exchange',
  'request.tree',
  'reply.compare',
  'reply.exchange',
  'reply.tree',
]

/** Bytes of anti-entropy's frames, whoever began. */
function repairBytes(traffic: ReadonlyMap<string, Traffic>): number {
  return REPAIR_FRAMES.reduce((sum, label) => sum + (traffic.get(label)?.bytes ?? 0), 0)
}

export class RepairScheduler {
  readonly #deps: RepairSchedulerDeps
  readonly #peers = new Map<string, PeerRounds>()
  #rounds = 0
  #comparisons = 0
  #keysRepaired = 0
  #failures = 0
  /** Since when members that were never compared are overdue. */
  #begunAt: number | null = null
  #round: Promise<readonly string[]> | null = null
  /** Hints on their way, by target. */
  readonly #delivering = new Map<string, Promise<void>>()

  constructor(deps: RepairSchedulerDeps) {
    this.#deps = deps
  }

  begin(): void {
    const { options, background, links, tombstoneGc, bootstrap, partitionHandoff, actorRetirement, clusterView } =
      this.#deps
    const { timings, repairOptions } = options
    this.#begunAt = options.clock.monotonic()
    if (repairOptions.handoff) {
      background.every('hints', timings.hintIntervalMs, () => {
        background.own(this.#deliverAll())
        return Promise.resolve()
      })
      links.onChange((_member, reachable) => {
        if (reachable) background.wake('hints')
      })
    }
    background.every('moving out', timings.heartbeatMs, (signal) => partitionHandoff.pass(signal))
    if (repairOptions.antiEntropy) {
      background.every('anti-entropy', timings.antiEntropyIntervalMs, async () => void (await this.#roundWithAll()))
      let beatsWithJoiningNodes = 0
      background.every('filling', timings.heartbeatMs, async () => {
        beatsWithJoiningNodes = clusterView().ring.hasJoiningNodes ? beatsWithJoiningNodes + 1 : 0
        const mayMoreCome =
          beatsWithJoiningNodes > 0 && beatsWithJoiningNodes <= JOINING_NODES_BEATS && !bootstrap.isOfStorage
        if (bootstrap.isActive && !mayMoreCome) await this.#roundWithAll()
      })
      background.every('closing lives', timings.heartbeatMs, async () => {
        // Not for ever while somebody is away: the era cannot end without him.
        if ((await actorRetirement.pass()) === 'needs-sync' && this.#areAllReachable) await this.#roundWithAll()
      })
      background.every('collection', timings.purgeIntervalMs, (signal) => tombstoneGc.pass(signal))
    }
  }

  /** Until replicas have retired the same actors they send each other whole key states instead of digests, so this must not wait. */
  onMembersChanged(): void {
    this.#deps.background.wake('closing lives')
  }

  /** A round with every reachable peer, trees made anew from the data, then a pass of collection. Resolves with what failed. */
  async repairNow(signal: AbortSignal): Promise<readonly string[]> {
    const { storage, indexes, tombstoneGc } = this.#deps
    for (const partition of storage.partitions()) indexes.forget(partition)
    await this.#deliverAll()
    const failed = await this.#roundWithAll()
    await tombstoneGc.pass(signal)
    return failed
  }

  get #areAllReachable(): boolean {
    const { links, clusterView } = this.#deps
    const { ring, self } = clusterView()
    return ring.members.every((member) => member === self || links.reachable(member))
  }

  #roundWithAll(): Promise<readonly string[]> {
    this.#round ??= this.#roundsInTurn().finally(() => {
      this.#round = null
    })
    return this.#round
  }

  async #roundsInTurn(): Promise<readonly string[]> {
    const { links, options, antiEntropy } = this.#deps
    const { ring, self, participants } = this.#deps.clusterView()
    const failed: string[] = []
    this.#rounds++
    const others = ring.members.filter((member) => member !== self)
    for (const peer of this.#peers.keys()) if (!others.includes(peer)) this.#peers.delete(peer)
    // Those who are being removed have nothing to say.
    if (!others.some((member) => participants.includes(member))) await antiEntropy.roundAlone()
    // Not everybody begins with the same peer.
    const from = Math.floor(options.random.next() * others.length)
    for (const peer of [...others.slice(from), ...others.slice(0, from)]) {
      if (!links.reachable(peer)) continue
      try {
        const outcome = await antiEntropy.round(peer)
        this.#comparisons++
        this.#keysRepaired += outcome.keysMerged
        const lastAt = options.clock.monotonic()
        this.#peers.set(peer, {
          lastAt,
          differing: outcome.differing,
          error: null,
          failedAt: 0,
          loggedErrors: new Set(),
        })
      } catch (error) {
        // One peer that is away, or says what nobody understands, must not keep the others from being healed.
        if (!(error instanceof QuorateError || error instanceof MalformedBytes)) throw error
        this.#failed(peer, error)
        failed.push(`${peer}: ${error.message}`)
        if (error instanceof QuorateError && error.code === 'storage-failed') return failed
      }
    }
    return failed
  }

  #failed(peer: string, error: QuorateError | MalformedBytes): void {
    const { clock, logger } = this.#deps.options
    const { lastAt = null, differing = 0, loggedErrors = new Set<string>() } = this.#peers.get(peer) ?? {}
    this.#failures++
    this.#peers.set(peer, { lastAt, differing, error: error.message, failedAt: clock.monotonic(), loggedErrors })
    // A link that went away is logged as such, by whoever saw it.
    const isGone = error instanceof QuorateError && error.code === 'closed'
    if (isGone || loggedErrors.has(error.message) || loggedErrors.size >= LOGGED_ERRORS_MAX) return
    loggedErrors.add(error.message)
    logger.warn({ peer, error: error.message }, 'comparing with a peer failed; told once, tried again and again')
  }

  get #lastError(): string | null {
    const failing = [...this.#peers].filter(([, { error }]) => error !== null)
    const last = failing.sort(([, a], [, b]) => b.failedAt - a.failedAt)[0]
    return last === undefined ? null : `${last[0]}: ${last[1].error}`
  }

  /** To each for itself: who is slow, or gets ever more, holds up nobody else. */
  async #deliverAll(): Promise<void> {
    await Promise.all(
      this.#deps.storage.hints.targets().map((target) => {
        const running =
          this.#delivering.get(target) ?? this.#deliver(target).finally(() => this.#delivering.delete(target))
        this.#delivering.set(target, running)
        return running
      }),
    )
  }

  /** As long as the target takes them and some are left. */
  async #deliver(target: string): Promise<void> {
    const { handoff, links, clusterView } = this.#deps
    // This node may owe itself one: its own copy refused what another home took.
    const here = target === clusterView().self
    for (let more = true; more && (here || links.reachable(target));) more = await handoff.deliver(target)
  }

  get progress(): Progress {
    const { bootstrap, rebuildTracker, partitionHandoff } = this.#deps
    const { partitions, keys, bytes } = rebuildTracker.progress
    // Before the first comparison nobody knows how many there are.
    const open = bootstrap.isActive ? Math.max(1, rebuildTracker.openPartitions) : 0
    return { open, done: partitions, keys, bytes, leaving: partitionHandoff.left }
  }

  status(): RepairStatus {
    const { links, options, tombstoneGc, clusterView } = this.#deps
    const now = options.clock.monotonic()
    const { ring, self } = clusterView()
    const oldestAt = ring.members
      .filter((member) => member !== self)
      .map((member) => this.#peers.get(member)?.lastAt ?? this.#begunAt ?? now)
      .reduce<number | null>((least, at) => Math.min(least ?? at, at), null)
    return {
      running: this.#round !== null,
      rounds: this.#rounds,
      filling: this.progress.open,
      comparisons: this.#comparisons,
      keysRepaired: this.#keysRepaired,
      bytesSent: repairBytes(links.counters.sent),
      bytesReceived: repairBytes(links.counters.received),
      readRepairs: this.#deps.readRepairs(),
      collected: tombstoneGc.purged,
      oldestComparisonMs: oldestAt === null ? null : Math.round(now - oldestAt),
      roundFailures: this.#failures,
      peers: [...this.#peers].map(([node, { lastAt, differing, error }]) => ({
        node,
        lastRoundMs: lastAt === null ? null : Math.round(now - lastAt),
        differing,
        error,
      })),
      lastError: this.#lastError,
    }
  }
}
