// How a node becomes a member: it forms a cluster with the other initial members, asks to join an existing cluster, or
// replaces a known member with a new storage. This ends with the node's first member table; `membership.ts` takes over
// from there.
// Invariants: a frozen formation view is durable before it is published. A node whose frozen view can no longer form a
// cluster stops and restarts with a new storage identity.

import { decodeFormationView, encodeFormationView, type FormationView } from '../../core/membership/formation-view.ts'
import { ClusterFormation, type RefusedCandidate } from '../../core/membership/formation.ts'
import type { Identity } from '../../core/membership/identity.ts'
import type { ClusterParams, MemberTable } from '../../core/membership/member-table.ts'
import { QuorateError } from '../../errors.ts'
import type { Storage } from '../storage/storage.ts'
import type { PeerPresence } from './admission.ts'
import { PersistentRefusal } from './persistent-refusal.ts'
import type { Table } from './tables.ts'

export interface ClusterEntryDeps extends Pick<PeerPresence, 'linkedStorageOf'> {
  readonly storage: Storage
  readonly self: Identity
  readonly params: ClusterParams
  /** How many initial members to wait for; null to join an existing cluster. */
  readonly expect: number | null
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
  /** The formation view has changed and must be sent to the peers. */
  readonly onView: () => void
  /** This node is now in the table. `before` is the member that it replaces, if any. */
  readonly enter: (table: MemberTable, before: Identity | undefined) => void
}

const FORMATION_VIEW_KEY = 'founding'

