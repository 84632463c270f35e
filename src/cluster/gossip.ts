// How news reach all members: on heartbeats, from each who hears of something to a few others, at once. So a change costs each node about the
// same however many there are. Whom it passed by says so with his next heartbeat, which tells the revision of his table, and hears it with
// the answer; two whose tables still differ then exchange them as a whole. Decides what is told to whom; what it means is
// `Reachability`'s and `Membership`'s. Invariant: whoever is known to have the newest table is not told it again.

import { MalformedBytes } from '../core/bytes.ts'
import type { FailureDetector } from '../core/membership/failure-detector.ts'
import type { MemberTable } from '../core/membership/member-table.ts'
import { RumorQueue } from '../core/membership/rumor-queue.ts'
import { QuorateError } from '../errors.ts'
import { ProbeOrder } from '../link/probe-order.ts'
import type { Clock, Timer } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import { decodeGossip, encodeGossip, packNews, unpackNews } from './gossip-bytes.ts'

export interface GossipDeps {
  readonly clock: Clock
  readonly random: Random
  readonly detector: FailureDetector
  /** Members with a link. */
  readonly linked: () => readonly string[]
  /** Says a heartbeat to a member now. */
  readonly beat: (member: string) => void
  readonly table: () => MemberTable | null
  /** News of it came: rows of members and their words. */
  readonly receive: (from: string, news: MemberTable) => void
  /** Exchanges whole tables. */
  readonly pushPull: (member: string) => void
  /** News are gathered for so long before they are told: what causes one often causes more. */
  readonly debounceMs: number
  /** Whoever has not heard of a change after so long gets the whole table. */
  readonly holdMs: number
}

/** News that were gathered so often have been everywhere. */
const SPREADS_IN = 10

/**
 * So many are told at once. Of n members all hear of it by this alone in nine cases of ten (ln n + c: Kermarrec, Massoulié, Ganesh 2003);
 * otherwise the last one with the next heartbeat.
 */
const listeners = (members: number): number => Math.ceil(Math.log(members) + 2)

const NOTHING = new Uint8Array(0)

export class Gossip {
  readonly #deps: GossipDeps
  readonly #rumorQueue = new RumorQueue()
  readonly #probeOrder: ProbeOrder
  #timer: Timer | null = null
  /** The table that all are taken to have: what came since is news. */
  #old: MemberTable | null = null
  /** Null: not packed yet. Most are overtaken by the next before anybody is told. */
  #news: Uint8Array | null = NOTHING
  /** The last that came, and is in the table. */
  #lastReceived: Uint8Array = NOTHING
  #changedAt = 0
  /** New ones, which nobody is known to have. */
  #hasRumors = false
  /** Who is being told at this moment. */
  #listeners: ReadonlySet<string> = new Set()
  /** Which table each member has, as it last said. */
  readonly #revisions = new Map<string, string>()
  /** Members whose table differed the last time, with both revisions, and since when. */
  readonly #differing = new Map<string, { readonly revisions: string; readonly since: number }>()

  constructor(deps: GossipDeps) {
    this.#deps = deps
    this.#probeOrder = new ProbeOrder(deps.random)
  }

  /** What the next heartbeat to this member carries; null: there is nothing new. `isAnswer`: its own has just been heard. */
  bytesFor(member: string, isAnswer: boolean): Uint8Array | null {
    const { detector, table } = this.#deps
    const current = table()
    if (current === null) return null
    const complaint = detector.suspicionOf(member)
    const rumors = [...(complaint === null ? [] : [complaint]), ...this.#rumorQueue.next(current.members.length)]
    const isLacking = this.#revisions.get(member) !== current.revision
    const news = isLacking && (isAnswer || this.#listeners.has(member)) ? this.#newsIn(current) : NOTHING
    return rumors.length + news.length === 0 ? null : encodeGossip(rumors, news)
  }

  #newsIn(table: MemberTable): Uint8Array {
    return (this.#news ??= packNews(table.since(this.#old ?? table)))
  }

  /** What a heartbeat carried. Throws `protocol`. */
  receiveGossip(from: string, bytes: Uint8Array): void {
    const { detector, clock, table, receive } = this.#deps
    // Who is no member yet needs everything, and gets it as a whole.
    if (table() === null) return
    try {
      const { rumors, news } = decodeGossip(bytes)
      for (const rumor of rumors) detector.receive(rumor, clock.monotonic())
      // Everybody hears the same from several others.
      const isKnown = [NOTHING, this.#news ?? NOTHING, this.#lastReceived].some(
        (known) => Buffer.compare(known, news) === 0,
      )
      if (!isKnown) receive(from, unpackNews(news))
      if (!isKnown) this.#lastReceived = Buffer.from(news)
    } catch (error) {
      if (error instanceof MalformedBytes) throw new QuorateError('protocol', error.message, { cause: error })
      throw error
    }
    this.spreadRumors()
  }

  /** Passes on what the detector has learnt. */
  spreadRumors(): void {
    const news = this.#deps.detector.news()
    for (const rumor of news) {
      this.#rumorQueue.put(rumor)
      // He may refute it, if he can be told; and whether this node still reaches him is seen at once, and not when his turn comes.
      if (rumor.liveness !== 'alive') this.#deps.beat(rumor.member)
    }
    if (news.length === 0) return
    this.#hasRumors = true
    this.#broadcastSoon()
  }

  /** The table is another one now. */
  spreadTable(): void {
    const table = this.#deps.table()
    if (table === null) return
    this.#old ??= table
    if (table === this.#old) return
    this.#news = null
    this.#changedAt = this.#deps.clock.monotonic()
    this.#broadcastSoon()
  }

  /** The member's heartbeat told which table it has. Where news would have been there long ago, only the whole table helps. */
  receiveRevision(member: string, revision: string): void {
    const { table, clock, debounceMs, pushPull } = this.#deps
    const mine = table()?.revision
    if (mine === undefined) return
    this.#revisions.set(member, revision)
    const revisions = `${mine} ${revision}`
    const [known, now] = [this.#differing.get(member), clock.monotonic()]
    const isLasting = known?.revisions === revisions && now - known.since > SPREADS_IN * debounceMs
    if (revision === mine || isLasting) this.#differing.delete(member)
    else if (known?.revisions !== revisions) this.#differing.set(member, { revisions, since: now })
    if (isLasting) pushPull(member)
  }

  /** At every heartbeat. Looks after one difference: all would be too many where a change has just come. */
  tick(): void {
    const { clock, holdMs, table } = this.#deps
    if (this.#news !== NOTHING && clock.monotonic() - this.#changedAt > holdMs) {
      this.#old = table()
      this.#news = NOTHING
    }
    const linked = new Set(this.#deps.linked())
    for (const member of this.#revisions.keys()) {
      if (linked.has(member)) continue
      this.#revisions.delete(member)
      this.#differing.delete(member)
    }
    const [member] = this.#differing.keys()
    if (member !== undefined) this.#deps.beat(member)
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #broadcastSoon(): void {
    const { clock, debounceMs, linked, beat, table } = this.#deps
    this.#timer ??= clock.after(debounceMs, () => {
      this.#timer = null
      const revision = table()?.revision
      const isLacking = (member: string): boolean => this.#revisions.get(member) !== revision
      const ears = this.#hasRumors ? linked() : linked().filter(isLacking)
      this.#hasRumors = false
      this.#listeners = new Set(this.#probeOrder.next(new Set(ears), listeners(1 + linked().length)))
      for (const member of this.#listeners) beat(member)
      this.#listeners = new Set()
    })
  }
}
