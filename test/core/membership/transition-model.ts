// A minimal cluster for testing transitions: one partition whose primary replicas change. Each node holds a set of
// writes, routes requests by its own view of the transitions, and serves only requests with the same digest. In every
// order of events, a read must see all writes that were acknowledged before it began.

import type { Change } from '../../../src/core/membership/changes.ts'
import { Transitions } from '../../../src/core/membership/transitions.ts'
import { placementOf, type RingLayout } from '../../../src/core/ring/placement.ts'

/** Deliberate violations of the rules, each of which the model must detect. */
export type Mutant =
  | 'writes ignore the new replicas'
  | 'a new replica syncs with only one old replica'
  | 'reads go to the new replicas before cutover'
  | 'replicas serve requests with another digest'
  | 'read repair skips the new replicas'

interface Node {
  readonly name: string
  transitions: Transitions
  readonly held: Set<number>
  /** The old replicas that this node has synced from since it learned of the current changes. */
  synced: Set<string>
  syncedFor: string
  /** The node is permanently lost, with all its data. */
  isGone: boolean
}

interface Operation {
  readonly type: 'read' | 'write'
  readonly at: Node
  /** The id of the write. */
  readonly id: number
  /** The writes that a read must see, as of its start. */
  readonly required: ReadonlySet<number>
  plan: Plan
  /** The replicas that answered a read and, below, those that hold the result. */
  readonly answered: Set<string>
  readonly holding: Set<string>
  readonly found: Set<number>
}

interface Plan {
  readonly digest: string
  readonly now: readonly string[]
  readonly next: readonly string[]
  /** Either `now` or `next`, whichever serves reads. */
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
  /** Writes that a completed read returned. Cleared when a disk is lost, since they may not have been acknowledged. */
  readonly #shown = new Set<number>()
  #writes = 0
  #named = 0
  /** Replacements that have not joined yet. */
  readonly #awaited: string[] = []
  /** Whether the cluster has been stable at least once since the last disk was lost. */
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

  /** Throws if a read misses a write that it must see. */
  step(): void {
    const rng = this.#random(100)
    if (rng < 3) this.#change()
    else if (rng < 25) this.#gossip()
    else if (rng < 40) this.#begin()
    else if (rng < 75 && this.#operations.length > 0) this.#advance(this.#one(this.#operations))
    else this.#prune(this.#one(this.#alive))
  }

  /** Runs until no transition is in progress, and then checks a final read. */
  commit(): void {
    for (let rounds = 0; rounds < 300; rounds++) {
      const holding = this.#alive.filter((node) => this.#holds(node))
      if (this.#awaited.length > 0 && holding.length > 0) this.#join(this.#one(holding))
      for (const node of this.#alive) for (const other of this.#alive) this.#receive(node, other)
      for (const node of this.#alive) for (let i = 0; i < N + 1; i++) this.#prune(node)
      if (this.#alive.every(({ transitions }) => transitions.step === 'committed')) {
        this.#operations = []
        const reader = this.#one(this.#alive.filter((node) => this.#belongs(node)))
        this.#start('read', reader)
        while (this.#operations.length > 0) this.#advance(this.#operations[0] as Operation)
        return
      }
    }
    throw new Error('the transitions never finished')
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
    // The current ring members may not know yet that they are members.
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

  /** A joining node starts with the transitions of the member that admitted it. */
  #join(asked: Node): void {
    const isAwaited = this.#awaited.length > 0
    const name = this.#awaited.shift() ?? `n${this.#named++}`
    const place = this.#one(asked.transitions.next.ringMembers).name
    if (!isAwaited && this.#random(2) === 0)
      asked.transitions = asked.transitions.propose(asked.name, { type: 'leave', name: place, replacement: name })
    asked.transitions = asked.transitions.propose(asked.name, { type: 'join', name, weight: 1, zone: '' })
    this.#add(name, asked.transitions)
  }

  /** Disks are lost one at a time, possibly during a transition, and only if every write has another copy. */
  #mayLose(member: string): boolean {
    const [first] = this.#alive
    const isWhole = this.#alive.every(
      ({ transitions: { step, digest, next } }) =>
        step === 'committed' &&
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

  // ── background work ──

  #prune(node: Node): void {
    const { transitions, name } = node
    const { now, next, digest } = this.#planOf(node)
    if (node.syncedFor !== digest) [node.synced, node.syncedFor] = [new Set(), digest]
    if (![...now, ...next].includes(name)) node.held.clear()
    if (transitions.step === 'committed') return
    const givers = now.filter((primary) => primary !== name && transitions.participants.includes(primary))
    const isMoving = !(now.length === next.length && now.every((primary) => next.includes(primary)))
    const wanted = isMoving && next.includes(name) ? givers.filter((primary) => !node.synced.has(primary)) : []
    const [giver] = wanted
    const isEnough = this.#mutant === 'a new replica syncs with only one old replica' && node.synced.size > 0
    if (transitions.step === 'streaming' && giver !== undefined && !isEnough) {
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
    const next = transitions.step === 'committed' ? now : primariesAfter([...transitions.layouts, transitions.next])
    const { digest, step } = transitions
    const isEarly = this.#mutant === 'reads go to the new replicas before cutover'
    const readers = step === 'cutover' || (isEarly && step === 'streaming') ? next : now
    if (this.#mutant === 'writes ignore the new replicas' && step === 'streaming')
      return { digest, now, next: now, readers }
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

  /** Advances the operation by one round trip to a random replica. */
  #advance(operation: Operation): void {
    const { type, at, plan, answered, holding, found } = operation
    const target = this.#one([...new Set([...plan.now, ...plan.next])])
    const primary = this.#node(target)
    if (primary.isGone) {
      // There is no reply. The other replicas may suffice; occasionally the operation gives up.
      if (this.#random(20) === 0) this.#operations = this.#operations.filter((one) => one !== operation)
      return
    }
    const isSameDigest = primary.transitions.digest === plan.digest && at.transitions.digest === plan.digest
    if (!isSameDigest && this.#mutant !== 'replicas serve requests with another digest') {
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
    // Read repair: enough replicas must hold the result that every later read quorum includes one of them.
    for (const write of found) primary.held.add(write)
    holding.add(target)
    const seenBy = (primaries: readonly string[]): number => Math.max(1, primaries.length - this.#r + 1)
    const isKept = [plan.now, this.#mutant === 'read repair skips the new replicas' ? plan.now : plan.next]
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
