// How all members come to place data anew together, with no leader: a value that they merge. One transition after the other; each is a
// set of changes and takes three steps, and with each step everybody goes along before anybody takes the next.
//
//   gathering   changes may still be added. Writes go to the old homes and to the new ones, reads to the old ones. Each member says that
//               it has all that these changes make it hold: the new homes have exchanged with the old ones.
//   switching   all have said so of one and the same set: it is agreed. Reads go to the new homes, writes still to both, since some may
//               not have heard of it. Each member says that it has.
//   settled     all have: the old homes are asked no more, and what they alone held may go.
//
// Who says that it has all will add no change to this transition, but to the next: so nothing can come to a set that all have agreed on. Only that
// somebody is gone who had not said his word is still added, or data would be given to nobody; and only where all others are in reach: one who is
// not may have heard that word, and agreed. If he had said it, the removal is for the next transition, and nobody waits for him.
// Knows nothing of keys, links or disks. Invariants: `merge` is commutative, associative and idempotent; what was agreed never changes.

import { invariant } from '../../errors.ts'
import type { ByteReader, ByteWriter } from '../bytes.ts'
import { memoByIdentity } from '../memo.ts'
import type { RingLayout } from '../ring/placement.ts'
import type { RingMember } from '../ring/shares.ts'
import {
  areSame,
  type Change,
  replacementOf,
  inOrder,
  removedBy,
  readyChanges,
  layoutAfter,
  textOf,
} from './changes.ts'
import { LayoutHistory } from './layout-history.ts'
import { encodeFacts, type Facts, type Proposal, readFacts, type Acknowledgement } from './transition-facts.ts'

export type Step = 'settled' | 'gathering' | 'switching'

/** Most news are of addresses and eras, and tell the same transitions as those before. */
let lastRead: Transitions | null = null

export class Transitions {
  readonly #facts: Facts
  readonly #layoutHistory: LayoutHistory
  #names: ReadonlySet<string> | null = null
  #bytes: Buffer | null = null
  /** With the transition under way. */
  readonly #joining: readonly string[]
  /** After each settled transition; the first are the founders. */
  readonly layouts: readonly RingLayout[]
  readonly step: Step
  /** Of the transition under way. */
  readonly changes: readonly Change[]
  /** What will be once it is settled; the last roster where nothing is under way. */
  readonly next: RingLayout
  /**
   * Whose word is waited for in each step: who holds data and who will, but not who is gone. Once they have all everything, nobody waits for
   * those whom the next transition removes.
   */
  readonly participants: readonly string[]
  /** Equal iff two members ask, answer and store alike. */
  readonly digest: string

