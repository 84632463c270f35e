// A minimal cluster for testing actor retirement: one partition on all members, with writes that never supersede each
// other. No replica may therefore drop a write. If a clock counts as seen a write that its replica never had, the next
// sync deletes that write from the others, and the model detects this. Any message may be delayed or duplicated.

import type { Actor } from '../../../src/core/causality/dot.ts'
import { actorOf, NONE_RETIRED } from '../../../src/core/causality/actor.ts'
import { type EpochBounds, epochBoundsIn, retiredBy, ActorEpochs } from '../../../src/core/membership/actor-epochs.ts'

/** Deliberate violations of the rules. */
export type Mutant =
  | 'a member acknowledges with writes in progress'
  | 'a member acknowledges while it holds hints'
  | 'a member acknowledges based on older syncs'
  | 'late client writes are accepted'
  | 'late writes are accepted during the final syncs'
  | 'members in different epochs sync'
  | 'actors are retired one epoch early'
  | 'a restored disk retires actors without a sync'

type Intent = 'client' | 'handoff' | 'repair'

interface Write {
  readonly id: number
  readonly actor: Actor
}

/** The durable state of a node. */
interface Disk {
  readonly held: ReadonlyMap<number, Write>
  readonly clock: ReadonlySet<number>
  readonly retired: Actor
  readonly hints: readonly { readonly target: Node; readonly write: Write }[]
  readonly epochs: ActorEpochs
  readonly syncedIn: number
}

interface Node extends Disk {
  readonly name: string
  held: Map<number, Write>
  clock: Set<number>
  retired: Actor
  hints: { readonly target: Node; readonly write: Write }[]
  epochs: ActorEpochs
  syncedIn: number
  storage: number
  /** For each peer, the storage identities and epoch at the last sync with it. */
  synced: Map<string, string>
  /** The peers that a bootstrapping node has yet to sync from; null if it is not bootstrapping. */
  missing: Set<string> | null
  backup: Disk | null
}

interface Round {
  readonly at: Node
  readonly write: Write
  readonly acknowledged: Set<Node>
}

interface Message {
  readonly intent: Intent
  readonly write: Write
  readonly to: Node
  readonly storages: string
  /** If set, the receiver keeps the write as a hint for this replica instead of merging it. */
  readonly hintFor: Node | null
  readonly onTaken: () => void
}

const W = 2
const MESSAGES_MAX = 60

export class EpochModel {
  readonly #random: (below: number) => number
  readonly #mutant: Mutant | null
  /** The weight of each kind of event. The weights differ between histories. */
  readonly #weights: readonly number[]
  /** How many of 20 background events are syncs. */
  readonly #syncing: number
  readonly #nodes: Node[] = []
  #rounds: Round[] = []
  readonly #messages: Message[] = []
  readonly #acknowledged = new Map<number, Write>()
  #writes = 0
  #actors = 0
  /** False from the loss of a disk until every acknowledged write is on all replicas again. */
  #isWhole = true
  readonly done = { writes: 0, epochs: 0, losses: 0, late: 0 }

