// A cluster reduced to what the end of lives is about: one partition, held by all members, and writes that never replace each other. So no
// home may ever let go of one: where a clock counts as seen what its home never had, the next exchange takes it from all others, and that is
// what the model looks for. Messages are never lost from sight: any may come late, and again.

import type { Actor } from '../../../src/core/causality/dot.ts'
import { actorOf, NONE_RETIRED } from '../../../src/core/causality/actor.ts'
import { type EpochBounds, epochBoundsIn, retiredBy, ActorEpochs } from '../../../src/core/membership/actor-epochs.ts'

/** Ways to break the rules, each of which must be found. */
export type Mutant =
  | 'a word is said while writes are under way'
  | 'a word is said while hints are kept'
  | 'a word is said on older exchanges'
  | 'late writes of clients are taken'
  | 'late news is taken while all exchange'
  | 'members of different eras exchange'
  | 'lives are closed an era earlier'
  | 'an older disk takes lives for closed'

type Intent = 'client' | 'handoff' | 'repair'

interface Write {
  readonly id: number
  readonly actor: Actor
}

/** What a disk keeps. */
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
  /** By name, on what was agreed at the last exchange with it. */
  synced: Map<string, string>
  /** Complete homes that a new storage has still to take from; null: it is complete. */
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
  /** To be held for that home, instead of being merged. */
  readonly hintFor: Node | null
  readonly onTaken: () => void
}

const W = 2
const MESSAGES_MAX = 60

export class EpochModel {
  readonly #random: (below: number) => number
  readonly #mutant: Mutant | null
  /** Of each kind of event: what is frequent in one history is rare in another. */
  readonly #weights: readonly number[]
  /** Of 20 events that bring an era to its end, so many are exchanges. */
  readonly #syncing: number
  readonly #nodes: Node[] = []
  #rounds: Round[] = []
  readonly #messages: Message[] = []
  readonly #acknowledged = new Map<number, Write>()
  #writes = 0
  #actors = 0
  /** A disk was lost, and not all that was on it is on others yet. */
  #isWhole = true
  readonly done = { writes: 0, epochs: 0, losses: 0, late: 0 }

