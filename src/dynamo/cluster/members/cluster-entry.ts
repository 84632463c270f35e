// How a node becomes a member: it forms a cluster with the other initial members, asks to join an existing cluster, or
// replaces a known member with a new storage. This ends with the node's first member table; `membership.ts` takes over
// from there.
//
// `EntryState` has the steps. A node that joins takes all but `replacing`, and an initial member goes straight from
// `searching` to `entered`:
//
//   searching → linking → asking → replacing → entered
//
// An empty directory may mean a first start or a lost disk. So a node forms a cluster only after it has listened for
// long enough that any former peer has dialed it again. If one does, the node replaces its old storage instead. No
// peer can dial a node whose address has changed too, so silence proves nothing: a node that only rejoins then stops.
//
// Invariants: a frozen formation view is durable before it is published. A node whose frozen view can no longer form a
// cluster stops and restarts with a new storage identity.

import {
  decodeFormationView,
  encodeFormationView,
  type FormationView,
} from '../../../core/membership/formation-view.ts'
import { ClusterFormation, type FormationStatus, type RefusedCandidate } from '../../../core/membership/formation.ts'
import type { Identity } from '../../../core/membership/identity.ts'
import type { ClusterParams, MemberTable } from '../../../core/membership/member-table.ts'
import { pendingRemovals } from '../../../core/removal/replacements.ts'
import { ExcludedError, NoClusterError, QuorateError } from '../../../errors.ts'
import type { SeedAnswers } from '../../link/dialing.ts'
import type { Storage } from '../../storage/storage.ts'
import type { PeerPresence } from './admission.ts'
import { PersistentRefusal } from './persistent-refusal.ts'
import type { Newcomer } from './strangers.ts'
import type { Table } from './table-encoding.ts'

export interface ClusterEntryDeps extends Pick<PeerPresence, 'linkedStorageOf'> {
  readonly storage: Storage
  readonly self: Identity
  readonly params: ClusterParams
  /** How many initial members to wait for; null to join an existing cluster. */
  readonly expect: number | null
  /** Whether a sole initial member with an empty storage stops, instead of forming a cluster, if no former peer calls. */
  readonly onlyRejoins?: boolean
  readonly seeds: SeedAnswers
  /** How long this node listens for former peers before it forms a cluster. */
  readonly formerPeersWaitMs: number
  readonly monotonic: () => number
  /** The failure timeout: a member that has been silent for this long is considered down. */
  readonly silenceMs: number
  /** The formation view is frozen once no new initial member has appeared for this long. */
  readonly debounceMs: number
  /** Called when this node cannot be part of the cluster and must stop. */
  readonly onFatal: (error: QuorateError) => void
  /**
   * Called when this storage replaces a member's earlier one, to mark all partitions for a rebuild. Resolves once that
   * is durable.
   */
  readonly onNewStorage: () => Promise<void>
  /** Gives the storage a new identity, effective at the next start. Resolves once that is durable. */
  readonly resetIdentity: () => Promise<void>
}

/** The callbacks and state that `Membership` provides. */
export interface ClusterEntryHooks {
  /** Tracks refusals from members that still reach another node under this node's name. */
  readonly nameTaken: PersistentRefusal
  /** This node's identity with the weight and zone that it asks for. */
  readonly identityToJoin: (cluster: MemberTable) => Identity
  /** The formation view has changed and must be sent to the peers. */
  readonly onView: () => void
  /** This node is now in the table. `before` is the member that it replaces, if any. */
  readonly enter: (table: MemberTable, before: Identity | undefined) => void
}

const FORMATION_VIEW_KEY = 'founding'

/**
 * `cluster` is the table of an existing cluster that does not list this node's name, or lists it with another storage.
 */
type EntryState =
  /** No cluster is known. An initial member tries to form one meanwhile. */
  | { readonly step: 'searching'; readonly cluster: null }
  /** This node waits for links to the members. `foundAt` is the monotonic time at which it discovered the cluster. */
  | { readonly step: 'linking'; readonly cluster: MemberTable; readonly foundAt: number }
  /** This node asks the members to add it. */
  | { readonly step: 'asking'; readonly cluster: MemberTable }
  /** The cluster lists this name, and the storage is being marked for a rebuild. `asking` may have been skipped. */
  | { readonly step: 'replacing'; readonly cluster: MemberTable; readonly hasAsked: boolean }
  /** `Membership` has the table. The cluster is kept for the calls that were still waiting for the disk. */
  | { readonly step: 'entered'; readonly cluster: MemberTable | null }

