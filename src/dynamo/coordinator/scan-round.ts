// Reads a range of partitions for a listing, each from R primary replicas that are not bootstrapping: this node first,
// then in preference order, replacing any that fails or is slow. A member gets one request for all of its partitions;
// below `LEVEL_OF.scans` it gets one per partition. A listing in key order must hear from all partitions to list any key.
//
// Invariant: a reply says nothing about keys after its end, so the result ends at the earliest end of any reply.

import { compareUtf8 } from '../../core/bytes.ts'
import { LEVEL_OF } from '../../core/feature-levels.ts'
import { hash64FromHex, hexOf } from '../../core/hash64.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { compareText } from '../../core/membership/identity.ts'
import { readOverlapNeeded } from '../../core/quorum/guarantee.ts'
import { effectiveQuorum } from '../../core/quorum/level.ts'
import { firstHashOf, partitionOfHash } from '../../core/ring/key-hash.ts'
import { type PartitionId, partitionId, partitionOf } from '../../core/ring/partition.ts'
import {
  type ListPosition,
  listRequestOf,
  scanReplyOf,
  type ScanReply,
  type ScanRequest,
} from '../../support/protocol/listing-messages.ts'
import { QuorumRound } from './fan-out.ts'
import { failWith, isStale, type Loss } from './replica-answers.ts'
import type { Replicas } from './replicas.ts'

export interface ScanDeps {
  readonly replicas: Pick<Replicas, 'slow' | 'reachable' | 'call'>
  readonly membersBelow: (level: number) => readonly string[]
  readonly listHere: (request: ScanRequest, budgetMs: number) => Promise<ScanReply | Loss>
}

/** State shared by the rounds of one page. */
export interface ScanPlan {
  readonly view: ClusterView
  readonly question: Pick<ScanRequest, 'bucket' | 'prefix' | 'membersDigest' | 'settingsVersion' | 'range'>
  readonly required: number
  /** All reachable replicas are asked, including bootstrapping ones, and a partition without any is skipped. */
  readonly isSalvage: boolean
  /** From this monotonic time on, a round returns the keys that it has instead of waiting for more. */
  readonly halfTimeAt: number
  /** The members that missed a hedge delay. Later rounds ask them last. */
  readonly slow: Set<string>
}

export interface Candidate extends ListPosition {
  /** Null if the replicas disagree. */
  isLive: boolean | null
}

export interface Scanned {
  /** In listing order, including deleted keys. */
  readonly candidates: readonly Candidate[]
  /** Where the next round begins. Null after the last partition. */
  readonly end: ListPosition | null
  /** If the partition at `end` lacks a quorum, the number of replicas that answered for it. Otherwise null. */
  readonly acknowledged: number | null
  /** Some partition was read from a resyncing replica and from too few up-to-date ones. */
  readonly mayMissWrites: boolean
  /** No complete replica answered for some partition. */
  readonly isPartial: boolean
}

interface Tally {
  readonly id: PartitionId
  readonly readers: readonly string[]
  /** A bit mask of the `readers` that were asked. */
  asked: number
  open: number
  /** The open requests that have missed the hedge delay. */
  overdue: number
  answered: number
  /** The answers from replicas that are not resyncing. */
  complete: number
}

interface Ask {
  readonly request: ScanRequest
  isOverdue: boolean
  isAgain: boolean
}

const PARTITIONS_MAX = 4096
/** The most partitions per round while a reachable member is so old that it needs a request for each. */
const SINGLE_PARTITIONS_MAX = 16

