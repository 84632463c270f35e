// Implements `NodeApi` for the HTTP server, tests and the simulator, by delegating to the components (`components.ts`)
// and the lifecycle (`lifecycle.ts`). Until the node has joined a cluster, status calls fail with what it is waiting
// for.

import type { BucketPrecondition } from '../../dynamo/cluster/bucket-catalog.ts'
import type { DeletionOptions } from '../../dynamo/cluster/bucket-deletion.ts'
import type { Sealer } from '../../core/causality/context-token.ts'
import {
  type BucketSettings,
  cacheSettingIn,
  changesNothing,
  level2SettingIn,
} from '../../core/membership/bucket-settings.ts'
import type { Change } from '../../core/membership/changes.ts'
import { QuorateError } from '../../errors.ts'
import { TAIL_BYTES_MIN } from '../../core/bytes.ts'
import { afterMicrotasks } from '../../dynamo/link/outbox.ts'
import type { Coordinator } from '../../dynamo/coordinator/calls.ts'
import { sleep } from '../../support/ports/clock.ts'
import type {
  BucketSize,
  ClusterStatus,
  HintStatus,
  HotKeyReport,
  KeyPlacement,
  RepairOutcome,
  RepairStatus,
  TransfersStatus,
  RingStatus,
} from '../../support/schemas/status.ts'
import type {
  AllBuckets,
  BucketOutcome,
  BucketState,
  CancelOutcome,
  ChangesOptions,
  ChangesOutcome,
  DeleteBucketOutcome,
  DevLinks,
  DevRepairSwitches,
  FirstWriteOutcome,
  KeyEstimate,
  ListedBucket,
  MembersOutcome,
  MembersOverview,
  NewBucketMode,
  NodeApi,
  Readiness,
  ReadinessChecks,
  RevisionFloorOutcome,
  WatchListener,
} from './api.ts'
import { listAllBuckets } from './status/bucket-listing.ts'
import { bucketSize } from './status/bucket-size.ts'
import { guardedChange } from './membership/change-guard.ts'
import { EventLog } from './status/event-log.ts'
import { FirstWrites } from './first-writes.ts'
import { hotKeyReport } from './status/hot-key-report.ts'
import { estimateKeys } from './status/key-estimate.ts'
import { NodeLifecycle } from './lifecycle.ts'
import type { NodeOptions } from './options.ts'
import { overviewOf } from './status/overview.ts'
import { publicStats } from './status/public-stats.ts'
import { FirstQuorum, whyIncomplete, whyNoQuorum } from './status/readiness.ts'
import { cancelReplacement } from './membership/replacement-cancel.ts'
import { createSealer } from './sealer.ts'
import { tracedCoordinator } from './spans.ts'
import { clusterStatus, keyPlacement, ringStatus } from './status/status.ts'
import {
  askAboutScript,
  pollStalls,
  progressOf,
  withBootstrapping,
  withBootstrappingReplicas,
} from './status/member-poll.ts'
import type { ScriptRequest } from '../../support/protocol/messages.ts'
import type { Components } from './components.ts'
import { MERGE_POLICIES } from '../../core/causality/merge-policy.ts'
import { LEVEL_OF } from '../../core/feature-levels.ts'
import { hintStatus } from './status/hint-status.ts'
import { waitsOf } from './status/waits.ts'

/** How long an operator's request waits for this node to become eligible to propose a membership change. */
const PROPOSE_WITHIN_MS = 5000

export class QuorateNode implements NodeApi {
  readonly name: string
  readonly version: string
  readonly sealer: Sealer
  readonly lifecycle: NodeLifecycle
  readonly #options: NodeOptions
  readonly #firstQuorum: FirstQuorum
  #eventLog: EventLog | null = null
  #firstWrites: FirstWrites | null = null
  #traced: Coordinator | null = null
  #hotKeyPoll: Promise<HotKeyReport> | null = null
  #completenessPoll: Promise<string | null> | null = null
  #overviewPoll: Promise<MembersOverview> | null = null

