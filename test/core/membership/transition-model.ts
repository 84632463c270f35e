// A cluster reduced to what transitions are about: one partition, whose homes change. Nodes hold sets of writes; requests go where the
// member's own transitions say, and are answered only by members of the same mind. Whatever order things happen in, who reads sees what was
// acknowledged before.

import type { Change } from '../../../src/core/membership/changes.ts'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { placementOf, type RingLayout } from '../../../src/core/ring/placement.ts'

/** Ways to break the rules, each of which must be found. */
export type Mutant =
  | 'writes ignore new homes'
  | 'filled before all old homes were asked'
  | 'reads go to new homes that lack something'
  | 'anybody answers anybody'
  | 'what is read is not written back to new homes'

interface Node {
  readonly name: string
  transitions: Transitions
  readonly held: Set<number>
  /** Old homes that gave all they have, since these changes are known. */
  synced: Set<string>
  syncedFor: string
  /** For good, and nothing of it is left. */
  isGone: boolean
}

interface Operation {
  readonly type: 'read' | 'write'
  readonly at: Node
  /** A write's. */
  readonly id: number
  /** What was to be seen when it began. */
  readonly required: ReadonlySet<number>
  plan: Plan
  /** Homes that answered, and hold what is read or written. */
  readonly answered: Set<string>
  readonly holding: Set<string>
  readonly found: Set<number>
}

interface Plan {
  readonly digest: string
  readonly now: readonly string[]
  readonly next: readonly string[]
  /** Of the two, where reads go. */
  readonly readers: readonly string[]
}

const N = 3
const OPERATIONS_MAX = 4

export class TransitionModel {
  readonly #random: (below: number) => number
  readonly #mutant: Mutant | null
  readonly #r: number
  readonly #w: number
  readonly #nodes: Node[] = []
  readonly #primaries = new Map<string, string[]>()
  #operations: Operation[] = []
  readonly #acknowledged = new Set<number>()
  /** By a read that has ended; a disk that is lost may take with it what was not acknowledged. */
  readonly #shown = new Set<number>()
  #writes = 0
  #named = 0
  /** Heirs who are not there yet. */
  readonly #awaited: string[] = []
  /** Since the last disk was lost everything was brought in order once. */
  #isWhole = true
  readonly done = { reads: 0, writes: 0, transitions: 0, losses: 0 }

  constructor(random: (below: number) => number, mutant: Mutant | null) {
    this.#random = random
    this.#mutant = mutant
    const [r, w] = [
      [2, 2],
      [2, 2],
      [1, 3],
      [3, 1],
    ][random(4)] as [number, number]
    this.#r = r
    this.#w = w
    const names = Array.from({ length: 2 + random(4) }, () => `n${this.#named++}`)
    const formed = Transitions.formed({ ringMembers: names.map((name) => ({ name, weight: 1, zone: '' })) })
    for (const name of names) this.#add(name, formed)
  }