export class ScanRound extends QuorumRound<ScanReply | Loss, Ask> {
  readonly #deps: ScanDeps
  readonly #plan: ScanPlan
  readonly #after: ListPosition
  readonly #limit: number
  readonly #done: (scanned: Scanned) => void
  readonly #older: readonly string[]
  readonly #overlap: number
  readonly #first: number
  readonly #isRange: boolean
  readonly #compare: Order
  /** One tally per partition, in order. Partitions after the earliest end of a reply are dropped. */
  readonly #tallies: Tally[] = []
  /** The earliest end of a reply, if it is within the last of `#tallies`. */
  #end: ListPosition | null = null
  readonly #found = new Map<string, Candidate & { readonly digest: string; readonly tally: Tally; votes: number }>()
  readonly #openAsks = new Map<Ask, string>()
  /** Once it has this many keys, the round ends early instead of waiting for a partition with a slow member. */
  #keysEnough = Infinity
  #hasQuorums = false
  #isExpired = false

  constructor(deps: ScanDeps, plan: ScanPlan, after: ListPosition, limit: number, done: (scanned: Scanned) => void) {
    super()
    this.#deps = deps
    this.#plan = plan
    this.#after = after
    this.#limit = limit
    this.#done = done
    this.#older = deps.membersBelow(LEVEL_OF.scans)
    const { ring, settingsOf } = plan.view
    const { n, w } = settingsOf(plan.question.bucket).settings
    const effectiveN = ring.effectiveN(n)
    this.#overlap = readOverlapNeeded(effectiveN, plan.required, effectiveQuorum(w, effectiveN))
    const { range } = plan.question
    this.#isRange = range !== undefined
    this.#compare = range ? keyOrder(range.isDescending) : comparePositions
    this.#first = range ? 0 : partitionAt(after, ring.partitions)
    const count = range
      ? Infinity
      : this.#older.some((member) => deps.replicas.reachable(member))
        ? SINGLE_PARTITIONS_MAX
        : PARTITIONS_MAX
    for (let partition = this.#first; partition < Math.min(ring.partitions, this.#first + count); partition++) {
      const id = partitionId(partition, n)
      const { readers } = ring.quorumsOf(id)
      this.#tallies.push({ id, readers, asked: 0, open: 0, overdue: 0, answered: 0, complete: 0 })
    }
  }