  constructor(facts: Facts) {
    const { initialMembers, agreed, committed, proposals } = facts
    let layoutHistory = LayoutHistory.of(initialMembers)
    const layouts = [layoutHistory.layout]
    for (const changes of agreed.slice(0, committed))
      layouts.push((layoutHistory = layoutHistory.after(changes)).layout)
    this.#layoutHistory = layoutHistory
    const now = layoutHistory.layout
    const streamed = proposals.filter(({ transition }) => transition === committed + 1).map(({ change }) => change)
    this.changes = agreed[committed] ?? readyChanges(inOrder(streamed), now)
    this.step = agreed.length > committed ? 'switching' : this.changes.length > 0 ? 'gathering' : 'settled'
    this.layouts = layouts
    this.next = layoutAfter(now, this.changes)
    // Who comes and leaves with the same set never holds data, but may stand in for those who do: he goes when he has handed that on.
    this.#joining = this.changes.flatMap(({ type, name }) => (type === 'join' ? [name] : []))
    const holding = [...now.ringMembers, ...this.next.ringMembers].map(({ name }) => name)
    const names = [...new Set([...holding, ...(this.step === 'switching' ? this.#joining : [])])]
    this.#facts = facts
    const isWaitedFor = ({ type, name }: Change): boolean =>
      type !== 'remove' || this.step === 'settled' || (this.step === 'gathering' && !this.hasAllData(name))
    const later = proposals.flatMap(({ change }) => (isWaitedFor(change) ? [] : [change]))
    const gone = removedBy([...this.changes, ...later], now)
    this.participants = names.filter((name) => !gone.has(name))
    this.digest = this.#digestIn(this.step)
  }

  static formed(initialMembers: RingLayout): Transitions {
    return new Transitions({ initialMembers, agreed: [], committed: 0, proposals: [], acks: new Map() })
  }

  /**
   * With this change, for the transition under way, or for the next where `by` has said its word already. `by` must hold data now: who only
   * comes, or has left, has no word to give, and could add to a set that the others have agreed on. `areInReach`: all others whose word counts.
   */
  propose(by: string, change: Change, areInReach: boolean = true): Transitions {
    const { proposals, committed } = this.#facts
    invariant(this.mayPropose(by), `${by} holds no data`)
    const isAdded = change.type === 'remove' && areInReach && !this.hasAllData(change.name)
    const isLate = this.step === 'switching' || (!isAdded && this.#ackOf(by) !== null)
    const least = committed + (isLate ? 2 : 1)
    const joins = proposals.flatMap((other) =>
      other.change.type === 'join' && other.change.name === change.name ? [other.transition] : [],
    )
    // Who is gone comes in no transition, though several may have let him in; nobody is to wait for his word.
    if (change.type === 'remove') {
      const transitions = new Set([least, ...joins.filter((transition) => transition > least)])
      return this.#with({
        proposals: [...proposals, ...[...transitions].map((transition) => ({ transition, change }))],
      })
    }
    // What is to become of a newcomer is for when he has come; and of two traits in one set neither would be the later one.
    const replaced = proposals.flatMap((other) => (isReplacedBy(other.change, change) ? [other.transition + 1] : []))
    const transition = Math.max(least, ...replaced, joins.length > 0 ? Math.min(...joins) : 0)
    return this.#with({ proposals: [...proposals, { transition, change }] })
  }

  /** Removals that wait, though this transition waits for who is gone: to be proposed again. */
  get overdueRemovals(): readonly Change[] {
    const isOverdue = ({ transition, change: { type, name } }: Proposal): boolean =>
      type === 'remove' && transition > this.#facts.committed + 1 && this.waitingFor.includes(name)
    if (this.step !== 'gathering') return []
    return this.#facts.proposals.filter(isOverdue).map(({ change }) => change)
  }

  /** Who is to be removed, by changes that are under way or wait for their turn. */
  get removed(): ReadonlySet<string> {
    return new Set(this.#coming.flatMap(({ type, name }) => (type === 'remove' ? [name] : [])))
  }

  /** The others gather for a set that does without him. */
  isTakenOut(name: string): boolean {
    const isRemoved = this.changes.some((change) => change.type === 'remove' && change.name === name)
    return this.step === 'gathering' && isRemoved && !this.participants.includes(name)
  }

  /** What `name` had is lost with its storage: it is to say anew that it has all. */
  retract(name: string): Transitions {
    const ack = this.#ackOf(name)
    if (ack === null || this.step !== 'gathering') return this
    return this.#with({ acks: new Map(this.#facts.acks).set(name, { ...ack, of: '', revision: ack.revision + 1 }) })
  }

  /** Whether all are gathering for a transition of which the older ones knew nothing; not for one more change in it. */
  isBegunSince(older: Transitions): boolean {
    return this.step === 'gathering' && (older.step === 'settled' || older.layouts.length < this.layouts.length)
  }

  /** Whose word is missing for this step. */
  get waitingFor(): readonly string[] {
    const isAcknowledged = (name: string): boolean =>
      this.step === 'gathering' ? this.hasAllData(name) : this.#ackOf(name)?.step === 'saw-cutover'
    return this.step === 'settled' ? [] : this.participants.filter((name) => !isAcknowledged(name))
  }

  /** By changes that are under way or wait for their turn. */
  get leaving(): readonly string[] {
    const going = readyChanges(this.#coming, this.next).filter(({ type }) => type === 'leave' || type === 'remove')
    return [...new Set(going.map(({ name }) => name))]
  }

  /** Who goes once somebody is here who takes his place, and who that is. */
  get awaitedReplacements(): ReadonlyMap<string, string> {
    const ready = new Set(readyChanges(this.#coming, this.next))
    const waiting = this.#coming.filter((change) => !ready.has(change))
    return new Map(waiting.map((change) => [change.name, replacementOf(change) ?? '']))
  }

  /** Of those who hold data, by changes that wait for their turn, the last ones last. */
  get awaitedAttributes(): readonly RingMember[] {
    const inTurn = this.#facts.proposals.toSorted((a, b) => a.transition - b.transition)
    return inTurn.flatMap(({ change }) => (change.type === 'set' ? [change] : []))
  }

  get #coming(): readonly Change[] {
    return inOrder([...this.changes, ...this.#facts.proposals.map(({ change }) => change)])
  }

  /** Whether it has everything that these changes make it hold, by its own word. */
  hasAllData(name: string): boolean {
    const ack = this.#ackOf(name)
    return ack !== null && (ack.step === 'saw-cutover' || ack.of === this.#digestIn('gathering'))
  }

  #digestIn(step: Step): string {
    return this.#layoutHistory.digestWith(step, this.changes)
  }

  /** It has nothing to hold any more once this transition is settled. Who is to hold something with the next one has nothing yet. */
  isLeaving(name: string): boolean {
    const isRingMember = this.next.ringMembers.some((ringMember) => ringMember.name === name)
    return this.step === 'switching' && (this.#holdsNow(name) || this.#joining.includes(name)) && !isRingMember
  }

  /** Who only comes, or has left, could add to a set of changes that the others have agreed on. */
  mayPropose(name: string): boolean {
    return this.#holdsNow(name)
  }

  #holdsNow(name: string): boolean {
    return this.layouts.at(-1)?.ringMembers.some((ringMember) => ringMember.name === name) === true
  }

  #ackOf(name: string): Acknowledgement | null {
    const ack = this.#facts.acks.get(name)
    return ack !== undefined && ack.transition === this.#facts.committed + 1 ? ack : null
  }

  /** `name` has all that the changes make it hold, in gathering, or has heard that everybody has, in switching. */
  acknowledge(name: string): Transitions {
    const { acks, committed } = this.#facts
    const before = this.#ackOf(name)
    const step = this.step === 'switching' ? 'saw-cutover' : 'has-all-data'
    if (this.step === 'settled' || (before?.step === step && before.of === this.digest)) return this
    const ack = { transition: committed + 1, step, of: this.digest, revision: (before?.revision ?? 0) + 1 } as const
    return this.#with({ acks: new Map(acks).set(name, ack) })
  }

  /** Whether both speak of one history. Two halves that each removed the other by force do not. */
  hasSameOrigin(other: Transitions): boolean {
    if (this.#hasChangesOf(other)) return true
    const [mine, theirs] = [this.#facts, other.#facts]
    const common = Math.min(mine.agreed.length, theirs.agreed.length)
    // Who has settled a transition went on from it as it was.
    const isCommon = mine.agreed.slice(0, common).every((changes, i) => {
      const more = withMoreGone(changes, theirs.agreed[i])
      const isKept = (of: Facts): boolean => i >= of.committed || of.agreed[i]?.length === more?.length
      return more !== null && isKept(mine) && isKept(theirs)
    })
    return (
      isCommon && JSON.stringify(mine.initialMembers.ringMembers) === JSON.stringify(theirs.initialMembers.ringMembers)
    )
  }

  /** Whether both differ in their words at most, as nearly all do that meet. */
  #hasChangesOf(other: Transitions): boolean {
    const [mine, theirs] = [this.#facts.proposals, other.#facts.proposals]
    const isTheirs = ({ transition, change }: Proposal, i: number): boolean =>
      theirs[i]?.transition === transition && textOf(theirs[i].change) === textOf(change)
    const isAsFar = this.#layoutHistory === other.#layoutHistory && this.digest === other.digest
    return isAsFar && mine.length === theirs.length && mine.every(isTheirs)
  }

  /** Both must be one. */
  merge(other: Transitions): Transitions {
    const [mine, theirs] = [this.#facts, other.#facts]
    const later = [...theirs.acks].filter(([name, ack]) => {
      const known = mine.acks.get(name)
      return known === undefined || compareAcks(ack, known) > 0
    })
    if (later.length === 0 && this.#hasChangesOf(other)) return this
    const acks = new Map([...mine.acks, ...later])
    const agreed = (theirs.agreed.length > mine.agreed.length ? theirs : mine).agreed.map(
      (changes, i) => withMoreGone(mine.agreed[i] ?? changes, theirs.agreed[i]) ?? changes,
    )
    const committed = Math.max(mine.committed, theirs.committed)
    // What was to become of who has gone by then must not meet who has come back under his name.
    const openOf = ({ proposals, ...facts }: Facts): readonly Proposal[] =>
      facts.committed === committed || proposals.length === 0
        ? proposals
        : new Transitions(normal({ ...facts, agreed, committed, proposals })).#withoutMootChanges().#facts.proposals
    return this.#with({ agreed, committed, proposals: [...openOf(mine), ...openOf(theirs)], acks })
  }

  /** These without the words that an older one has: by `merge` it becomes what these are. */
  since(older: Transitions): Transitions {
    const known = older.#facts.acks
    const acks = new Map([...this.#facts.acks].filter(([name, ack]) => known.get(name) !== ack))
    return acks.size === this.#facts.acks.size ? this : new Transitions({ ...this.#facts, acks })
  }

  /** Everybody who is or will be a member, also by changes that wait for their turn. */
  get names(): ReadonlySet<string> {
    if (this.#names !== null) return this.#names
    const joining = this.#facts.proposals.flatMap(({ change }) => (change.type === 'join' ? [change.name] : []))
    const known = [this.layouts.at(-1) as RingLayout, this.next].flatMap(({ ringMembers }) =>
      ringMembers.map(({ name }) => name),
    )
    return (this.#names = new Set([...known, ...this.#joining, ...joining]))
  }

  write(writer: ByteWriter): void {
    writer.raw(this.#encoded)
  }

  get #encoded(): Buffer {
    return (this.#bytes ??= encodeFacts(this.#facts))
  }

  /** Throws `MalformedBytes`. */
  static read(reader: ByteReader): Transitions {
    if (lastRead !== null && reader.skips(lastRead.#encoded)) return lastRead
    return (lastRead = Transitions.#following(readFacts(reader)))
  }

  /** The same facts and these, and all that follows from them. */
  #with(changed: Partial<Facts>): Transitions {
    return Transitions.#following({ ...this.#facts, ...changed })
  }

  static #following(facts: Facts): Transitions {
    return new Transitions(normal(facts)).#withoutMootChanges().#concluded()
  }

  /** What was to become of who has gone meanwhile: nobody is to wait for it, and it is not meant for who comes back under his name. */
  #withoutMootChanges(): Transitions {
    const { names } = this
    const isMoot = ({ change }: Proposal): boolean => !names.has(change.name)
    const { proposals } = this.#facts
    if (!proposals.some(isMoot)) return this
    return new Transitions({ ...this.#facts, proposals: proposals.filter((proposal) => !isMoot(proposal)) })
  }

  #concluded(): Transitions {
    const { agreed, committed, acks } = this.#facts
    const all = (step: Acknowledgement['step']): boolean =>
      this.participants.every((name) => {
        const ack = acks.get(name)
        if (ack === undefined || ack.transition < committed + 1) return false
        if (ack.transition > committed + 1 || ack.step === 'saw-cutover') return true
        return step === 'has-all-data' && ack.of === this.digest
      })
    if (this.step === 'gathering' && all('has-all-data')) return this.#with({ agreed: [...agreed, this.changes] })
    if (this.step === 'switching' && all('saw-cutover')) return this.#with({ committed: committed + 1 })
    return this
  }
}

/** Whether both say what traits one member is to have, and not the same. */
function isReplacedBy(one: Change, other: Change): boolean {
  return one.type === 'set' && other.type === 'set' && one.name === other.name && textOf(one) !== textOf(other)
}

/** Without what is over, each proposal once and in one order. What came too late for its transition is for the next. */
function normal(facts: Facts): Facts {
  const { agreed } = facts
  const textsOf = memoByIdentity((changes: readonly Change[]) => new Set(changes.map(textOf)))
  const open = facts.proposals.flatMap(({ transition, change }) => {
    const isDone = agreed.slice(transition - 1).some((changes) => textsOf(changes).has(textOf(change)))
    return isDone ? [] : [{ transition: Math.max(transition, agreed.length + 1), change }]
  })
  const distinct = new Map(open.map((proposal) => [`${proposal.transition} ${textOf(proposal.change)}`, proposal]))
  const proposals = [...distinct].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, proposal]) => proposal)
  return { ...facts, proposals }
}

/**
 * Of two sets that were agreed on in one transition, the one by which more are gone. They differ where somebody said his word and was removed
 * before any of those who stay had heard it: what he had concluded may have come to others who do not hold data yet, or no more. Who holds
 * data has acted on one of them alone. Null: they are of two histories.
 */
function withMoreGone(one: readonly Change[], other: readonly Change[] = one): readonly Change[] | null {
  if (areSame(one, other)) return one
  const onlyIn = (changes: readonly Change[], others: readonly Change[]): readonly Change[] => {
    const texts = new Set(others.map(textOf))
    return changes.filter((change) => !texts.has(textOf(change)))
  }
  const [here, there] = [onlyIn(one, other), onlyIn(other, one)]
  if (here.length > 0 && there.length > 0) return null
  if ([...here, ...there].some(({ type }) => type !== 'remove')) return null
  return there.length > 0 ? other : one
}

function compareAcks(a: Acknowledgement, b: Acknowledgement): number {
  return a.transition - b.transition || a.revision - b.revision
}
