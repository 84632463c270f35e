// Who belongs to this cluster, as this node knows it: keeps the member table durable, brings it together with every peer's, and says this
// node's word when members come and go. How a node becomes a member is cluster-entry.ts, when it may end departure.ts. Knows nothing of keys.
// Invariants: a change of members is frozen on disk before it is published, and so is this node's word in a transition; a table is never given
// up for another cluster's; a storage that has been replaced never serves again.

import { MalformedBytes } from '../core/bytes.ts'
import type { FormationView } from '../core/membership/formation-view.ts'
import type { Identity } from '../core/membership/identity.ts'
import { type Change, isChange } from '../core/membership/changes.ts'
import { type ClusterParams, MemberTable } from '../core/membership/member-table.ts'
import { Ring } from '../core/ring/ring.ts'
import { invariant, QuorateError } from '../errors.ts'
import type { Admission } from '../link/settings.ts'
import type { GoodbyeFrame, HelloFrame } from '../protocol/messages.ts'
import type { Logger } from '../telemetry/log.ts'
import { admission, type PeerPresence, type Known } from './admission.ts'
import { Departure } from './departure.ts'
import { ClusterEntry, type ClusterEntryDeps } from './cluster-entry.ts'
import { PlacementCache } from './placement-cache.ts'
import { PersistentRefusal } from './persistent-refusal.ts'
import { decodeTable, encodeTable, type Table } from './tables.ts'

export interface MembershipDeps extends PeerPresence, ClusterEntryDeps, Pick<Known, 'isOutdated'> {
  readonly logger: Logger
  /** Nothing of a client's is under way here, and nothing is kept for others: this node may leave. */
  readonly isFree: () => boolean
  /** This node forms a cluster, or joins one under a new name. */
  readonly onFirstEntry: () => void
  /** A linked peer has a table that does not merge with this node's. */
  readonly onForeignTable: (peer: string, table: MemberTable) => void
}

const TABLE = 'members'
/** Set: what this node was started with is still to be proposed. */
const ATTRIBUTES = 'traits'
/** The name under which this storage was first started. */
const OWNER = 'owner'

export class Membership {
  readonly #deps: MembershipDeps
  readonly #self: Identity
  #entry: ClusterEntry | null
  #table: MemberTable | null = null
  #ring: Ring | null = null
  readonly #departure: Departure
  readonly #placements: PlacementCache
  /** What this node itself says is written down one after the other. */
  #publishing: Promise<void> = Promise.resolve()
  /** With what is being written down and was not told yet: whatever else is written meanwhile must not leave it out. */
  #unpublished: MemberTable | null = null
  /** Another one is heard under this name. */
  readonly #nameTaken: PersistentRefusal
  /** To be proposed as soon as this node holds data. */
  #attributes: Change | null = null
  readonly #listeners: ((before: MemberTable | null) => void)[] = []