  protected start(): void {
    this.after(Math.max(0, this.#plan.halfTimeAt - this.fanOut.clock.monotonic()), () => (this.#keysEnough = 1))
  }

  protected send(member: string, ask: Ask, done: (answer: ScanReply | Loss) => void): void {
    const { replicas, listHere } = this.#deps
    const { request } = ask
    const budgetMs = this.fanOut.leftMs
    this.#openAsks.set(ask, member)
    if (member === this.#plan.view.self) void listHere(request, budgetMs).then(done, failWith(done))
    else if (!this.#older.includes(member)) replicas.call(member, request, { budgetMs }, done)
    else
      replicas.call(member, listRequestOf(request), { budgetMs }, (reply) => {
        done(reply.type === 'list' ? scanReplyOf(reply, request.partitions) : reply)
      })
  }

  protected take(member: string, ask: Ask, answer: ScanReply | Loss): void {
    this.#openAsks.delete(ask)
    if (this.isOver) return
    // A stale refusal has triggered a table sync with the member, so ask it once more.
    if (answer.type === 'refused' && isStale(answer) && !ask.isAgain) return this.ask(member, { ...ask, isAgain: true })
    const { partitions } = this.#plan.view.ring
    const reply = answer.type === 'scan' && isValid(answer, ask.request, partitions, this.#compare) ? answer : null
    const [bootstrapping, resyncing] = [new Set(reply?.bootstrapping), new Set(reply?.resyncing)]
    for (const id of ask.request.partitions) {
      const tally = this.#tallies[partitionOf(id) - this.#first]
      if (tally === undefined) break
      tally.open--
      if (ask.isOverdue) tally.overdue--
      if (reply === null || bootstrapping.has(id)) continue
      tally.answered++
      if (!resyncing.has(id)) tally.complete++
    }
    for (const entry of reply?.keys ?? []) {
      const tally = this.#tallies[partitionAt(entry, partitions) - this.#first]
      if (tally === undefined) break
      const { hash, key, digest, live } = entry
      const known = this.#found.get(key)
      if (known === undefined) this.#found.set(key, { hash, key, isLive: live, digest, tally, votes: 1 })
      else if (known.digest === digest && known.isLive === live) known.votes++
      else known.isLive = null
    }
    if (reply?.end) this.#stopAt(reply.end)
  }

  protected hedge(): void {
    for (const [ask, member] of this.#openAsks) {
      ask.isOverdue = true
      this.#plan.slow.add(member)
    }
    for (const tally of this.#tallies) tally.overdue = tally.open
    this.#keysEnough = Math.min(this.#keysEnough, this.#limit)
  }

  protected expire(): void {
    this.#isExpired = true
  }

  protected judge(): void {
    const { required, isSalvage } = this.#plan
    while (!this.#isExpired && this.#askMore());
    const tallies = this.#tallies
    const short = tallies.findIndex(({ answered, open }) => answered < required && (!isSalvage || open > 0))
    const first = tallies[short]
    if (first === undefined) {
      if (this.#isExpired || !tallies.some((tally) => tally.open > 0 && this.#missing(tally) > 0))
        return this.#finish(null)
      // Every partition has its quorum. Wait one hedge delay for the replicas asked in place of resyncing ones.
      // A salvage listing waits longer, because any replica may have the only copy of a key.
      if (!this.#hasQuorums)
        this.after(isSalvage ? this.fanOut.leftMs / 2 : this.fanOut.hedgeDelayMs(), () => this.expire())
      this.#hasQuorums = true
      return
    }
    const isLost = this.#isExpired || first.open === 0
    if (!isLost && (this.#isRange || !this.#hasEnoughBefore(first))) return
    tallies.length = short
    this.#end = this.#isRange ? { ...startOf(short, this.#plan.view.ring.partitions), key: this.#after.key } : null
    this.#finish(isLost ? first.answered : null)
  }

  #missing({ answered, complete }: Tally): number {
    if (this.#plan.isSalvage) return Infinity
    return Math.max(this.#plan.required - answered, this.#overlap - complete)
  }

  /** Returns whether any member was asked. The caller repeats it, because a request may fail synchronously. */
  #askMore(): boolean {
    const { view, question, required, slow, isSalvage } = this.#plan
    const ranks = new Map<string, number>()
    const rankOf = (member: string): number => {
      let rank = ranks.get(member)
      if (rank !== undefined) return rank
      const isOut = !this.#deps.replicas.reachable(member) || (this.#isRange && this.#older.includes(member))
      rank = isOut ? -1 : slow.has(member) || this.#deps.replicas.slow.has(member) ? 2 : member === view.self ? 0 : 1
      ranks.set(member, rank)
      return rank
    }
    const wanted = new Map<string, PartitionId[]>()
    for (const tally of this.#tallies) {
      const { id, readers } = tally
      for (let rank = 0; rank <= 2; rank++)
        for (let at = 0; at < readers.length && tally.open - tally.overdue < this.#missing(tally); at++) {
          const member = readers[at] as string
          if ((tally.asked & (1 << at)) !== 0 || rankOf(member) !== rank) continue
          tally.asked |= 1 << at
          tally.open++
          if (wanted.get(member)?.push(id) === undefined) wanted.set(member, [id])
        }
      // The listing cannot pass this partition.
      if (tally.answered + tally.open < required && !isSalvage) break
    }
    const count = this.#tallies.length
    for (const [member, ids] of wanted) {
      const salvage = isSalvage && !this.#deps.membersBelow(LEVEL_OF.salvageScans).includes(member)
      for (const partitions of this.#older.includes(member) ? ids.map((id) => [id]) : [ids]) {
        // Keys are spread evenly, so ask for fewer if the member has few of the partitions, or its first one is late.
        const skipped = this.#isRange ? 0 : partitionOf(partitions[0] as PartitionId) - this.#first
        const share = (this.#isRange ? 0 : 1 / (skipped + 1)) + partitions.length / count
        const limit = Math.min(this.#limit, Math.ceil(2 * share * this.#limit) + 16)
        const after = skipped === 0 ? this.#after : null
        const request = { type: 'scan', ...question, partitions, after, limit, ...(salvage && { salvage }) } as const
        this.ask(member, { request, isOverdue: false, isAgain: false })
      }
    }
    return wanted.size > 0
  }

  #stopAt(end: ListPosition): void {
    if (this.#isRange)
      return void (this.#end = this.#end !== null && this.#compare(this.#end, end) < 0 ? this.#end : end)
    const isInside = end.key !== ''
    const length = partitionAt(end, this.#plan.view.ring.partitions) - this.#first + Number(isInside)
    if (length > this.#tallies.length) return
    if (length < this.#tallies.length) this.#end = null
    this.#tallies.length = length
    if (isInside && (this.#end === null || comparePositions(end, this.#end) < 0)) this.#end = end
  }

  #hasEnoughBefore({ id }: Tally): boolean {
    if (this.#found.size < this.#keysEnough) return false
    return [...this.#found.values()].filter(({ isLive, tally }) => isLive && tally.id < id).length >= this.#keysEnough
  }

  #finish(acknowledged: number | null): void {
    const { partitions } = this.#plan.view.ring
    const next = this.#first + this.#tallies.length
    const end = this.#end ?? (next === this.#first ? this.#after : next < partitions ? startOf(next, partitions) : null)
    const candidates = [...this.#found.values()].filter((found) => end === null || this.#compare(found, end) <= 0)
    for (const found of candidates) if (found.votes < found.tally.answered) found.isLive = null
    const mayMissWrites = this.#tallies.some(({ complete }) => complete < this.#overlap)
    const isPartial = this.#tallies.some(({ answered }) => answered === 0)
    this.end()
    this.#done({ candidates: candidates.sort(this.#compare), end, acknowledged, mayMissWrites, isPartial })
  }
}

/** The position just before a partition's first key. */
export function startOf(partition: number, partitions: number): ListPosition {
  return { hash: hexOf(firstHashOf(partition, partitions)), key: '' }
}

export function partitionAt({ hash }: ListPosition, partitions: number): number {
  return partitionOfHash({ hi: Number.parseInt(hash.slice(0, 8), 16), lo: 0 }, partitions)
}

type Order = (a: ListPosition, b: ListPosition) => number

/** The empty key comes first in both directions. */
function keyOrder(isDescending: boolean): Order {
  return (a, b) =>
    isDescending && a.key !== '' && b.key !== '' ? compareUtf8(b.key, a.key) : compareUtf8(a.key, b.key)
}

function comparePositions(a: ListPosition, b: ListPosition): number {
  return compareText(a.hash, b.hash) || compareText(a.key, b.key)
}

/**
 * Checks that the keys follow `after`, are in order, and lie in the requested partitions. In hash order, `end` must be
 * the last key or the start of a later partition.
 */
function isValid(
  { keys, end, bootstrapping }: ScanReply,
  request: ScanRequest,
  partitions: number,
  compare: Order,
): boolean {
  if (keys.length === 0 && end === null) return true
  const listed = new Set(request.partitions.map(partitionOf))
  const [first = 0] = listed
  if (!request.salvage) for (const id of bootstrapping) listed.delete(partitionOf(id))
  let previous = request.after ?? startOf(first, partitions)
  for (const entry of keys) {
    if (!hash64FromHex(entry.hash) || !listed.has(partitionAt(entry, partitions))) return false
    if (compare(previous, entry) >= 0) return false
    previous = entry
  }
  if (end === null) return true
  if (request.range) return compare(previous, end) < Number(keys.length > 0)
  return end.key === ''
    ? partitionAt(end, partitions) > partitionAt(previous, partitions)
    : keys.length > 0 && comparePositions(previous, end) === 0
}