export class ClusterEntry {
  readonly #deps: ClusterEntryDeps
  readonly #hooks: ClusterEntryHooks
  #state: EntryState = { step: 'searching', cluster: null }
  /** Null unless this node is an initial member, that is, was started with `--expect`. */
  #formation: ClusterFormation | null = null
  /** The formation of a sole initial member. It is complete from the start, so it is held back until `#mayFormAt`. */
  #soleFormation: ClusterFormation | null = null
  /** The monotonic time at which the wait for former peers ends. */
  #mayFormAt = Infinity
  /** The monotonic time at which the table of the discovered cluster last arrived. */
  #heardAt = -Infinity
  /** The formation view that peers may see. It lags behind a frozen view until that is durable. */
  #publishedView: FormationView | null = null
  /** Tracks refusals from peers that belong to another cluster. */
  readonly #foreignPeers: PersistentRefusal
  /** Tracks for how long this node's frozen view has been unable to form a cluster. */
  readonly #conflicts: PersistentRefusal
  /** A summary of the formation's progress, and the monotonic time at which it last changed. */
  #lastProgress = { summary: '', at: 0 }

  constructor(deps: ClusterEntryDeps, hooks: ClusterEntryHooks) {
    this.#deps = deps
    this.#hooks = hooks
    this.#foreignPeers = new PersistentRefusal(deps.silenceMs)
    this.#conflicts = new PersistentRefusal(deps.silenceMs)
  }

  /** Restores the view that this node froze before a restart, if any. */
  load(): void {
    const { storage, expect, params, self } = this.#deps
    if (expect === null) return
    const bytes = storage.catalog(FORMATION_VIEW_KEY)
    const view = bytes ? decodeFormationView(bytes) : null
    // After corruption the storage has a new identity, and a view frozen under the old one no longer applies.
    const isMine = view?.candidates.some(({ name, storage: id }) => name === self.name && id === self.storage)
    const formation = new ClusterFormation(self, { ...params, expect }, isMine ? view : null)
    if (expect === 1) this.#soleFormation = formation
    else this.#formation = formation
  }

  /** Publishes the first view. Call once the peer port listens. */
  async start(): Promise<void> {
    this.#mayFormAt = this.#deps.monotonic() + this.#deps.formerPeersWaitMs
    this.#formAloneIfDue()
    await this.#publish()
  }

  /** What decides which peers this node links to. */
  get newcomer(): Newcomer {
    const { self, expect, seeds } = this.#deps
    return { self, expect, seeds, candidates: this.#formation?.candidates ?? [], foundId: this.#foundId }
  }

  /** The id of the discovered cluster. Null also if it has fallen silent, so that another one may take its place. */
  get #foundId(): string | null {
    const { monotonic, silenceMs } = this.#deps
    return monotonic() - this.#heardAt < silenceMs ? (this.#state.cluster?.clusterId ?? null) : null
  }

  /**
   * The parameters of the discovered cluster, which override this node's configuration; null until one is discovered.
   */
  get params(): ClusterParams | null {
    return this.#state.cluster?.params ?? null
  }

  /** The nodes to link to: the members of the discovered cluster, or else the known initial members. */
  get peers(): readonly Identity[] {
    return this.#state.cluster?.members ?? this.#formation?.candidates ?? []
  }