  constructor(deps: MembershipDeps) {
    // As it is told and written.
    this.#self = { ...deps.self, weight: Math.round(deps.self.weight * 100) / 100 }
    this.#deps = { ...deps, self: this.#self }
    this.#nameTaken = new PersistentRefusal(deps.silenceMs)
    this.#departure = new Departure(this.#self.name, deps.heard)
    this.#placements = new PlacementCache(deps.storage)
    this.#entry = new ClusterEntry(this.#deps, {
      nameTaken: this.#nameTaken,
      onView: () => this.#notify(null),
      enter: (table, before) => this.#enter(table, before),
    })
  }

  /** Calls back when the table or the formation view has changed, with the previous table if there was one. */
  onChange(listener: (before: MemberTable | null) => void): void {
    this.#listeners.push(listener)
  }

  #notify(before: MemberTable | null): void {
    for (const listener of this.#listeners) listener(before)
  }

  /** What this storage kept from before: its table, or the view that it froze. Throws `cluster` or `config`. */
  load(): void {
    const { storage } = this.#deps
    const kept = storage.catalog(TABLE)
    const table = kept ? readable(kept) : null
    this.#requireOwn(table)
    if (!table) return this.#entry?.load()
    this.#placements.load(table.params.partitions)
    const announced = table.announce(this.#self)
    this.#noteAttributes(table.member(this.#self.name))
    // Who has left is back because it may have died before it said so, and the others wait for its word.
    this.#keep(announced === 'unknown-member' ? table : announced)
  }

  #enter(table: MemberTable, before: Identity | undefined): void {
    // Another table may have come while a new storage was written down.
    const merged = this.#table ? this.#table.merge(table) : table
    if (merged === 'foreign-cluster') return
    if (before === undefined) this.#deps.onFirstEntry()
    this.#noteAttributes(before)
    this.#keep(merged)
  }

  /**
   * Started with another weight or zone than the last time. What was changed since by a request stays, as long as these do. To be noted before
   * the table has them: then nobody sees the difference any more.
   */
  #noteAttributes(before: Identity | undefined): void {
    const { storage } = this.#deps
    const { name, weight, zone } = this.#self
    if (before === undefined) return
    if (before.weight === weight && before.zone === zone && storage.catalog(ATTRIBUTES) === undefined) return
    storage.setCatalog(ATTRIBUTES, Buffer.alloc(0))
    this.#attributes = { type: 'set', name, weight, zone }
  }

  /** Under another member's name its records would count as that member's, which has others. */
  #requireOwn(table: MemberTable | null): void {
    const { storage } = this.#deps
    const { name, storage: identity } = this.#self
    const bytes = storage.catalog(OWNER)
    const owner = bytes ? Buffer.from(bytes).toString() : table?.ownerOf(identity)
    if (owner !== undefined && owner !== name) throw this.#notOurs(owner)
    if (!bytes) storage.setCatalog(OWNER, Buffer.from(name))
  }

  #notOurs(owner: string): QuorateError {
    const { name } = this.#self
    const detail = `this storage belongs to ${owner}: start it under that name, or give ${name} a directory of its own`
    return new QuorateError('cluster', detail)
  }

  /** Null as soon as there is a table. */
  get entry(): ClusterEntry | null {
    return this.#entry
  }

  get table(): MemberTable | null {
    return this.#table
  }

  /** Those of the cluster, whatever this node was told; null: not known yet. */
  get params(): ClusterParams | null {
    return (this.#table ?? this.#entry)?.params ?? null
  }

  /** Who is to leave, by changes that are under way or wait for their turn. */
  get leaving(): readonly string[] {
    return this.#table?.transitions.leaving ?? []
  }

  get ring(): Ring | null {
    return this.#ring
  }

  /** Part of a cluster. Who has left one is not: it only tells the others, and ends. */
  get belongs(): boolean {
    return this.#table?.member(this.#self.name) !== undefined
  }

  /** What is being waited for, in words; null once this node belongs to a cluster. */
  get waitingFor(): string | null {
    if (this.belongs) return null
    if (this.#table) return 'this node has left the cluster, and ends once other members know it'
    return this.#entry?.waitingFor ?? null
  }

  /** For hellos and for everybody who asks. */
  get encoded(): Buffer {
    return encodeTable(
      this.#table ? { type: 'formed', table: this.#table } : (this.#entry as ClusterEntry).announcement,
    )
  }

  /** What heartbeats tell: another one where tables differ in anything. */
  get revision(): string {
    return this.#table?.revision ?? ''
  }

  /** Whether who says hello may be linked: as a member, or to ask to become one. */
  admit(hello: HelloFrame): Admission {
    return admission(hello, { ...this.#deps, table: this.#table })
  }

  /** Members still hear somebody else under this name. He has what was acknowledged; what this node took would be lost with it. */
  get isContested(): boolean {
    return this.#nameTaken.isRefused(this.#deps.monotonic())
  }

  onHello(hello: HelloFrame): void {
    this.receive(hello.name, decodeTable(hello.table))
  }

  /** A member lets this node in. For one that only asks for the name's place that says nothing: others may still hear its predecessor. */
  onLinked(member: string): void {
    if (this.belongs) this.#nameTaken.accept(member)
  }

  /** `peer`: who says so; null: it has not told its name. */
  onGoodbye(peer: string | null, reason: GoodbyeFrame['reason'], detail: string): void {
    const { monotonic, onFatal } = this.#deps
    const table = this.#table
    if (reason === 'unknown-member' && peer !== null && table && this.#departure.hasSentFinalAck(table))
      return this.#leaveKnownBy(peer, table)
    const refused = new QuorateError(
      'cluster',
      table && !this.belongs
        ? `${this.#self.name} has left this cluster; with an empty directory it may join again`
        : `this node may not join: ${reason} (${peer === null ? '' : `${peer}: `}${detail})`,
    )
    if (reason === 'replaced') onFatal(refused)
    if (reason === 'outdated') onFatal(new QuorateError('cluster', outdated(this.#self.name)))
    if (reason === 'name-taken' && this.#nameTaken.refuse(monotonic(), peer)) onFatal(refused)
    if (
      reason === 'unknown-member' &&
      (!table || this.belongs || peer === null || this.#departure.noteKnowing(peer, table))
    )
      onFatal(refused)
    // Before this node has found anybody else, the cluster that it was sent to may be the wrong one; later the stranger is.
    if (reason === 'wrong-cluster' && this.#entry?.noteForeignPeer()) onFatal(refused)
  }

  /** A peer's table or view. */
  receive(from: string, theirs: Table): void {
    if (theirs.type === 'formation') {
      // A view counts only as its author's own word, which the handshake has proven.
      const author = theirs.view.candidates.find(({ name }) => name === from)
      if (author) this.#receiveView(author, theirs.view)
      return
    }
    if (!this.#table) return this.#entry?.find(theirs.table)
    // He may have agreed on what the others have gone on from since. What becomes of him he hears from them.
    if (this.#table.transitions.isTakenOut(from)) return
    const merged = this.#table.merge(theirs.table)
    if (merged === 'foreign-cluster') this.#deps.onForeignTable(from, theirs.table)
    else if (merged !== this.#table) this.#keep(merged)
  }

  #receiveView(author: Identity, view: FormationView): void {
    // Who has frozen a view may be one of another cluster at any moment.
    const mayBeTakenIn = view.expect === 1 || view.candidates.length < view.expect
    if (this.#entry) this.#entry.receiveView(author, view).catch((error: unknown) => this.#failedDisk(error))
    else if (mayBeTakenIn) this.#takeIn(author)
  }

  /** A member has this table. Where this node is in it no more, that member knows that it has left. */
  noteRevision(member: string, revision: string): void {
    const table = this.#table
    if (!table || this.belongs || revision !== table.revision) return
    this.#leaveKnownBy(member, table)
  }

  #leaveKnownBy(member: string, table: MemberTable): void {
    if (this.#departure.noteKnowing(member, table))
      this.#deps.onFatal(new QuorateError('left', `${this.#self.name} has left the cluster`))
  }

  /** Whoever asks to found a cluster that exists is to be one of it. */
  #takeIn(joiningNode: Identity): void {
    const { name, weight, zone } = joiningNode
    const change = { type: 'join', name, weight, zone } as const
    const me = this.#self.name
    this.#publishInBackground((table) =>
      table.member(name) || !table.transitions.mayPropose(me) ? table : table.invite(me, joiningNode, change),
    )
  }

  /** A change of who holds data, and how much. Resolves when it is durable here. */
  propose(change: Change): Promise<void> {
    invariant(isChange(change), 'others can read what is proposed')
    return this.#publish((table) => this.#with(table, change))
  }

  #with(table: MemberTable, change: Change): MemberTable {
    const { transitions } = table
    const me = this.#self.name
    const { participants, removed } = transitions
    const areInReach = participants.every(
      (name) => name === me || name === change.name || removed.has(name) || this.#deps.heard(name) !== null,
    )
    return transitions.mayPropose(me) ? table.moved(transitions.propose(me, change, areInReach)) : table
  }

  /** This node has all that it is to hold by the changes of this digest. */
  async hasAllData(digest: string): Promise<void> {
    await this.#publish((table) =>
      table.digest === digest ? table.moved(table.transitions.acknowledge(this.#self.name)) : table,
    )
  }

  /** Whose word on the current era there is (core/membership/actor-epochs.ts). */
  get epochAcknowledged(): 'by-nobody' | 'by-others' | 'by-self' {
    const table = this.#table
    if (!table?.epochs.isEnding) return 'by-nobody'
    return table.epochs.hasAcknowledged(this.#self.name, table.syncDigest) ? 'by-self' : 'by-others'
  }

  /** This node has done what the era of this digest asks of it. */
  async endEpoch(digest: string): Promise<void> {
    await this.#publish((table) => (table.syncDigest === digest ? table.endEpoch(this.#self.name) : table))
  }

  /** What others may act on must not be forgotten: it is durable before they hear of it, and each word knows the one before. */
  #publish(next: (table: MemberTable) => MemberTable): Promise<void> {
    const reported = this.#publishing.then(async () => {
      const { storage } = this.#deps
      const table = this.#table
      if (!table) return
      const after = next(table)
      if (after === table) return
      this.#unpublished = after
      await storage.synced(storage.setCatalog(TABLE, after.encode()))
      this.#unpublished = null
      const merged = (this.#table as MemberTable).merge(after)
      if (merged !== 'foreign-cluster' && merged !== this.#table) this.#keep(merged)
    })
    this.#publishing = reported.catch((error: unknown) => this.#failedDisk(error))
    return reported
  }

  /** Nobody waits for it; that the disk failed is told by itself. */
  #publishInBackground(next: (table: MemberTable) => MemberTable): void {
    this.#publish(next).catch(() => {})
  }

  /** Whom to link. */
  get peers(): readonly { readonly name: string; readonly peerAddress: string }[] {
    return this.#table?.members ?? this.#entry?.peers ?? []
  }

  #failedDisk(error: unknown): void {
    if (!(error instanceof QuorateError)) throw error
    this.#deps.onFatal(error)
  }

  #keep(given: MemberTable): void {
    const { storage, logger, onFatal } = this.#deps
    const before = this.#table
    const current = given.storageOf(this.#self.name)
    // After an older disk was put back others have later addresses of this node than it has ever had, by its own count.
    const announced = before && current === this.#self.storage ? given.announce(this.#self) : given
    const table = announced === 'unknown-member' ? given : announced
    if (before && current !== undefined && current !== this.#self.storage) {
      onFatal(
        new QuorateError(
          'cluster',
          `${this.#self.name} has another storage now: ${current}; start this one with an empty directory`,
        ),
      )
      return
    }
    this.#table = table
    this.#entry = null
    if (before?.transitions.digest !== table.transitions.digest) this.#ring = ringOf(table)
    try {
      const all = this.#unpublished?.merge(table) ?? table
      storage.setCatalog(TABLE, (all === 'foreign-cluster' ? table : all).encode())
    } catch (error) {
      // This is reached from frames of peers, which nobody waits for.
      return this.#failedDisk(error)
    }
    if (!before) logger.info({ cluster: table.clusterId, members: table.names }, 'cluster known')
    this.#notify(before)
    this.tick()
  }

  /** To be called now and then: see placement-cache.ts. */
  keepPlacements(replicationFactors: readonly number[]): void {
    try {
      if (this.#ring) this.#placements.keep(this.#ring, replicationFactors)
    } catch (error) {
      this.#failedDisk(error)
    }
  }

  /** Says that it has heard what all have agreed on; who leaves only once it is free. */
  tick(): void {
    const attributes = this.#attributes
    if (attributes && this.#table?.transitions.mayPropose(this.#self.name)) {
      this.#attributes = null
      this.#publish((table) => this.#with(table, attributes)).then(
        () => this.#deps.storage.setCatalog(ATTRIBUTES, null),
        () => {},
      )
    }
    for (const removal of this.#table?.transitions.overdueRemovals ?? [])
      this.#publishInBackground((table) => {
        const after = this.#with(table, removal)
        return after.revision === table.revision ? table : after
      })
    if (this.#table?.transitions.step !== 'switching') return
    this.#publishInBackground((table) => {
      const { transitions } = table
      const isBusy = transitions.isLeaving(this.#self.name) && !this.#deps.isFree()
      return transitions.step !== 'switching' || isBusy ? table : table.moved(transitions.acknowledge(this.#self.name))
    })
  }
}

/** Keys lie where the version that wrote the table placed them. */
function readable(bytes: Uint8Array): MemberTable {
  try {
    return MemberTable.decode(bytes)
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error
    const what = 'this directory is of another version, which placed keys elsewhere: start with an empty one'
    throw new QuorateError('cluster', what, { cause: error })
  }
}

function outdated(name: string): string {
  return `this directory is an older copy of that of ${name}, which others heard go further: start ${name} with an empty one, and it is filled anew`
}

function ringOf({ transitions, params }: MemberTable): Ring {
  const { layouts, next, step } = transitions
  return new Ring(
    layouts,
    params.partitions,
    step === 'settled' ? null : { layout: next, isRead: step === 'switching' },
  )
}
