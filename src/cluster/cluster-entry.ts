// How a node comes to belong to a cluster: it founds one with others, asks one that exists to take it in, or takes a known name's place with a
// new storage. Over with its first table; what a member does with that is membership.ts. Knows nothing of keys.
// Invariant: a view is frozen on disk before it is published; who has frozen one that can found nothing comes back as another storage.

import { decodeFormationView, encodeFormationView, type FormationView } from '../core/membership/formation-view.ts'
import { ClusterFormation, type Refused } from '../core/membership/formation.ts'
import type { Identity } from '../core/membership/identity.ts'
import type { ClusterParams, MemberTable } from '../core/membership/member-table.ts'
import { QuorateError } from '../errors.ts'
import type { Storage } from '../storage/storage.ts'
import type { PeerPresence } from './admission.ts'
import { PersistentRefusal } from './persistent-refusal.ts'
import type { Table } from './tables.ts'

export interface ClusterEntryDeps extends Pick<PeerPresence, 'heard'> {
  readonly storage: Storage
  readonly self: Identity
  readonly params: ClusterParams
  /** How many founders to wait for; null: join a cluster that exists. */
  readonly expect: number | null
  readonly monotonic: () => number
  /** A member that was not heard for so long is gone. */
  readonly silenceMs: number
  /** Founders agree on who they are when nobody new has come for so long. */
  readonly debounceMs: number
  /** This node may not be part of the cluster: it must stop. */
  readonly onFatal: (error: QuorateError) => void
  /** This storage takes the place of another under a known name: everything must be filled. Durable before it resolves. */
  readonly onNewStorage: () => Promise<void>
  /** With the next start this is another storage. Durable before it resolves. */
  readonly becomeAnother: () => Promise<void>
}

/** What a membership is told by its entry. */
export interface ClusterEntryHooks {
  /** Another one is heard under this name. */
  readonly nameTaken: PersistentRefusal
  /** The view changed: tell the others. */
  readonly onView: () => void
  /** This node is in the table. `before`: the member whose place it takes; undefined: nobody's. */
  readonly enter: (table: MemberTable, before: Identity | undefined) => void
}

const FORMATION_VIEW_KEY = 'founding'

export class ClusterEntry {
  readonly #deps: ClusterEntryDeps
  readonly #hooks: ClusterEntryHooks
  #formation: ClusterFormation | null = null
  #published: FormationView | null = null
  /** A cluster that does not know this name, or has it with another storage. */
  #cluster: MemberTable | null = null
  /** When it was found; monotonic. */
  #formedAt = 0
  /** Others may take this node in. */
  #isAsking = false
  #isOver = false
  #isTakingPlace = false
  /** Whoever answers is of another cluster. */
  readonly #foreignPeers: PersistentRefusal
  /** What this node has frozen cannot found a cluster. */
  readonly #conflicts: PersistentRefusal
  /** Who had come and what they had agreed on, in numbers, and when that was last another one; monotonic. */
  #lastProgress = { state: '', at: 0 }

  constructor(deps: ClusterEntryDeps, hooks: ClusterEntryHooks) {
    this.#deps = deps
    this.#hooks = hooks
    this.#foreignPeers = new PersistentRefusal(deps.silenceMs)
    this.#conflicts = new PersistentRefusal(deps.silenceMs)
  }

  /** A founder goes on with the view that it froze. */
  load(): void {
    const { storage, expect, params, self } = this.#deps
    if (expect === null) return
    const bytes = storage.catalog(FORMATION_VIEW_KEY)
    const view = bytes ? decodeFormationView(bytes) : null
    // After damage this is another storage, and what the old one froze was frozen under an identity that is gone.
    const isMine = view?.candidates.some(({ name, storage: id }) => name === self.name && id === self.storage)
    this.#formation = new ClusterFormation(self, { ...params, expect }, isMine ? view : null)
  }

  /** Begins: a single founder is settled at once. */
  async start(): Promise<void> {
    await this.#publish()
  }

  /** Those of the cluster that was found, whatever this node was told; null: none is yet. */
  get params(): ClusterParams | null {
    return this.#cluster?.params ?? null
  }

  /** Whom to link: members of the cluster that was found, or founders. */
  get peers(): readonly Identity[] {
    return this.#cluster?.members ?? this.#formation?.candidates ?? []
  }

