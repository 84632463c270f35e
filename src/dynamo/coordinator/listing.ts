// Lists a bucket in (hash, key) order, or an ordered one in key order. One round (`scan-round.ts`) usually fills a
// page. A key on which the replicas disagree is resolved by a quorum read.
//
// Invariant: a key that was acknowledged before the first page and stays live is listed exactly once. The cursor is a
// position in that order, so membership changes do not move it.

import { bucketNameOf } from '../../core/bucket-generation.ts'
import { type ClusterView, NOT_FINALIZED } from '../../core/membership/cluster-view.ts'
import { effectiveQuorum, resolveQuorum } from '../../core/quorum/level.ts'
import { sleep } from '../../support/ports/clock.ts'
import type { ListPosition } from '../../support/protocol/listing-messages.ts'
import { shown } from './answers.ts'
import { FanOut } from './fan-out.ts'
import type { KeyCoordinatorDeps } from './key-coordinator.ts'
import { ListingCursors, offsetOf, positionAt } from './listing-cursor.ts'
import type { GetOptions, GetOutcome, ListOptions, ListOutcome } from './operations.ts'
import { planFor } from './plan.ts'
import { read } from './reading.ts'
import { salvage } from './salvage.ts'
import { partitionAt, type ScanDeps, type Scanned, type ScanPlan, ScanRound, startOf } from './scan-round.ts'

export interface ListingDeps extends KeyCoordinatorDeps, Pick<ScanDeps, 'listHere'> {
  readonly getAtomic: (options: GetOptions) => Promise<GetOutcome>
}

/** Tombstones take up room in replies, so each round asks for twice the entries seen so far, up to this limit. */
const ENTRIES_MAX = 1000
/**
 * How long a listing runs before it yields to the event loop. At R=1 it may need only local data and would never wait.
 */
const TURN_MS = 10

// A listing is retried only if the members or settings changed during the previous attempt.
const ATTEMPTS_MAX = 4

/**
 * Returns one page. Retries if the members or bucket settings changed meanwhile, because replicas refuse stale
 * requests.
 */
export async function list(deps: ListingDeps, options: ListOptions): Promise<ListOutcome> {
  const { clock, clusterView } = deps
  const deadlineAt = clock.monotonic() + options.timeoutMs
  for (let attempt = 1; ; attempt++) {
    const configVersion = configVersionOf(clusterView(), options.bucket)
    const outcome = await listOnce(deps, { ...options, timeoutMs: deadlineAt - clock.monotonic() })
    const isCurrent = configVersion === configVersionOf(clusterView(), options.bucket)
    const isLast = attempt === ATTEMPTS_MAX || clock.monotonic() >= deadlineAt
    if (outcome.type !== 'quorum-not-met' || isCurrent || isLast) return outcome
  }
}

function configVersionOf(clusterView: ClusterView | null, bucket: string): string {
  return `${clusterView?.membersDigest} ${clusterView?.settingsOf(bucket).version}`
}

async function listOnce(deps: ListingDeps, options: ListOptions): Promise<ListOutcome> {
  const clusterView = deps.clusterView()
  const why = deps.notServing()
  if (!clusterView || why !== null)
    return { type: 'not-serving', detail: why ?? 'this node is not part of a cluster yet' }
  const cursors = new ListingCursors(bucketNameOf(options.bucket), options.prefix, options.order)
  const start = options.fromOffset === undefined ? null : positionAt(options.fromOffset)
  const after = options.cursor === null ? start : cursors.decode(options.cursor)
  if (after === undefined) return { type: 'bad-cursor' }
  const { settings, version } = clusterView.settingsOf(options.bucket)
  if (options.order !== undefined && !settings.ordered) return { type: 'not-ordered' }
  const n = clusterView.ring.effectiveN(settings.n)
  const asked = options.r === undefined ? effectiveQuorum(settings.r, n) : resolveQuorum(options.r, n)
  if (asked === 'bad-quorum')
    return { type: 'bad-quorum', detail: `R=${options.r} cannot be met: the effective N is ${n}` }
  const isSalvage = options.salvage === true
  const required = isSalvage ? 1 : settings.conflict === 'atomic' ? effectiveQuorum('quorum', n) : asked
  const { bucket, prefix, timeoutMs } = options
  const range = options.order && {
    start: options.start ?? '',
    end: options.end ?? null,
    isDescending: options.order === 'desc',
  }
  const plan: ScanPlan = {
    view: clusterView,
    question: {
      bucket,
      prefix,
      membersDigest: clusterView.membersDigest,
      settingsVersion: version,
      ...(range && { range }),
    },
    required,
    isSalvage,
    halfTimeAt: deps.clock.monotonic() + timeoutMs / 2,
    slow: new Set(),
  }
  const { partitions } = clusterView.ring
  const listing = new Listing(deps, plan, options, after ?? startOf(0, partitions))
  // Until the bucket's settings are finalized, the placement of its keys is unknown.
  const lost = version === NOT_FINALIZED ? { at: listing.position, acknowledged: 0 } : await listing.run()
  const { keys, position, isComplete, mayMissWrites } = listing
  const cursor = cursors.encode(position)
  if (lost !== null && keys.length === 0) {
    const { at, acknowledged } = lost
    return { type: 'quorum-not-met', partition: partitionAt(at, partitions), required, acknowledged, cursor }
  }
  const page = {
    type: 'page',
    keys: keys.map(({ key }) => key),
    cursor: isComplete ? null : cursor,
    more: !isComplete,
    ...(mayMissWrites && { resyncing: true as const }),
    ...(isSalvage && { partial: listing.isPartial }),
  } as const
  if (!isComplete && start !== null) {
    const offset = offsetOf(position)
    return { ...page, next: { offset, keysBefore: keys.findLastIndex((key) => offsetOf(key) < offset) + 1 } }
  }
  return options.cursorPerKey === true ? { ...page, cursors: keys.map((key) => cursors.encode(key)) } : page
}