  /**
   * What this node sends to its peers. To ask to join, it sends a formation view that holds only itself; members
   * respond by adding it.
   */
  get announcement(): Table {
    const { params, self } = this.#deps
    const state = this.#state
    if (state.cluster?.member(self.name)) return { type: 'formed', table: state.cluster }
    if (this.#publishedView) return { type: 'formation', view: this.#publishedView }
    const hasAsked = state.step === 'asking' || (state.step === 'replacing' && state.hasAsked)
    const candidates = hasAsked ? [this.#hooks.identityToJoin(state.cluster)] : []
    return { type: 'formation', view: { ...params, expect: 1, candidates } }
  }

  /** What this node is waiting for, as text for operators; null if nothing. */
  get waitingFor(): string | null {
    const { cluster } = this.#state
    if (cluster) return describeJoin(cluster, this.#deps.self.name)
    if (this.#formation) return describeFormation(this.#formation.status)
    if (this.#soleFormation)
      return `listening for former peers${this.#mayFormAlone ? ', before forming a new cluster' : ''}`
    return 'no member of the cluster has answered yet'
  }

  /**
   * Records a refusal by a peer of another cluster. True if only such peers have answered for a while, which means that
   * `--join` names the wrong cluster.
   */
  noteForeignPeer(): boolean {
    const knowsOtherCandidates = this.#formation !== null && this.#formation.candidates.length > 1
    const isAlone = this.#state.cluster === null && !knowsOtherCandidates
    return isAlone && this.#foreignPeers.refuse(this.#deps.monotonic())
  }

  /** Handles a formation view received directly from its author. Rejects if the disk fails. */
  async receiveView(author: Identity, view: FormationView): Promise<void> {
    const formation = this.#formation
    if (!formation) return
    // A node that has found a cluster joins it, unless it has already frozen a view, to which it must keep.
    if (this.#state.cluster && !formation.frozen) return
    formation.receive(author, view)
    await this.#publish()
  }

  /** Handles the member table of an existing cluster, unless this node is joining another one. */
  find(table: MemberTable): 'found' | 'foreign-cluster' {
    const { self, monotonic } = this.#deps
    if (table.storageOf(self.name) === self.storage) {
      const announced = table.announce(self)
      if (announced !== 'unknown-member') this.#enter(announced, undefined)
      return 'found'
    }
    if (this.#foundId !== null && this.#foundId !== table.clusterId) return 'foreign-cluster'
    this.#heardAt = monotonic()
    const state = this.#state
    if (state.step === 'searching') {
      this.#state = { step: 'linking', cluster: table, foundAt: monotonic() }
      return 'found'
    }
    const merged = state.cluster?.merge(table) ?? table
    this.#state = { ...state, cluster: merged === 'foreign-cluster' ? table : merged }
    return 'found'
  }

  /**
   * Asks to join once all members are linked, because their writes may need this node as soon as it is a member.
   * Unreachable members delay the request only briefly.
   */
  ask(): void {
    const { monotonic, silenceMs, linkedStorageOf } = this.#deps
    if (this.#state.step !== 'linking') return
    const { cluster, foundAt } = this.#state
    const areLinked = cluster.names.every((name) => linkedStorageOf(name) !== null)
    if (!areLinked && monotonic() - foundAt < silenceMs / 4) return
    this.#state = { step: 'asking', cluster }
    this.#hooks.onView()
  }

  /**
   * Freezes the view shortly after the last initial member has appeared. The delay lets nodes that start together see
   * the same members, or discover an existing cluster. If the frozen views conflict anyway, this node stops and starts
   * over.
   */
  async form(): Promise<void> {
    this.#formAloneIfDue()
    const formation = this.#formation
    if (!formation || this.#state.step === 'entered') return
    const { monotonic, linkedStorageOf, resetIdentity, onFatal } = this.#deps
    const now = monotonic()
    this.#noteProgress(formation, now)
    if (this.#isDueToFreeze(formation, now)) {
      formation.freeze((name) => linkedStorageOf(name) !== null)
      await this.#publish()
    }
    const { status } = formation
    if (status.state !== 'frozen') return
    const hasConflict = status.disagreeing.length > 0 || status.replaced.length > 0 || this.#state.cluster !== null
    if (!hasConflict) return this.#conflicts.accept()
    const isPersistent = this.#conflicts.refuse(now)
    if (!isPersistent) return
    // A frozen view binds only this storage identity. No data is stored yet, so the identity can be discarded.
    await resetIdentity()
    onFatal(new QuorateError('cluster', 'the cluster was formed without this node; restart it and it will join'))
  }

  #formAloneIfDue(): void {
    const status = this.#soleFormation?.status
    const isDue = this.#state.step === 'searching' && this.#deps.monotonic() >= this.#mayFormAt
    if (!isDue || status?.state !== 'formed') return
    if (this.#mayFormAlone) this.#enter(status.table, undefined)
    else this.#deps.onFatal(noCluster(this.#deps.self.name))
  }

  /**
   * Damage may have destroyed the table of a sole member, which goes on with the rest (`damaged-start.ts`). Whether the
   * storage is new says nothing, because a start that was refused leaves one behind.
   */
  get #mayFormAlone(): boolean {
    const { onlyRejoins, storage } = this.#deps
    return !onlyRejoins || storage.recovery.corrupted.length > 0 || storage.memtable.totalKeys > 0
  }

  #noteProgress(formation: ClusterFormation, now: number): void {
    const summary = `${formation.candidates.length} ${formation.excludedByCount}`
    if (summary !== this.#lastProgress.summary) this.#lastProgress = { summary, at: now }
  }

  #isDueToFreeze(formation: ClusterFormation, now: number): boolean {
    if (formation.frozen || this.#state.step !== 'searching' || now < this.#mayFormAt) return false
    const { debounceMs, silenceMs } = this.#deps
    // Nodes that froze a view without this node will soon either add it or start over, so wait longer.
    const waitMs = formation.excludedByCount > 0 ? silenceMs : debounceMs
    return now - this.#lastProgress.at >= waitMs
  }

  /**
   * Replaces the old storage under this node's name, once every other member is linked or `isOverdue`. A member that
   * still reaches the old storage refuses the handshake, and the replacement waits for as long as that lasts.
   */
  async replaceOldStorage(isOverdue: boolean): Promise<void> {
    const { storage, self, linkedStorageOf, onNewStorage, monotonic } = this.#deps
    const { nameTaken } = this.#hooks
    const { step, cluster } = this.#state
    if (step !== 'linking' && step !== 'asking') return
    const before = cluster.member(self.name)
    // If the cluster does not know this name, the node joins through its announcement instead.
    if (!before) return
    const others = cluster.names.filter((name) => name !== self.name)
    const linked = others.filter((name) => linkedStorageOf(name) !== null)
    const mayContinue = isOverdue && linked.length > 0 && !nameTaken.isRefused(monotonic())
    if (linked.length < others.length && !mayContinue) return
    this.#state = { step: 'replacing', cluster, hasAsked: step === 'asking' }
    nameTaken.accept()
    await onNewStorage()
    // Newer tables may have arrived meanwhile.
    const announced = this.#state.cluster.announce(self)
    if (announced === 'unknown-member') throw new ExcludedError('left', 'the name has left the cluster')
    this.#enter(announced, before)
    await storage.synced(storage.lastLsn)
  }

  /**
   * Publishes the view, after making it durable if it is frozen. Enters the cluster once all nodes in the view agree.
   */
  async #publish(): Promise<void> {
    const formation = this.#formation
    if (!formation || this.#state.step === 'entered') return
    const { storage } = this.#deps
    const { status, view } = formation
    if (status.state === 'formed') return this.#enter(status.table, undefined)
    const bytes = encodeFormationView(view)
    if (this.#publishedView && encodeFormationView(this.#publishedView).equals(bytes)) return
    if (formation.frozen) await storage.synced(storage.setCatalog(FORMATION_VIEW_KEY, bytes))
    this.#publishedView = view
    this.#hooks.onView()
  }

  #enter(table: MemberTable, before: Identity | undefined): void {
    this.#state = { step: 'entered', cluster: this.#state.cluster }
    this.#hooks.enter(table, before)
  }
}

function noCluster(self: string): NoClusterError {
  return new NoClusterError(
    `${self} has no data and no --join, and no former peer has called it. ` +
      'To join a cluster, or to rebuild a member of it, name another member in --join (QUORATE_JOIN). ' +
      'To form a new, empty cluster, start once with --expect 1 (QUORATE_EXPECT=1)',
  )
}

function describeJoin(cluster: MemberTable, self: string): string {
  if (cluster.member(self)) return 'the cluster lists this name with another storage; replacing it'
  if (pendingRemovals(cluster).length > 0)
    return 'asking to join the cluster, which has a pending replacement; if this lasts, "quorate cluster" shows why'
  return 'asking to join the cluster'
}

function describeFormation(status: FormationStatus): string | null {
  if (status.state === 'formed') return null
  const refused = status.refused.map(({ name, reason }) => `; ignoring ${name}: ${REFUSED[reason]}`).join('')
  if (status.state === 'discovering') {
    const missing =
      status.missing > 0
        ? `${status.missing} more ${status.missing === 1 ? 'member is' : 'members are'} expected`
        : 'all expected members are present'
    return `forming the cluster: ${missing} (known: ${status.known.join(', ')})${refused}`
  }
  const silent = status.silent.length > 0 ? status.silent.join(', ') : 'no other node'
  const others = status.disagreeing.length > 0 ? `; forming a different cluster: ${status.disagreeing.join(', ')}` : ''
  return `forming the cluster: waiting for ${silent}${others}${refused}`
}

const REFUSED: Readonly<Record<RefusedCandidate['reason'], string>> = {
  'cluster-name': 'it has a different cluster name',
  partitions: 'it has a different number of partitions',
  defaults: 'it has different bucket defaults, so it runs another version',
  expect: 'it expects a different number of members',
  'name-taken': 'it has the same name as this node',
}