  constructor(random: (below: number) => number, mutant: Mutant | null) {
    this.#random = random
    this.#mutant = mutant
    const rare = [0, 1, 10]
    const often = [3, 20, 100]
    const each = [often, often, often, often, often, often, often, often, often, rare, rare, rare]
    this.#weights = each.map((weights) => this.#one(weights))
    this.#syncing = 1 + random(10)
    const empty = { held: new Map(), clock: new Set<number>(), retired: NONE_RETIRED, hints: [], syncedIn: 0 }
    for (const name of ['a', 'b', 'c'])
      this.#nodes.push({
        ...structuredClone(empty),
        name,
        epochs: ActorEpochs.FIRST,
        storage: 0,
        synced: new Map(),
        missing: null,
        backup: null,
      })
  }

  #one<T>(list: readonly T[]): T {
    return list[this.#random(list.length)] as T
  }

  #others(node: Node): Node[] {
    return this.#nodes.filter((other) => other !== node)
  }

  /** Throws if a stored write is lost. */
  step(): void {
    const node = this.#one(this.#nodes)
    const other = this.#one(this.#others(node))
    const events: readonly (() => void)[] = [
      () => this.#write(node),
      () => this.#deliver(this.#random(this.#messages.length)),
      () => this.#giveUp(),
      () => this.#sendHint(node),
      () => this.#repair(node),
      () => this.#sync(node, other),
      () => this.#receive(node, other),
      () => this.#prune(node),
      () => this.#runRepair(),
      () => void (this.#rounds = this.#rounds.filter(({ at }) => at !== node)),
      () => void (node.backup = diskOf(node)),
      () => this.#loseDisk(node),
    ]
    let rng = this.#random(this.#weights.reduce((sum, weight) => sum + weight, 0))
    events[this.#weights.findIndex((weight) => (rng -= weight) < 0)]?.()
  }

  /** Runs until the cluster converges, then checks that every replica has every acknowledged write. */
  commit(): void {
    for (let round = 0; round < 40; round++) {
      while (this.#rounds.length > 0) this.#giveUp()
      for (const node of this.#nodes)
        for (let i = node.hints.length; i > 0; i--) {
          this.#sendHint(node)
          this.#deliver(this.#messages.length - 1)
        }
      this.#runRepair()
    }
    for (const node of this.#nodes) {
      if (node.missing) throw new Error(`${node.name} never finished bootstrapping`)
      if (node.hints.length > 0) throw new Error(`${node.name} never delivered its hints`)
      for (const { id, actor } of this.#acknowledged.values())
        if (!node.held.has(id))
          throw new Error(`${node.name} lost ${id} of ${actor.slice(0, 5)}, which was acknowledged`)
    }
  }

  /** Runs a random batch of the background work that ends epochs: syncs, gossip and acknowledgements. */
  #runRepair(): void {
    for (let i = 0; i < 40; i++) {
      const node = this.#one(this.#nodes)
      const other = this.#one(this.#others(node))
      const rng = this.#random(20)
      if (rng < this.#syncing) this.#sync(node, other)
      else if (rng % 2 === 0) this.#receive(node, other)
      else this.#prune(node)
    }
  }

  // ── writes ───────────────────────────────────────────────────────────────────────────────────────────────────────

  #write(at: Node): void {
    if (this.#rounds.length > 4) return
    const number = Buffer.alloc(8)
    number.writeUInt32BE(++this.#actors, 4)
    const write = { id: ++this.#writes, actor: actorOf(at.epochs.current, number) }
    const round: Round = { at, write, acknowledged: new Set() }
    // Some coordinators crash before any reply arrives.
    if (this.#random(3) > 0) this.#rounds.push(round)
    // Some messages are lost.
    for (const to of this.#nodes.filter(() => this.#random(3) > 0))
      this.#send({ intent: 'client', write, to, hintFor: null }, () => {
        round.acknowledged.add(to)
        if (round.acknowledged.size >= W && this.#rounds.includes(round)) this.#acknowledge(write)
      })
  }

  #acknowledge(write: Write): void {
    if (this.#acknowledged.has(write.id)) return
    this.#acknowledged.set(write.id, write)
    this.done.writes++
  }

  /**
   * Ends the oldest write: stores a hint, here or on a fallback, for each replica that has not replied, and
   * acknowledges.
   */
  #giveUp(): void {
    const round = this.#rounds[0]
    if (!round) return
    this.#rounds.shift()
    const { at, write, acknowledged } = round
    for (const target of this.#nodes) {
      if (acknowledged.has(target)) continue
      const fallback = this.#one(this.#nodes)
      const before = fallback.hints.length
      if (fallback !== at && fallback !== target)
        this.#deliverNow({ intent: 'client', write, to: fallback, hintFor: target })
      if (fallback.hints.length === before) at.hints.push({ target, write })
    }
    this.#acknowledge(write)
  }

  #sendHint(node: Node): void {
    const [hint] = node.hints
    if (!hint) return
    node.hints = [...node.hints.slice(1), hint]
    const onTaken = (): void => void (node.hints = node.hints.filter((other) => other !== hint))
    this.#send({ intent: 'handoff', write: hint.write, to: hint.target, hintFor: null }, onTaken)
  }

  /** A read repair: copies a write from `from` to a replica that lacks it. */
  #repair(from: Node): void {
    if (from.missing) return
    const to = this.#one(this.#nodes)
    const lacking = [...from.held.values()].filter((write) => !this.#knows(to, write))
    if (lacking.length > 0) this.#send({ intent: 'repair', write: this.#one(lacking), to, hintFor: null })
  }

  #send(message: Omit<Message, 'onTaken' | 'storages'>, onTaken: () => void = () => {}): void {
    if (this.#messages.length > MESSAGES_MAX) this.#messages.splice(this.#random(this.#messages.length), 1)
    this.#messages.push({ ...message, storages: this.#storages, onTaken })
  }

  #deliverNow(message: Omit<Message, 'onTaken' | 'storages'>): void {
    this.#send(message)
    this.#deliver(this.#messages.length - 1)
  }

  #deliver(at: number): void {
    const message = this.#messages[at]
    if (!message) return
    // Some messages stay queued and are delivered again.
    if (this.#random(3) > 0) this.#messages.splice(at, 1)
    const { intent, to, write, hintFor, onTaken, storages } = message
    // A read from before a disk replacement may still send its repair afterwards.
    if (storages !== this.#storages && intent !== 'repair') return
    if (this.#isTooLate(message)) {
      this.done.late++
      return
    }
    if (hintFor) to.hints.push({ target: hintFor, write })
    else if (!this.#knows(to, write)) this.#take(to, write)
    onTaken()
  }

  #isTooLate({ intent, to, write: { id, actor } }: Message): boolean {
    const epochBounds = this.#epochBoundsAt(to)
    if (intent === 'client') return actor <= epochBounds.written && this.#mutant !== 'late client writes are accepted'
    if (this.#mutant === 'late writes are accepted during the final syncs') return false
    return actor <= epochBounds.delivered && actor > epochBounds.retired && !to.clock.has(id)
  }

  // ── members ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #epochBoundsAt({ epochs }: Node): EpochBounds {
    const epochBounds = epochBoundsIn(epochs.current)
    return this.#mutant === 'actors are retired one epoch early'
      ? { ...epochBounds, retired: epochBounds.delivered }
      : epochBounds
  }

  get #storages(): string {
    return this.#nodes.map(({ storage }) => storage).join()
  }

  #digestOf({ epochs }: Node): string {
    return `${this.#storages}/${epochs.current}`
  }

  #knows({ clock, retired }: Disk, { id, actor }: Write): boolean {
    return actor <= retired || clock.has(id)
  }

  #take(node: Node, write: Write): void {
    node.held.set(write.id, write)
    node.clock.add(write.id)
  }

  #receive(node: Node, other: Node): void {
    const before = node.epochs.current
    node.epochs = node.epochs.merge(other.epochs).concluded(['a', 'b', 'c'], this.#digestOf(node))
    this.done.epochs += node.epochs.current - before
  }

  /** `node` fetches what `other` has. */
  #sync(node: Node, other: Node): void {
    if (node.epochs.current !== other.epochs.current && this.#mutant !== 'members in different epochs sync') return
    if (other.missing) return
    for (const write of other.held.values()) if (!this.#knows(node, write)) this.#take(node, write)
    for (const write of node.held.values())
      if (this.#knows(other, write) && !other.held.has(write.id))
        throw new Error(
          `${node.name} gives up ${write.id} of ${write.actor.slice(0, 5)}, because ${other.name} counts it as superseded`,
        )
    for (const id of other.clock) node.clock.add(id)
    if (other.retired > node.retired) node.retired = other.retired
    if (!node.missing) node.synced.set(other.name, this.#digestOf(node))
    node.missing?.delete(other.name)
    if (node.missing?.size === 0) node.missing = null
    this.#isWhole ||= this.#nodes.every(
      ({ held, missing }) => !missing && [...this.#acknowledged.keys()].every((id) => held.has(id)),
    )
  }

  #prune(node: Node): void {
    if (node.missing) return
    const epochBounds = this.#epochBoundsAt(node)
    const own =
      this.#mutant === 'a restored disk retires actors without a sync' ? epochBounds.retired : retiredBy(node.syncedIn)
    const early = this.#mutant === 'actors are retired one epoch early' ? epochBounds.retired : own
    const retired = early < epochBounds.retired ? early : epochBounds.retired
    if (retired > node.retired) node.retired = retired
    const isWriting = this.#rounds.some(({ at, write }) => at === node && write.actor <= epochBounds.ended)
    if (isWriting && this.#mutant !== 'a member acknowledges with writes in progress') return
    const isKeeping = node.hints.some(({ write }) => write.actor <= epochBounds.written)
    if (isKeeping && this.#mutant !== 'a member acknowledges while it holds hints') return
    const digest = this.#digestOf(node)
    const isOlder = this.#mutant === 'a member acknowledges based on older syncs'
    const hasSynced = ({ name }: Node): boolean =>
      node.synced.get(name) === digest || (isOlder && node.synced.has(name))
    if (!this.#others(node).every(hasSynced)) return
    node.syncedIn = node.epochs.current
    node.epochs = node.epochs.acknowledge(node.name, digest)
  }

  /**
   * Replaces a disk with an empty one or a backup. One at a time, and only if the others have all acknowledged writes.
   */
  #loseDisk(node: Node): void {
    if (!this.#isWhole || this.#nodes.some(({ missing }) => missing)) return
    const isShared = [...this.#acknowledged.keys()].every((id) => this.#others(node).every(({ held }) => held.has(id)))
    if (!isShared) return
    this.done.losses++
    this.#isWhole = false
    this.#rounds = this.#rounds.filter(({ at }) => at !== node)
    node.synced.clear()
    if (node.backup && this.#random(2) === 0) {
      Object.assign(node, diskOf(node.backup))
      // The node exchanges tables with its peers before it serves.
      for (const other of this.#others(node)) this.#receive(node, other)
      return
    }
    const { epochs } = this.#one(this.#others(node))
    Object.assign(node, { held: new Map(), clock: new Set(), retired: NONE_RETIRED, hints: [], epochs, syncedIn: 0 })
    node.storage++
    node.backup = null
    node.missing = new Set(this.#others(node).map(({ name }) => name))
  }
}

function diskOf({ held, clock, retired, hints, epochs, syncedIn }: Disk): Disk {
  return { held: new Map(held), clock: new Set(clock), retired, hints: [...hints], epochs, syncedIn }
}