  constructor(options: NodeOptions) {
    this.#options = options
    this.name = options.name
    this.version = options.version
    this.lifecycle = new NodeLifecycle(options)
    this.#firstQuorum = new FirstQuorum(this.lifecycle)
    this.sealer = createSealer(() => this.clusterId ?? '', options.secrets)
    this.lifecycle.onServing((components) => {
      const { clock, eventCheckMs } = options
      if (eventCheckMs === undefined) return
      const log = (this.#eventLog = new EventLog(components, clock, () => this.cluster()))
      this.lifecycle.background.every('events', eventCheckMs, () => log.check())
    })
  }

  get coordinator(): Coordinator {
    const { coordinator } = this.#opened()
    const { tracer } = this.#options
    return tracer === undefined ? coordinator : (this.#traced ??= tracedCoordinator(coordinator, tracer, this.name))
  }

  watch(subject: { readonly bucket: string; readonly key: string }, listener: WatchListener): () => void {
    return this.#opened().watches.watch(subject, listener)
  }

  changes(options: ChangesOptions): Promise<ChangesOutcome> {
    return this.#opened().changes(options)
  }

  endOfTurn(flush: () => void): void {
    ;(this.#options.schedule ?? afterMicrotasks)(flush)
  }

  get largestValueBytes(): number {
    return this.lifecycle.components?.storage.memtable.largestValueBytes ?? TAIL_BYTES_MIN
  }

  get clusterId(): string | null {
    return this.lifecycle.components?.membership.table?.clusterId ?? null
  }

  /** Exposed for the simulator's checkers. */
  get components(): Components | null {
    return this.lifecycle.components
  }

  get isRecovered(): boolean {
    return this.lifecycle.components !== null
  }

  readiness(): Readiness {
    return this.lifecycle.readiness()
  }

  async whyNotReady({ quorum, joined, complete }: ReadinessChecks): Promise<string | null> {
    const readiness = this.readiness()
    if (!readiness.ready) return readiness.reason
    const whyNotJoined = this.#firstQuorum.whyNotYet(this.#opened())
    if (joined && whyNotJoined !== null) return whyNotJoined
    const reason = quorum ? whyNoQuorum(this.#opened()) : null
    if (reason !== null || !complete) return reason
    // The probe needs no token, so concurrent callers share one poll.
    return (this.#completenessPoll ??= whyIncomplete(this.#opened()).finally(() => (this.#completenessPoll = null)))
  }

  readonly knownMembersBelow = (level: number): readonly string[] =>
    this.lifecycle.components?.featureLevels.knownMembersBelow(level) ?? []

  nowMs(): number {
    return this.#options.clock.now()
  }

  listBuckets(): readonly ListedBucket[] {
    const { buckets } = this.#opened()
    return [...buckets.configured.keys()].sort().map((name) => ({ name, ...buckets.stateOf(name) }))
  }

  async listAllBuckets(salvage: boolean = false): Promise<AllBuckets> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    return listAllBuckets(this.#opened(), this.#options.timings.repairBudgetMs, salvage)
  }

  getBucket(bucket: string): BucketState {
    return this.#opened().buckets.stateOf(bucket)
  }

  generationOf(bucket: string): number {
    return this.#opened().buckets.generationOf(bucket)
  }

  async putBucket(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: BucketPrecondition,
  ): Promise<BucketOutcome> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    const { buckets, featureLevels, atomic } = this.#opened()
    const newest = level2SettingIn(changes)
    const feature = newest ?? (changes.conflict && MERGE_POLICIES[changes.conflict].feature) ?? cacheSettingIn(changes)
    const { settings, configured, reserved = false } = buckets.stateOf(bucket)
    const isKnown = changesNothing({ settings, configured: configured || reserved }, changes)
    const members = isKnown
      ? []
      : featureLevels.membersBelow(newest === undefined ? LEVEL_OF.bucketModes : LEVEL_OF.storageSettings)
    if (feature !== undefined && members.length > 0) return { type: 'upgrade-required', feature, members }
    const outcome = await buckets.change(bucket, changes, precondition)
    if (outcome.type === 'ok' && outcome.settings.conflict === 'atomic') await atomic.learnFloor(bucket)
    return outcome
  }

  async prepareFirstWrite(bucket: string, mode: NewBucketMode | null, timeoutMs: number): Promise<FirstWriteOutcome> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    const { clock, timings } = this.#options
    this.#firstWrites ??= new FirstWrites(this, this.#opened(), clock, timings.failureTimeoutMs)
    return this.#firstWrites.prepare(bucket, mode, timeoutMs)
  }

  deleteBucket(bucket: string, options?: DeletionOptions): Promise<DeleteBucketOutcome> {
    return this.#dropKeys(bucket, 'delete', options)
  }

  clearBucket(bucket: string, options?: DeletionOptions): Promise<DeleteBucketOutcome> {
    return this.#dropKeys(bucket, 'clear', options)
  }

  async #dropKeys(
    bucket: string,
    kind: 'delete' | 'clear',
    options: DeletionOptions = {},
  ): Promise<DeleteBucketOutcome> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    const { buckets, atomic } = this.#opened()
    const outcome = await buckets.delete(bucket, kind, options)
    if (outcome.type === 'deleted') await atomic.learnFloor(bucket)
    return outcome
  }

  async revisionFloor(raiseTo?: number): Promise<RevisionFloorOutcome> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    const { atomic, featureLevels } = this.#opened()
    const members = raiseTo === undefined ? [] : featureLevels.membersBelow(LEVEL_OF.generationFloors)
    if (members.length > 0) return { type: 'upgrade-required', feature: 'raising revisions', members }
    const { highest, missed } = await atomic.floors.ofCluster(raiseTo ?? null)
    if (raiseTo !== undefined && missed.length > 0) return { type: 'members-unreachable', members: missed }
    return { type: 'ok', floor: highest }
  }

