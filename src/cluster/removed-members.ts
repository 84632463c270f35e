// Keeps an unforced removal from discarding the last copy of a write, however late it takes effect.
//
// The guard of a request (node/change-guard.ts) knows only the present. But a removal can wait for its replacement, for
// an earlier transition, or on the disk of a node that stopped before it told the others. Meanwhile the member can
// return and take writes that no other has, in a bucket with n=1 or w=1 that did not exist at the request.
//
// So every member checks again when the removal is streaming. If the removed members could hold all copies of a write,
// it syncs with them before it acknowledges, as with a member that leaves, and waits for them if they are down. Buckets
// that are created after the check need none, because their writes already go to the new replicas too.
//
// An operator who forces a replacement does so for a member that is gone. If it returns, the force no longer counts.

import { type Change, textOf } from '../core/membership/changes.ts'
import { holdersOfOnlyCopies } from '../core/quorum/cover.ts'
import type { Peers } from '../link/peers.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'
import type { BucketRegistry } from './bucket-registry.ts'
import type { Membership } from './membership.ts'
import type { PushPullSync } from './push-pull-sync.ts'

/** From this feature level on, a member makes this check. */
export const REMOVED_SYNC_LEVEL = 4

/** Followed by the text of a forced replacement, the catalog entry that says that its member has returned. */
const RETURNED_PREFIX = 'returned/'

export interface RemovedMembersDeps {
  readonly self: string
  readonly storage: Storage
  readonly peers: Peers
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly pushPull: PushPullSync
}

export class RemovedMembers {
  readonly #deps: RemovedMembersDeps
  /** For each member whose removal has passed the check, the number of that transition. */
  readonly #passedIn = new Map<string, number>()
  #needed: readonly string[] = []
  #isChecking = false

  constructor(deps: RemovedMembersDeps) {
    this.#deps = deps
  }

  /** The removed members that this node must sync with before it acknowledges, unless a check finds that it need not. */
  get awaited(): readonly string[] {
    const transition = this.#transition
    return this.#unforced.filter((name) => name !== this.#deps.self && this.#passedIn.get(name) !== transition)
  }

  /** Those of them that the last check has found to be needed. */
  get needed(): readonly string[] {
    return this.awaited.filter((name) => this.#needed.includes(name))
  }

  /** Whether the change is a removal whose loss of data an operator has accepted. */
  isForced(change: Change): boolean {
    if (change.type !== 'remove' || !change.isForced) return false
    return this.#deps.storage.catalog(RETURNED_PREFIX + textOf(change)) === undefined
  }

  /** Call whenever the member table changes or a link comes up. */
  noteReturns(): void {
    const { storage, peers, membership } = this.#deps
    const removals = membership.table?.transitions.removals ?? []
    const forced = removals.filter(({ isForced, replacement }) => isForced && replacement !== undefined)
    const keyOf = (change: Change): string => RETURNED_PREFIX + textOf(change)
    tryToStore(() => {
      for (const key of storage.catalogNames(RETURNED_PREFIX))
        if (!forced.some((change) => keyOf(change) === key)) storage.setCatalog(key, null)
      for (const change of forced)
        if (peers.reachable(change.name) && this.isForced(change)) storage.setCatalog(keyOf(change), Buffer.alloc(0))
    })
  }

  /** Call whenever the member table changes, and periodically. */
  async check(): Promise<void> {
    const { awaited } = this
    if (awaited.length === 0 || this.#isChecking) return
    const transition = this.#transition
    this.#isChecking = true
    const knowsAllBuckets = await this.#learnBuckets(awaited).finally(() => (this.#isChecking = false))
    const { ring } = this.#deps.membership
    if (!knowsAllBuckets || !ring || this.#transition !== transition) return
    this.#needed = holdersOfOnlyCopies(ring, this.#deps.buckets.settingsInUse, this.#unforced)
    for (const name of awaited) if (!this.#needed.includes(name)) this.#passedIn.set(name, transition)
  }

  /** Tells every participant of the removals, and then learns its buckets. Resolves with whether all have answered. */
  async #learnBuckets(removed: readonly string[]): Promise<boolean> {
    const { self, peers, membership, buckets, pushPull } = this.#deps
    const participants = membership.table?.transitions.participants.filter((name) => name !== self) ?? []
    if (!participants.every((name) => peers.reachable(name))) return false
    const asked = [...participants, ...removed.filter((name) => peers.reachable(name))]
    await Promise.all(asked.map((member) => pushPull.sync(member, 'members', null)))
    const silent = await buckets.exchangeTables(asked)
    return !participants.some((name) => silent.includes(name))
  }

  /** The ring members that the streaming transition removes without force. */
  get #unforced(): readonly string[] {
    const transitions = this.#deps.membership.table?.transitions
    if (transitions?.step !== 'streaming') return []
    const forced = transitions.removals.filter((change) => this.isForced(change)).map(({ name }) => name)
    return [...transitions.removed].filter(
      (name) => transitions.isBeingRemoved(name) && transitions.mayPropose(name) && !forced.includes(name),
    )
  }

  get #transition(): number {
    return this.#deps.membership.table?.transitions.layouts.length ?? 0
  }
}
