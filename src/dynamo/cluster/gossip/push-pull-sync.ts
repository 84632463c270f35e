// Push/pull sync: this node sends a peer its copy of the member table or the bucket table, gets the peer's copy in
// reply, and both merge what they received. The tables themselves define the merge. Of the bucket table, usually only
// the changed entries are sent (`buckets/bucket-peers.ts`). A node that has no member table yet sends its formation
// view instead, which is the set of initial members that it knows.
//
// A sync runs when a heartbeat shows that the copies differ, when a peer refuses a request because they differ, and
// during cluster formation.
//
// Invariant: at most one sync of each table runs with a peer at a time.

import { MalformedBytes } from '../../../core/bytes.ts'
import { reportIfBug } from '../../../errors.ts'
import type { Peers } from '../../link/peers.ts'
import type { BucketRegistry } from '../buckets/bucket-registry.ts'
import type { Membership } from '../members/membership.ts'
import { decodeTable } from '../members/table-encoding.ts'

/** `members` is the member table, and `settings` is the bucket table. */
type TableKind = 'members' | 'settings'

export interface PushPullSyncDeps {
  readonly peers: Peers
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly background: (work: Promise<void>) => void
  /** The timeout of an exchange of member tables. */
  readonly budgetMs: number
  /** Called when this node has merged the member's bucket table, or found it equal to its own. */
  readonly onBucketTable: (member: string) => void
}

export class PushPullSync {
  readonly #deps: PushPullSyncDeps
  /** The running exchanges, by table and peer. */
  readonly #inProgress = new Map<string, Promise<void>>()

  constructor(deps: PushPullSyncDeps) {
    this.#deps = deps
  }

  /**
   * Handles the digests of both tables in a peer's heartbeat. The member table's digest is its revision, which is empty
   * while the peer has no table.
   */
  noteDigests(member: string, revision: string, bucketDigest: string): void {
    const { membership, buckets, background } = this.#deps
    // A formation view has no digest to compare, and a running sync does not carry later changes of the view. So sync
    // on every heartbeat until both sides have a member table; otherwise each could wait for the other forever. From
    // then on, `gossip.ts` spreads the changes, and asks for a sync if a difference persists.
    membership.noteRevision(member, revision)
    if (membership.table === null || revision === '') background(this.#exchangeOrJoin(member, 'members'))
    buckets.peers.noteDigest(member, bucketDigest)
    if (bucketDigest !== buckets.digest) background(this.#exchangeOrJoin(member, 'settings'))
    else this.#deps.onBucketTable(member)
  }

  /**
   * Starts a sync of the member table with each of these peers. Call it when this node's formation view has changed,
   * and when the node gets its first member table.
   */
  push(members: readonly string[]): void {
    for (const member of members) this.#deps.background(this.#exchangeOrJoin(member, 'members'))
  }

  /**
   * Syncs one table with a peer. `correction` is the copy that the peer attached when it refused a request because the
   * tables differ; without it, this is an ordinary exchange. The correction is merged first, and this node's copy is
   * then sent if the peer may lack something.
   *
   * After a correction, the exchange of member tables is not awaited: a later request on the same link either arrives
   * after the table, or is refused once more.
   */
  async sync(member: string, what: TableKind, correction: Uint8Array | null): Promise<void> {
    const { membership, buckets, onBucketTable } = this.#deps
    if (correction === null) return this.#exchangeOrJoin(member, what)
    if (what === 'settings') {
      await buckets.peers.mergeFrom(member, correction)
      onBucketTable(member)
      return this.#exchangeOrJoin(member, what)
    }
    const theirs = decodeTable(correction)
    membership.receive(member, theirs)
    const isUpToDate = theirs.type === 'formed' && theirs.table.revision === membership.revision
    if (!isUpToDate) this.#deps.background(this.#exchangeOrJoin(member, what))
  }

  /** Starts an exchange of this table with the peer, or returns the exchange that is already running. */
  #exchangeOrJoin(member: string, what: TableKind): Promise<void> {
    const at = `${what} ${member}`
    const inProgress = this.#inProgress.get(at)
    if (inProgress) return inProgress
    const sync = this.#exchange(member, what).finally(() => this.#inProgress.delete(at))
    this.#inProgress.set(at, sync)
    return sync
  }

  async #exchange(member: string, what: TableKind): Promise<void> {
    const { peers, membership, buckets, budgetMs, onBucketTable } = this.#deps
    try {
      if (what === 'members') {
        const { reply } = await peers.request(member, { type: 'members', table: membership.encoded }, { budgetMs })
        if (reply.type === 'members') membership.receive(member, decodeTable(reply.table))
      } else {
        const silent = await buckets.peers.exchangeTables([member])
        if (silent.length === 0) onBucketTable(member)
      }
    } catch (error) {
      // A failed exchange needs no retry, because the next heartbeat shows the difference again.
      if (!(error instanceof MalformedBytes)) reportIfBug(error)
    }
  }
}