export class ClusterEntry {
  readonly #deps: ClusterEntryDeps
  readonly #hooks: ClusterEntryHooks
  #formation: ClusterFormation | null = null
  #published: FormationView | null = null
  /** The table of an existing cluster that does not list this node's name, or lists it with another storage. */
  #cluster: MemberTable | null = null
  /** The monotonic time at which that cluster was discovered. */
  #formedAt = 0
  /** Whether this node is asking the members to add it. */
  #isAsking = false
  #isOver = false
  #isReplacing = false
  /** Tracks refusals from peers that belong to another cluster. */
  readonly #foreignPeers: PersistentRefusal
  /** Tracks for how long this node's frozen view has been unable to form a cluster. */
  readonly #conflicts: PersistentRefusal
  /** A summary of the formation's progress, and the monotonic time at which it last changed. */
  #lastProgress = { state: '', at: 0 }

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
    this.#formation = new ClusterFormation(self, { ...params, expect }, isMine ? view : null)
  }

  /** Publishes the first view. A sole initial member forms its cluster immediately. */
  async start(): Promise<void> {
    await this.#publish()
  }

  /**
   * The parameters of the discovered cluster, which override this node's configuration; null until one is discovered.
   */
  get params(): ClusterParams | null {
    return this.#cluster?.params ?? null
  }

  /** The nodes to link to: the members of the discovered cluster, or else the known initial members. */
  get peers(): readonly Identity[] {
    return this.#cluster?.members ?? this.#formation?.candidates ?? []
  }

  /**
   * What this node sends to its peers. To ask to join, it sends a formation view that holds only itself; members
   * respond by adding it.
   */
  get announcement(): Table {
    const { params, self } = this.#deps
    if (this.#cluster?.member(self.name)) return { type: 'formed', table: this.#cluster }
    return {
      type: 'formation',
      view: this.#published ?? { ...params, expect: 1, candidates: this.#isAsking ? [self] : [] },
    }
  }

  /** What this node is waiting for, as text for operators; null if nothing. */
  get waitingFor(): string | null {
    if (this.#cluster?.member(this.#deps.self.name))
      return 'the cluster lists this name with another storage; replacing it'
    if (this.#cluster?.transitions.hasWaitingRemoval)
      return 'asking to join the cluster, which has a pending replacement; if this lasts, "quorate cluster" shows why'
    if (this.#cluster) return 'asking to join the cluster'
    if (!this.#formation) return 'no member of the cluster has answered yet'
    const { status } = this.#formation
    if (status.state === 'formed') return null
    const refused = status.refused.map(({ name, reason }) => `; ignoring ${name}: ${REFUSED[reason]}`).join('')
    if (status.state === 'discovering') {
      const missing =
        status.missing > 0 ? `${status.missing} more members are expected` : 'all expected members are present'
      return `forming the cluster: ${missing} (known: ${status.known.join(', ')})${refused}`
    }
    const others =
      status.disagreeing.length > 0 ? `; forming a different cluster: ${status.disagreeing.join(', ')}` : ''
    return `forming the cluster: waiting for ${status.silent.join(', ') || 'no other node'}${others}${refused}`
  }

  /**
   * Records a refusal by a peer of another cluster. True if only such peers have answered for a while, which means that
   * `--join` names the wrong cluster.
   */
  noteForeignPeer(): boolean {
    const isAlone = !this.#cluster && (this.#formation?.candidates.length ?? 1) === 1
    return isAlone && this.#foreignPeers.refuse(this.#deps.monotonic())
  }

  /** Handles a formation view received directly from its author. Rejects if the disk fails. */
  async receiveView(author: Identity, view: FormationView): Promise<void> {
    if (!this.#formation || (this.#cluster && !this.#formation.frozen)) return
    this.#formation.receive(author, view)
    await this.#publish()
  }

  /** Handles the member table of an existing cluster. */
  find(table: MemberTable): void {
    const { self } = this.#deps
    if (table.storageOf(self.name) === self.storage) {
      const announced = table.announce(self)
      if (announced !== 'unknown-member') this.#enter(announced, undefined)
      return
    }
    if (!this.#cluster) this.#formedAt = this.#deps.monotonic()
    const merged = this.#cluster?.merge(table)
    this.#cluster = merged === undefined || merged === 'foreign-cluster' ? table : merged
  }

  /**
   * Asks to join once all members are linked, because their writes may need this node as soon as it is a member.
   * Unreachable members delay the request only briefly.
   */
  ask(): void {
    const { monotonic, silenceMs, linkedStorageOf } = this.#deps
    if (this.#isAsking || !this.#cluster) return
    const areLinked = this.#cluster.names.every((name) => linkedStorageOf(name) !== null)
    if (!areLinked && monotonic() - this.#formedAt < silenceMs / 4) return
    this.#isAsking = true
    this.#hooks.onView()
  }

  /**
   * Freezes the view shortly after the last initial member has appeared. The delay lets nodes that start together see
   * the same members, or discover an existing cluster. If the frozen views conflict anyway, this node stops and starts
   * over.
   */
  async form(): Promise<void> {
    const formation = this.#formation
    if (!formation || this.#isOver) return
    const { monotonic, debounceMs, silenceMs, linkedStorageOf, resetIdentity, onFatal } = this.#deps
    const now = monotonic()
    const { excludedByCount } = formation
    const state = `${formation.candidates.length} ${excludedByCount}`
    if (state !== this.#lastProgress.state) this.#lastProgress = { state, at: now }
    // Nodes that froze a view without this node will soon either add it or start over, so wait longer.
    const waitMs = excludedByCount > 0 ? silenceMs : debounceMs
    if (!formation.frozen && !this.#cluster && now - this.#lastProgress.at >= waitMs) {
      formation.freeze((name) => linkedStorageOf(name) !== null)
      await this.#publish()
    }
    const { status } = formation
    if (status.state !== 'frozen') return
    const hasConflict = status.disagreeing.length + status.replaced.length > 0 || this.#cluster !== null
    if (!hasConflict) return this.#conflicts.accept()
    if (!this.#conflicts.refuse(now)) return
    // A frozen view binds only this storage identity. No data is stored yet, so the identity can be discarded.
    await resetIdentity()
    onFatal(new QuorateError('cluster', 'the cluster was formed without this node; restart it and it will join'))
  }

  /**
   * Replaces the old storage under this node's name, once every other member is linked or `isOverdue`. A member that
   * still reaches the old storage refuses the handshake, and the replacement waits for as long as that lasts.
   */
  async replaceOldStorage(isOverdue: boolean): Promise<void> {
    const { storage, self, linkedStorageOf, onNewStorage, monotonic } = this.#deps
    const { nameTaken } = this.#hooks
    const cluster = this.#cluster
    const before = cluster?.member(self.name)
    // If the cluster does not know this name, the node joins through its announcement instead.
    if (!cluster || !before || this.#isOver || this.#isReplacing) return
    const others = cluster.names.filter((name) => name !== self.name)
    const linked = others.filter((name) => linkedStorageOf(name) !== null)
    const mayContinue = isOverdue && linked.length > 0 && !nameTaken.isRefused(monotonic())
    if (linked.length < others.length && !mayContinue) return
    this.#isReplacing = true
    nameTaken.accept()
    await onNewStorage()
    const announced = (this.#cluster ?? cluster).announce(self)
    if (announced === 'unknown-member') throw new QuorateError('cluster', 'the name has left the cluster')
    this.#enter(announced, before)
    await storage.synced(storage.lastLsn)
  }

  /**
   * Publishes the view, after making it durable if it is frozen. Enters the cluster once all nodes in the view agree.
   */
  async #publish(): Promise<void> {
    const formation = this.#formation
    if (!formation || this.#isOver) return
    const { storage } = this.#deps
    const { status, view } = formation
    if (status.state === 'formed') return this.#enter(status.table, undefined)
    const bytes = encodeFormationView(view)
    if (this.#published && encodeFormationView(this.#published).equals(bytes)) return
    if (formation.frozen) await storage.synced(storage.setCatalog(FORMATION_VIEW_KEY, bytes))
    this.#published = view
    this.#hooks.onView()
  }

  #enter(table: MemberTable, before: Identity | undefined): void {
    this.#isOver = true
    this.#hooks.enter(table, before)
  }
}

const REFUSED: Readonly<Record<RefusedCandidate['reason'], string>> = {
  'cluster-name': 'it has a different cluster name',
  partitions: 'it has a different number of partitions',
  defaults: 'it has different bucket defaults, so it runs another version',
  expect: 'it expects a different number of members',
  'name-taken': 'it has the same name as this node',
}