  constructor(random: (below: number) => number, mutant: Mutant | null) {
    this.#random = random
    this.#mutant = mutant
    const logLimiter = [0, 1, 10]
    const often = [3, 20, 100]
    const each = [often, often, often, often, often, often, often, often, often, logLimiter, logLimiter, logLimiter]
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

  /** Throws where a write is lost that was held. */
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
      () => this.#heal(),
      () => void (this.#rounds = this.#rounds.filter(({ at }) => at !== node)),
      () => void (node.backup = diskOf(node)),
      () => this.#loseDisk(node),
    ]
    let rng = this.#random(this.#weights.reduce((sum, weight) => sum + weight, 0))
    events[this.#weights.findIndex((weight) => (rng -= weight) < 0)]?.()
  }

  /** Until everything has come together: then all homes hold the same, and all that was acknowledged. */
  commit(): void {
    for (let round = 0; round < 40; round++) {
      while (this.#rounds.length > 0) this.#giveUp()
      for (const node of this.#nodes)
        for (let i = node.hints.length; i > 0; i--) {
          this.#sendHint(node)
          this.#deliver(this.#messages.length - 1)
        }
      this.#heal()
    }
    for (const node of this.#nodes) {
      if (node.missing) throw new Error(`${node.name} is never complete`)
      if (node.hints.length > 0) throw new Error(`${node.name} keeps its hints`)
      for (const { id, actor } of this.#acknowledged.values())
        if (!node.held.has(id))
          throw new Error(`${node.name} lost ${id} of ${actor.slice(0, 5)}, which was acknowledged`)
    }
  }

  /** Much of what brings eras to their end, in any order. */
  #heal(): void {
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
    // Some processes end before they hear of any.
    if (this.#random(3) > 0) this.#rounds.push(round)
    // Not all are sent: that is a message lost.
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

  /** Who has not answered gets the write as a hint, from here or from somebody else; with that it is acknowledged, too. */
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

  /** Somebody has read there, and writes back elsewhere. */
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
    // Some come again.
    if (this.#random(3) > 0) this.#messages.splice(at, 1)
    const { intent, to, write, hintFor, onTaken, storages } = message
    // Who has read before a disk was replaced may write back after it.
    if (storages !== this.#storages && intent !== 'repair') return
    if (this.#isTooLate(message)) return void this.done.late++
    if (hintFor) to.hints.push({ target: hintFor, write })
    else if (!this.#knows(to, write)) this.#take(to, write)
    onTaken()
  }

  #isTooLate({ intent, to, write: { id, actor } }: Message): boolean {
    const epochBounds = this.#epochBoundsAt(to)
    if (intent === 'client') return actor <= epochBounds.written && this.#mutant !== 'late writes of clients are taken'
    if (this.#mutant === 'late news is taken while all exchange') return false
    return actor <= epochBounds.delivered && actor > epochBounds.retired && !to.clock.has(id)
  }

  // ── members ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #epochBoundsAt({ epochs }: Node): EpochBounds {
    const epochBounds = epochBoundsIn(epochs.current)
    return this.#mutant === 'lives are closed an era earlier'
      ? { ...epochBounds, retired: epochBounds.delivered }
      : epochBounds
  }

  get #storages(): string {
    return this.#nodes.map(({ storage }) => storage).join()
  }

  #mindOf({ epochs }: Node): string {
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
    node.epochs = node.epochs.merge(other.epochs).concluded(['a', 'b', 'c'], this.#mindOf(node))
    this.done.epochs += node.epochs.current - before
  }

  /** `node` takes what `other` has. */
  #sync(node: Node, other: Node): void {
    if (node.epochs.current !== other.epochs.current && this.#mutant !== 'members of different eras exchange') return
    if (other.missing) return
    for (const write of other.held.values()) if (!this.#knows(node, write)) this.#take(node, write)
    for (const write of node.held.values())
      if (this.#knows(other, write) && !other.held.has(write.id))
        throw new Error(
          `${node.name} gives up ${write.id} of ${write.actor.slice(0, 5)}, since ${other.name} says that it is over`,
        )
    for (const id of other.clock) node.clock.add(id)
    if (other.retired > node.retired) node.retired = other.retired
    if (!node.missing) node.synced.set(other.name, this.#mindOf(node))
    node.missing?.delete(other.name)
    if (node.missing?.size === 0) node.missing = null
    this.#isWhole ||= this.#nodes.every(
      ({ held, missing }) => !missing && [...this.#acknowledged.keys()].every((id) => held.has(id)),
    )
  }

  #prune(node: Node): void {
    if (node.missing) return
    const epochBounds = this.#epochBoundsAt(node)
    const own = this.#mutant === 'an older disk takes lives for closed' ? epochBounds.retired : retiredBy(node.syncedIn)
    const early = this.#mutant === 'lives are closed an era earlier' ? epochBounds.retired : own
    const retired = early < epochBounds.retired ? early : epochBounds.retired
    if (retired > node.retired) node.retired = retired
    const isWriting = this.#rounds.some(({ at, write }) => at === node && write.actor <= epochBounds.ended)
    if (isWriting && this.#mutant !== 'a word is said while writes are under way') return
    const isKeeping = node.hints.some(({ write }) => write.actor <= epochBounds.written)
    if (isKeeping && this.#mutant !== 'a word is said while hints are kept') return
    const mind = this.#mindOf(node)
    const isOlder = this.#mutant === 'a word is said on older exchanges'
    const hasSynced = ({ name }: Node): boolean => node.synced.get(name) === mind || (isOlder && node.synced.has(name))
    if (!this.#others(node).every(hasSynced)) return
    node.syncedIn = node.epochs.current
    node.epochs = node.epochs.acknowledge(node.name, mind)
  }

  /** One at a time, and only where all that was acknowledged is elsewhere: an empty disk takes its place, or one from before. */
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
      // It is linked before it serves.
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
