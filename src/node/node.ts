// One node as HTTP, tests and the simulator see it: its answers are its rooms' (`rooms.ts`), as long as it lives (`life.ts`). Decides nothing that
// a room could. Invariant: before the cluster is known whoever asks for it hears what is being waited for.

import { bucketDefaults } from '../cluster/cluster-view.ts'
import type { Sealer } from '../core/causality/context-token.ts'
import type { BucketSettings } from '../core/membership/bucket-settings.ts'
import { type Change, isChange } from '../core/membership/changes.ts'
import type { Directory } from '../core/membership/directory.ts'
import { QuorateError } from '../errors.ts'
import type { Coordinator } from '../coordinator/operations.ts'
import { sleep } from '../ports/clock.ts'
import type {
  BucketOutcome,
  BucketState,
  ClusterStatus,
  DevLinks,
  HintStatus,
  KeyPlacement,
  MembersOutcome,
  NodeApi,
  Readiness,
  RepairOutcome,
  RepairStatus,
  TransfersStatus,
  RingStatus,
} from './api.ts'
import { NodeLife } from './life.ts'
import { planOf, unknownIn, whoStays } from './member-changes.ts'
import type { NodeOptions } from './options.ts'
import { publicStats } from './public-stats.ts'
import { createSealer } from './sealer.ts'
import { clusterStatus, hintStatus, keyPlacement, ringStatus } from './status.ts'
import { progressOf, type SurveyParts, withFilling, withFillingReplicas } from './survey.ts'
import type { Rooms } from './rooms.ts'

/** For somebody who waits for the answer. */
const SAY_WITHIN_MS = 5000

export class QuorateNode implements NodeApi {
  readonly name: string
  readonly version: string
  readonly sealer: Sealer
  readonly life: NodeLife
  readonly #options: NodeOptions

  constructor(options: NodeOptions) {
    this.#options = options
    this.name = options.name
    this.version = options.version
    this.life = new NodeLife(options)
    this.sealer = createSealer(() => this.clusterId ?? '', options.secrets)
  }

  get coordinator(): Coordinator {
    return this.#opened().coordinator
  }

  get clusterId(): string | null {
    return this.life.rooms?.membership.table?.clusterId ?? null
  }

  /** The rooms, for the simulator's checkers. */
  get rooms(): Rooms | null {
    return this.life.rooms
  }

  get isRecovered(): boolean {
    return this.life.rooms !== null
  }

  readiness(): Readiness {
    return this.life.readiness()
  }

  nowMs(): number {
    return this.#options.clock.now()
  }

  listBuckets(): readonly { readonly name: string; readonly settings: BucketSettings; readonly configured: boolean }[] {
    const { buckets } = this.#opened()
    return [...buckets.configured.keys()]
      .sort()
      .map((name) => ({ name, settings: buckets.settingsOf(name).settings, configured: true }))
  }

  getBucket(bucket: string): BucketState {
    const { buckets } = this.#opened()
    return { settings: buckets.settingsOf(bucket).settings, configured: buckets.configured.has(bucket) }
  }

  async putBucket(
    bucket: string,
    changes: Partial<BucketSettings>,
    precondition?: (current: BucketState) => boolean,
  ): Promise<BucketOutcome> {
    const why = this.life.whyNotServing()
    if (why !== null) return { type: 'not-serving', detail: why }
    return this.#opened().buckets.change(bucket, changes, precondition)
  }