  /** What others are told. Whoever only wants to join shows itself as a founder of one, and then the members take it in. */
  get announcement(): Table {
    const { params, self } = this.#deps
    if (this.#cluster?.member(self.name)) return { type: 'formed', table: this.#cluster }
    return {
      type: 'formation',
      view: this.#published ?? { ...params, expect: 1, candidates: this.#isAsking ? [self] : [] },
    }
  }

  /** In words; null: nothing any more. */
  get waitingFor(): string | null {
    if (this.#cluster)
      return this.#cluster.member(this.#deps.self.name)
        ? 'the cluster knows this name with another storage; taking its place'
        : 'asking the cluster to take this node in'
    if (!this.#formation) return 'no member of the cluster has answered yet'
    const { status } = this.#formation
    if (status.state === 'formed') return null
    const refused = status.refused.map(({ name, reason }) => `; not with ${name}: ${REFUSED[reason]}`).join('')
    if (status.state === 'discovering') {
      const missing =
        status.missing > 0 ? `${status.missing} more members are expected` : 'enough are here, and agree soon'
      return `founding: ${missing} (known: ${status.known.join(', ')})${refused}`
    }
    const others = status.disagreeing.length > 0 ? `; ${status.disagreeing.join(', ')} found(s) another cluster` : ''
    return `founding: waiting for ${status.silent.join(', ') || 'nobody'}${others}${refused}`
  }

  /** Somebody of another cluster answers. True: for long nobody else has, so this node was sent to the wrong one. */
  noteForeignPeer(): boolean {
    const isAlone = !this.#cluster && (this.#formation?.candidates.length ?? 1) === 1
    return isAlone && this.#foreignPeers.refuse(this.#deps.monotonic())
  }

  /** Another founder's view, by its own word. Rejects when the disk fails. */
  async receiveView(author: Identity, view: FormationView): Promise<void> {
    if (!this.#formation || (this.#cluster && !this.#formation.frozen)) return
    this.#formation.receive(author, view)
    await this.#publish()
  }

  /** The table of a cluster that exists. */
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
   * Asks to be taken in as soon as all members are linked: from the moment at which this node is one of them their writes may need it. Who is
   * away is waited for a little.
   */
  ask(): void {
    const { monotonic, silenceMs, heard } = this.#deps
    if (this.#isAsking || !this.#cluster) return
    const areLinked = this.#cluster.names.every((name) => heard(name) !== null)
    if (!areLinked && monotonic() - this.#formedAt < silenceMs / 4) return
    this.#isAsking = true
    this.#hooks.onView()
  }

  /**
   * Freezes what has gathered: a moment after the last one came, so that those who start together mean the same founders, or have found the
   * cluster that there is. Where they do not agree all the same, this node begins anew.
   */
  async form(): Promise<void> {
    const formation = this.#formation
    if (!formation || this.#isOver) return
    const { monotonic, debounceMs, silenceMs, heard, becomeAnother, onFatal } = this.#deps
    const now = monotonic()
    const { passedOverBy } = formation
    const state = `${formation.candidates.length} ${passedOverBy}`
    if (state !== this.#lastProgress.state) this.#lastProgress = { state, at: now }
    // Others who have agreed without this node will either take it in soon, or begin anew.
    const waitMs = passedOverBy > 0 ? silenceMs : debounceMs
    if (!formation.frozen && !this.#cluster && now - this.#lastProgress.at >= waitMs) {
      formation.freeze((name) => heard(name) !== null)
      await this.#publish()
    }
    const { status } = formation
    if (status.state !== 'frozen') return
    const isAtOdds = status.disagreeing.length + status.replaced.length > 0 || this.#cluster !== null
    if (!isAtOdds) return this.#conflicts.accept()
    if (!this.#conflicts.refuse(now)) return
    // Another storage may agree on something else: nothing is stored here yet.
    await becomeAnother()
    onFatal(
      new QuorateError('cluster', 'others found this cluster without this node: start it again, and it joins them'),
    )
  }

  /**
   * Takes the place of the old storage under this name, once every other member was asked or `isOverdue`: a member that still hears
   * the old one says so at the handshake, and then that is waited for.
   */
  async takePlace(isOverdue: boolean): Promise<void> {
    const { storage, self, heard, onNewStorage, monotonic } = this.#deps
    const { nameTaken } = this.#hooks
    const cluster = this.#cluster
    const before = cluster?.member(self.name)
    // Whoever does not know the name yet is asked by this node's own view, again and again.
    if (!cluster || !before || this.#isOver || this.#isTakingPlace) return
    const others = cluster.names.filter((name) => name !== self.name)
    const linked = others.filter((name) => heard(name) !== null)
    const mayContinue = isOverdue && linked.length > 0 && !nameTaken.isRefused(monotonic())
    if (linked.length < others.length && !mayContinue) return
    this.#isTakingPlace = true
    nameTaken.accept()
    await onNewStorage()
    const announced = (this.#cluster ?? cluster).announce(self)
    if (announced === 'unknown-member') throw new QuorateError('cluster', 'the name has left the cluster')
    this.#enter(announced, before)
    await storage.synced(storage.lastLsn)
  }

  /** Makes the view durable, then known; settles when everyone in it says the same. */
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

const REFUSED: Readonly<Record<Refused['reason'], string>> = {
  'cluster-name': 'it is for a cluster of another name',
  partitions: 'it has another number of partitions',
  defaults: 'it is of another version',
  expect: 'it expects another number of members',
  'name-taken': 'it has the name of this node',
}