  #add(name: string, transitions: Transitions): void {
    this.#nodes.push({ name, transitions, held: new Set(), synced: new Set(), syncedFor: '', isGone: false })
  }

  #one<T>(list: readonly T[]): T {
    return list[this.#random(list.length)] as T
  }

  get #alive(): Node[] {
    return this.#nodes.filter(({ isGone }) => !isGone)
  }

  #node(name: string): Node {
    return this.#nodes.find((node) => node.name === name) as Node
  }

  /** Throws where somebody does not see what he must. */
  step(): void {
    const rng = this.#random(100)
    if (rng < 3) this.#change()
    else if (rng < 25) this.#gossip()
    else if (rng < 40) this.#begin()
    else if (rng < 75 && this.#operations.length > 0) this.#advance(this.#one(this.#operations))
    else this.#prune(this.#one(this.#alive))
  }

  /** Until nothing is under way any more. */
  commit(): void {
    for (let rounds = 0; rounds < 300; rounds++) {
      const holding = this.#alive.filter((node) => this.#holds(node))
      if (this.#awaited.length > 0 && holding.length > 0) this.#join(this.#one(holding))
      for (const node of this.#alive) for (const other of this.#alive) this.#receive(node, other)
      for (const node of this.#alive) for (let i = 0; i < N + 1; i++) this.#prune(node)
      if (this.#alive.every(({ transitions }) => transitions.step === 'settled')) {
        this.#operations = []
        const reader = this.#one(this.#alive.filter((node) => this.#belongs(node)))
        this.#start('read', reader)
        while (this.#operations.length > 0) this.#advance(this.#operations[0] as Operation)
        return
      }
    }
    throw new Error('no end of changing')
  }

  #holds({ name, transitions }: Node): boolean {
    return transitions.layouts.at(-1)?.ringMembers.some((ringMember) => ringMember.name === name) === true
  }

  #belongs({ name, transitions }: Node): boolean {
    return [transitions.layouts.at(-1) as RingLayout, transitions.next].some(({ ringMembers }) =>
      ringMembers.some((ringMember) => ringMember.name === name),
    )
  }

  #change(): void {
    const holding = this.#alive.filter((node) => this.#holds(node))
    // Who holds data may not have heard of it yet.
    if (holding.length === 0) return
    const { name: by, transitions } = this.#one(holding)
    const { ringMembers } = transitions.next
    const kind = this.#random(5)
    const member = this.#one(ringMembers).name
    const isSpace = this.#nodes.length + this.#awaited.length < 9
    const replacement = isSpace && this.#random(4) === 0 ? `n${this.#named}` : null
    let change: Change | null = null
    if (kind === 0) change = { type: 'leave', name: member, ...(replacement && { replacement }) }
    else if (kind === 1) change = { type: 'set', name: member, weight: 1 + this.#random(4), zone: '' }
    else if (kind === 2 && this.#mayLose(member) && holding.some(({ name }) => name !== member)) {
      this.#node(member).isGone = true
      this.#isWhole = false
      this.#node(member).held.clear()
      this.#shown.clear()
      this.#operations = this.#operations.filter(({ at }) => !at.isGone)
      this.done.losses++
      change = { type: 'remove', name: member, isForced: true, ...(replacement && { replacement }) }
    } else if (isSpace || this.#awaited.length > 0) return this.#join(this.#node(by))
    if (change === null) return
    if ('replacement' in change) this.#awaited.push(`n${this.#named++}`)
    const proposer = this.#node(by).isGone ? this.#one(holding.filter(({ isGone }) => !isGone)) : this.#node(by)
    proposer.transitions = proposer.transitions.propose(proposer.name, change)
  }

  /** Who comes knows the cluster from whom he asked. */
  #join(asked: Node): void {
    const isAwaited = this.#awaited.length > 0
    const name = this.#awaited.shift() ?? `n${this.#named++}`
    const place = this.#one(asked.transitions.next.ringMembers).name
    if (!isAwaited && this.#random(2) === 0)
      asked.transitions = asked.transitions.propose(asked.name, { type: 'leave', name: place, replacement: name })
    asked.transitions = asked.transitions.propose(asked.name, { type: 'join', name, weight: 1, zone: '' })
    this.#add(name, asked.transitions)
  }

  /** One disk at a time, also in the middle of a change, and only where each write is on another one. */
  #mayLose(member: string): boolean {
    const [first] = this.#alive
    const isWhole = this.#alive.every(
      ({ transitions: { step, digest, next } }) =>
        step === 'settled' &&
        digest === first?.transitions.digest &&
        next.ringMembers.every(({ name }) => !this.#node(name).isGone),
    )
    this.#isWhole ||= isWhole
    const isShared = this.#alive.every(({ transitions: { layouts, next } }) =>
      [layouts.at(-1), next].every((layout) => (layout?.ringMembers.length ?? 0) > 1),
    )
    return this.#w >= 2 && this.#isWhole && isShared && !this.#node(member).isGone
  }

  #gossip(): void {
    this.#receive(this.#one(this.#alive), this.#one(this.#alive))
  }

  #receive(node: Node, from: Node): void {
    const before = node.transitions.layouts.length
    node.transitions = node.transitions.merge(from.transitions)
    this.done.transitions += node.transitions.layouts.length - before
  }

  // ── a member's own work ──────────────────────────────────────────────────────────────────────────────────────────

  #prune(node: Node): void {
    const { transitions, name } = node
    const { now, next, digest } = this.#planOf(node)
    if (node.syncedFor !== digest) [node.synced, node.syncedFor] = [new Set(), digest]
    if (![...now, ...next].includes(name)) node.held.clear()
    if (transitions.step === 'settled') return
    const givers = now.filter((primary) => primary !== name && transitions.participants.includes(primary))
    const isMoving = !(now.length === next.length && now.every((primary) => next.includes(primary)))
    const wanted = isMoving && next.includes(name) ? givers.filter((primary) => !node.synced.has(primary)) : []
    const [giver] = wanted
    const isEnough = this.#mutant === 'filled before all old homes were asked' && node.synced.size > 0
    if (transitions.step === 'gathering' && giver !== undefined && !isEnough) {
      const other = this.#node(giver)
      if (other.isGone) return
      if (other.transitions.digest !== transitions.digest) return this.#meet(node, other)
      for (const write of other.held) node.held.add(write)
      node.synced.add(giver)
      return
    }
    node.transitions = transitions.acknowledge(name)
  }

  #meet(one: Node, other: Node): void {
    this.#receive(one, other)
    this.#receive(other, one)
  }

  // ── requests ─────────────────────────────────────────────────────────────────────────────────────────────────────

  #planOf({ transitions }: Node): Plan {
    const primariesAfter = (layouts: readonly RingLayout[]): string[] => {
      const name = JSON.stringify(layouts.map(({ ringMembers, successors }) => [ringMembers, ...(successors ?? [])]))
      const ringMembers = layouts.at(-1)?.ringMembers ?? []
      const primaries =
        this.#primaries.get(name) ??
        Array.from(placementOf(layouts, 1, N)[0] ?? [], (primary) => ringMembers[primary]?.name ?? '')
      this.#primaries.set(name, primaries)
      return primaries
    }
    const now = primariesAfter(transitions.layouts)
    const next = transitions.step === 'settled' ? now : primariesAfter([...transitions.layouts, transitions.next])
    const { digest, step } = transitions
    const isEarly = this.#mutant === 'reads go to new homes that lack something'
    const readers = step === 'switching' || (isEarly && step === 'gathering') ? next : now
    if (this.#mutant === 'writes ignore new homes' && step === 'gathering') return { digest, now, next: now, readers }
    return { digest, now, next, readers }
  }

  #begin(): void {
    if (this.#operations.length >= OPERATIONS_MAX) return
    const at = this.#one(this.#alive)
    if (this.#belongs(at)) this.#start(this.#random(2) === 0 ? 'read' : 'write', at)
  }

  #start(type: Operation['type'], at: Node): void {
    const required = this.#acknowledged.union(this.#shown)
    const deps = { answered: new Set<string>(), holding: new Set<string>(), found: new Set<number>() }
    this.#operations.push({ type, at, id: this.#writes++, required, plan: this.#planOf(at), ...deps })
  }

  /** One message of it, to one home and back; which of them is chance. */
  #advance(operation: Operation): void {
    const { type, at, plan, answered, holding, found } = operation
    const target = this.#one([...new Set([...plan.now, ...plan.next])])
    const primary = this.#node(target)
    if (primary.isGone) {
      // Nobody answers: perhaps the others are enough.
      if (this.#random(20) === 0) this.#operations = this.#operations.filter((one) => one !== operation)
      return
    }
    const isOfOneMind = primary.transitions.digest === plan.digest && at.transitions.digest === plan.digest
    if (!isOfOneMind && this.#mutant !== 'anybody answers anybody') {
      this.#meet(at, primary)
      operation.plan = this.#planOf(at)
      for (const set of [answered, holding, found]) set.clear()
      return
    }
    if (type === 'write') {
      primary.held.add(operation.id)
      holding.add(target)
      if (!this.#isHeld(plan, holding, this.#w)) return
      this.#acknowledged.add(operation.id)
      this.done.writes++
      this.#operations = this.#operations.filter((one) => one !== operation)
      return
    }
    if (this.#countIn(plan.readers, answered) < Math.min(this.#r, plan.readers.length)) {
      if (!plan.readers.includes(target)) return
      answered.add(target)
      for (const write of primary.held) found.add(write)
      return
    }
    // What is told must stay to be seen: so many homes must hold it that no later reader asks none of them.
    for (const write of found) primary.held.add(write)
    holding.add(target)
    const seenBy = (primaries: readonly string[]): number => Math.max(1, primaries.length - this.#r + 1)
    const isKept = [plan.now, this.#mutant === 'what is read is not written back to new homes' ? plan.now : plan.next]
    if (
      !isKept.every((primaries) => this.#countIn(primaries, holding) >= Math.min(primaries.length, seenBy(primaries)))
    )
      return
    const required = operation.required.intersection(this.#acknowledged.union(this.#shown))
    const missing = [...required.difference(found)]
    if (missing.length > 0)
      throw new Error(
        `${at.name} read ${plan.readers.join()} and misses ${missing.join()} (R=${this.#r}, W=${this.#w})`,
      )
    for (const write of found) this.#shown.add(write)
    this.done.reads++
    this.#operations = this.#operations.filter((one) => one !== operation)
  }

  #countIn(primaries: readonly string[], among: ReadonlySet<string>): number {
    return primaries.filter((primary) => among.has(primary)).length
  }

  #isHeld({ now, next }: Plan, holding: ReadonlySet<string>, least: number): boolean {
    return [now, next].every((primaries) => this.#countIn(primaries, holding) >= Math.min(least, primaries.length))
  }
}