  async changeMembers(changes: readonly Change[], isMade: boolean): Promise<MembersOutcome> {
    if (isMade && this.life.whyNotServing() === null && !(await this.#hasSay()))
      return { type: 'not-serving', detail: 'this node holds no data yet: ask a member that does' }
    const why = this.life.whyNotServing()
    const { membership, reachability, buckets } = this.#opened()
    const { table } = membership
    if (why !== null || !table) return { type: 'not-serving', detail: why ?? 'this node is not part of a cluster yet' }
    const name = unknownIn(table, changes)
    if (name !== null) return { type: 'unknown-member', name }
    const odd = changes.find((change) => !isChange(change))
    if (odd) return { type: 'bad-change', name: odd.name }
    const isThere = (member: string): boolean => ['here', 'others'].includes(reachability.from(member))
    const inUse = [...buckets.configured.values()].map(({ settings }) => settings)
    const plan = await planOf(table, changes, [bucketDefaults(membership), ...inUse], isThere, this.#options.clock)
    if (!isMade) return { type: 'ok', plan }
    // What it risks was judged by members that have changed meanwhile.
    if (membership.table?.digest !== table.digest) return this.changeMembers(changes, isMade)
    const isForced = changes.every((change) => change.type !== 'remove' || change.isForced)
    const [partitions, stays] = [plan.quorumsAtRisk, whoStays(table, changes)]
    if (stays !== null || (partitions > 0 && !isForced)) return { type: 'quorum-at-risk', partitions, stays }
    for (const change of changes) await membership.propose(change)
    return { type: 'ok', plan }
  }

  /** Who has just come may change something once it holds data, which is soon where there is little. */
  async #hasSay(): Promise<boolean> {
    const { clock, timings } = this.#options
    const { membership } = this.#opened()
    const until = clock.monotonic() + SAY_WITHIN_MS
    const hasSay = (): boolean => membership.table?.transitions.mayPropose(this.name) === true
    while (!hasSay() && this.life.whyNotServing() === null && clock.monotonic() < until)
      await sleep(clock, timings.heartbeatMs / 10)
    return hasSay()
  }

  cluster(): ClusterStatus {
    return clusterStatus({ ...this.#joined(), clock: this.#options.clock, self: this.#options })
  }

  ring(n?: number): RingStatus {
    return ringStatus(this.#known(), n ?? bucketDefaults(this.#opened().membership).n)
  }

  place(bucket: string, key: string): KeyPlacement {
    const { links, replica } = this.#opened()
    return keyPlacement(this.#known(), bucket, key, (member) => links.reachable(member), replica)
  }

  hints(): HintStatus {
    const { storage, links } = this.#opened()
    const { hintBytesMax } = this.#options.limits
    return hintStatus(storage.hints.stats(), hintBytesMax, this.nowMs(), (member) => links.reachable(member))
  }

  async transfers(): Promise<TransfersStatus> {
    const { membership } = this.#joined()
    const names = membership.table?.names ?? []
    const survey = this.#survey(this.#options.timings.healingBudgetMs)
    const nodes = await Promise.all(names.map(async (node) => ({ node, progress: await progressOf(node, survey) })))
    const { change, replacements } = this.cluster()
    return { change, replacements, nodes }
  }

  surveyCluster(): Promise<ClusterStatus> {
    return withFilling(this.cluster(), this.#survey(this.#options.timings.heartbeatMs))
  }

  surveyPlace(bucket: string, key: string): Promise<KeyPlacement> {
    const survey = this.#survey(this.#options.timings.heartbeatMs)
    return withFillingReplicas(this.place(bucket, key), bucket, this.#known(), survey)
  }

  #survey(budgetMs: number): SurveyParts {
    const { links, healer } = this.#opened()
    return { links, self: this.name, progress: () => healer.progress, budgetMs }
  }

  repairStatus(): RepairStatus {
    return this.#opened().healer.status()
  }

  async repairNow(): Promise<RepairOutcome> {
    const { healer } = this.#opened()
    const failed = await healer.repairNow(this.life.background.signal)
    return { ...healer.status(), failed }
  }

  peers(): readonly { readonly name: string; readonly reachable: boolean }[] {
    const { membership, links } = this.#opened()
    return membership.peers
      .filter(({ name }) => name !== this.name)
      .map(({ name }) => ({ name, reachable: links.reachable(name) }))
  }

  stats(): Record<string, unknown> {
    const { storage, links, healer } = this.#opened()
    return publicStats({
      storage,
      dataBytesMax: this.#options.limits.bytesMax,
      links: links.status(),
      linkCounters: links.counters,
      replicationLatency: this.life.toLastHome,
      repair: healer.status(),
      clockOffsetMs: this.life.clockWatch.offsetMs,
      requestsInFlight: this.life.inFlight,
    })
  }

  get devLinks(): ((given: DevLinks) => void) | null {
    if (!this.#options.dev) return null
    return ({ cut, delayMs, dropRate }) => {
      const { links, membership } = this.#opened()
      for (const member of membership.table?.names ?? []) {
        links.cut(
          member,
          cut.some(([a, b]) => (a === this.name && b === member) || (b === this.name && a === member)),
        )
      }
      links.impair(delayMs, dropRate)
    }
  }

  #opened(): Rooms {
    if (!this.life.rooms) throw new QuorateError('closed', 'this node has not started yet')
    return this.life.rooms
  }

  /** Before that, whoever asks hears what is waited for, as from /readyz. */
  #joined(): Rooms {
    const rooms = this.#opened()
    if (!rooms.membership.table) throw new QuorateError('cluster', this.life.whyNotServing() ?? 'starting')
    return rooms
  }

  #known(): Directory {
    return this.#joined().directory()
  }
}