  async changeMembers(changes: readonly Change[], isMade: boolean): Promise<MembersOutcome> {
    if (isMade && this.lifecycle.whyNotServing() === null && !(await this.#waitUntilMayPropose()))
      return { type: 'not-serving', detail: 'this node holds no data yet: ask a member that does' }
    const why = this.lifecycle.whyNotServing()
    const { table } = this.#opened().membership
    if (why !== null || !table) return { type: 'not-serving', detail: why ?? 'this node is not part of a cluster yet' }
    if (isMade && table.transitions.isBeingRemoved(this.name))
      return { type: 'not-serving', detail: 'this node is being removed: ask another member' }
    const outcome = await guardedChange(this.#opened(), this.#options, table, changes, isMade)
    return outcome ?? this.changeMembers(changes, isMade)
  }

  async cancelReplacement(member: string): Promise<CancelOutcome> {
    const why = this.lifecycle.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    return cancelReplacement(this.#opened(), this.#options, member)
  }

  /**
   * A joining node may propose changes only once it holds data. In a small cluster that takes a moment, so wait
   * briefly.
   */
  async #waitUntilMayPropose(): Promise<boolean> {
    const { clock, timings } = this.#options
    const { membership } = this.#opened()
    const until = clock.monotonic() + PROPOSE_WITHIN_MS
    const mayPropose = (): boolean => membership.table?.transitions.mayPropose(this.name) === true
    while (!mayPropose() && this.lifecycle.whyNotServing() === null && clock.monotonic() < until)
      await sleep(clock, timings.heartbeatMs / 10)
    return mayPropose()
  }

  cluster(): ClusterStatus {
    return clusterStatus(this.#joined(), this.#options)
  }

  waits(): readonly string[] {
    return waitsOf(this.#opened())
  }

  ring(n?: number): RingStatus {
    return ringStatus(this.#joined(), n)
  }

  place(bucket: string, key: string): KeyPlacement {
    return keyPlacement(this.#joined(), bucket, key)
  }

  hints(): HintStatus {
    return hintStatus(this.#opened(), this.#options)
  }

  /** Concurrent callers share one poll, so that they cannot multiply the peer traffic. */
  hotKeys(): Promise<HotKeyReport> {
    return (this.#hotKeyPoll ??= hotKeyReport(this.#joined()).finally(() => {
      this.#hotKeyPoll = null
    }))
  }

  /** Shares its poll, like `hotKeys`. */
  overview(): Promise<MembersOverview> {
    const own = (): Omit<MembersOverview, 'reports'> => ({
      cluster: this.cluster(),
      events: this.#eventLog?.events ?? [],
    })
    return (this.#overviewPoll ??= overviewOf(this.#joined(), own).finally(() => {
      this.#overviewPoll = null
    }))
  }

  async transfers(): Promise<TransfersStatus> {
    const components = this.#joined()
    const { repairBudgetMs } = this.#options.timings
    const names = components.membership.table?.names ?? []
    const stalls = pollStalls(components, repairBudgetMs)
    const nodes = await Promise.all(
      names.map(async (node) => ({ node, progress: await progressOf(components, node, repairBudgetMs) })),
    )
    const { change, replacements } = this.cluster()
    return { change, replacements, nodes, warnings: await stalls }
  }

  async pollCluster(): Promise<ClusterStatus> {
    const components = this.#opened()
    const { heartbeatMs } = this.#options.timings
    const [status, stalls] = await Promise.all([
      withBootstrapping(components.links, this.cluster(), heartbeatMs),
      pollStalls(components, heartbeatMs),
    ])
    return { ...status, warnings: [...status.warnings, ...stalls] }
  }

  pollPlacement(bucket: string, key: string): Promise<KeyPlacement> {
    return withBootstrappingReplicas(this.#joined(), this.place(bucket, key), bucket, this.#options.timings.heartbeatMs)
  }

  askAboutScript(request: ScriptRequest): Promise<Uint8Array | null> {
    const { components } = this.lifecycle
    return components ? askAboutScript(components, request, this.#options.timings.heartbeatMs) : Promise.resolve(null)
  }

  estimateKeys(bucket: string): KeyEstimate {
    return estimateKeys(this.#joined(), bucket, this.nowMs())
  }

  async bucketSize(bucket: string): Promise<BucketSize> {
    return bucketSize(this.#joined(), bucket, this.nowMs())
  }

  repairStatus(): RepairStatus {
    return this.#opened().repairScheduler.status()
  }

  async repairNow(): Promise<RepairOutcome> {
    const { repairScheduler } = this.#opened()
    const failed = await repairScheduler.repairNow(this.lifecycle.background.signal)
    return { ...repairScheduler.status(), failed }
  }

  peers(): readonly { readonly name: string; readonly reachable: boolean }[] {
    const { membership, links } = this.#opened()
    return membership.peers
      .filter(({ name }) => name !== this.name)
      .map(({ name }) => ({ name, reachable: links.reachable(name) }))
  }

  stats(): Record<string, unknown> {
    return publicStats(this.#opened(), this.lifecycle, this.#options.limits.bytesMax)
  }

  get devLinks(): ((given: DevLinks) => void) | null {
    if (!this.#options.dev) return null
    return ({ cut, delayMs, dropRate }) => {
      const { links, membership } = this.#opened()
      const isCut = (member: string): boolean =>
        cut.some(([a, b]) => (a === this.name && b === member) || (b === this.name && a === member))
      for (const member of membership.table?.names ?? []) links.cut(member, isCut(member))
      links.impair(delayMs, dropRate)
    }
  }

  get devRepair(): DevRepairSwitches | null {
    if (!this.#options.dev) return null
    return {
      get: () => this.#opened().repairSwitches.current,
      set: (wanted) => this.#opened().repairSwitches.set(wanted),
    }
  }

  #opened(): Components {
    if (!this.lifecycle.components) throw new QuorateError('closed', 'this node has not started yet')
    return this.lifecycle.components
  }

  /** Returns the components. Until the node has joined, throws with the same reason that /readyz reports. */
  #joined(): Components {
    const components = this.#opened()
    if (!components.membership.table) throw new QuorateError('cluster', this.lifecycle.whyNotServing() ?? 'starting')
    return components
  }
}