class Listing {
  readonly keys: ListPosition[] = []
  /** Every live key up to here is in `keys`. */
  position: ListPosition
  isComplete = false
  mayMissWrites = false
  isPartial = false
  readonly #deps: ListingDeps
  readonly #plan: ScanPlan
  readonly #limit: number
  readonly #deadlineAt: number

  constructor(deps: ListingDeps, plan: ScanPlan, { limit, timeoutMs }: ListOptions, after: ListPosition) {
    this.position = after
    this.#deps = deps
    this.#plan = plan
    this.#limit = limit
    this.#deadlineAt = deps.clock.monotonic() + timeoutMs
  }

  /** Fills the page. Returns the position at which a quorum was missing, or null. */
  async run(): Promise<{ readonly at: ListPosition; readonly acknowledged: number } | null> {
    const { clock, hedgeMs } = this.#deps
    const { required, halfTimeAt } = this.#plan
    let turnBegan = clock.monotonic()
    for (let entries = 0; ;) {
      const limit = Math.max(this.#limit - this.keys.length, Math.min(ENTRIES_MAX, 2 * entries))
      const { candidates, end, acknowledged, mayMissWrites, isPartial } = await new Promise<Scanned>((resolve) => {
        const round = new ScanRound(this.#deps, this.#plan, this.position, limit, resolve)
        new FanOut(clock, this.#deadlineAt, hedgeMs).run(round)
      })
      entries += candidates.length
      this.mayMissWrites ||= mayMissWrites
      this.isPartial ||= isPartial
      const open = candidates.filter(({ isLive }) => isLive !== false)
      while (open.length > 0) {
        if (this.keys.length === this.#limit) return null
        const next = open.splice(0, this.#limit - this.keys.length)
        const areLive = await Promise.all(next.map(async ({ key, isLive }) => isLive ?? this.#isLive(key)))
        for (const [i, candidate] of next.entries()) {
          if (areLive[i] === null) return { at: candidate, acknowledged: required - 1 }
          if (areLive[i]) this.keys.push(candidate)
          this.position = candidate
        }
      }
      this.isComplete = end === null
      if (end === null) return null
      this.position = end
      if (acknowledged !== null) return { at: end, acknowledged }
      // Return at half time even with no keys. A long scan would otherwise always time out, and never make progress.
      if (this.keys.length === this.#limit || clock.monotonic() >= halfTimeAt) return null
      if (required === 1 && clock.monotonic() - turnBegan > TURN_MS) {
        await sleep(clock, 0)
        turnBegan = clock.monotonic()
      }
    }
  }

  /** Reads the key at R. Returns null if the read fails; a salvage listing then includes the key. */
  async #isLive(key: string): Promise<boolean | null> {
    const { clock, getAtomic } = this.#deps
    const { view, question, required, isSalvage } = this.#plan
    const { bucket } = question
    const timeoutMs = Math.max(1, this.#deadlineAt - clock.monotonic())
    if (view.settingsOf(bucket).settings.conflict === 'atomic') {
      const { type } = await getAtomic({ bucket, key, timeoutMs, salvage: isSalvage })
      return type !== 'not-found' && (type === 'found' || isSalvage || null)
    }
    const plan = planFor(view, { bucket, key, r: required, sloppy: false, timeoutMs }, clock.monotonic())
    if ('badQuorum' in plan) return null
    if (isSalvage) return (await salvage(this.#deps, plan)).type !== 'not-found'
    const result = await read(this.#deps, plan, null, null)
    if (result.type !== 'read') return null
    if (result.mayMissWrites) this.mayMissWrites = true
    return shown(result).length > 0
  }
}
