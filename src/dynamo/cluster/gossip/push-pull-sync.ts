// Exchanges the member table or bucket table with a peer: when a heartbeat's digest differs, after a refusal, and
// during cluster formation. The tables themselves define the merge.
// Invariant: at most one sync of each kind runs with a peer at a time.

import { MalformedBytes } from '../../../core/bytes.ts'
import { reportIfBug } from '../../../errors.ts'
import type { Peers } from '../../link/peers.ts'
import type { BucketRegistry } from '../buckets/bucket-registry.ts'
import type { Membership } from '../members/membership.ts'
import { decodeTable } from '../members/table-encoding.ts'

type TableKind = 'members' | 'settings'

export interface PushPullSyncDeps {
  readonly peers: Peers
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly background: (work: Promise<void>) => void
  readonly budgetMs: number
  /** Called when this node has merged the member's bucket table, or found it equal to its own. */
  readonly onBucketTable: (member: string) => void
}

export class PushPullSync {
  readonly #deps: PushPullSyncDeps
  readonly #inProgress = new Map<string, Promise<void>>()

  constructor(deps: PushPullSyncDeps) {
    this.#deps = deps
  }

  noteDigests(member: string, members: string, settings: string): void {
    const { membership, buckets, background } = this.#deps
    // Formation views have no digest, and a view that changed during a sync was not part of it. So sync on every
    // heartbeat until both sides have a table; otherwise both could wait forever. Between members, gossip spreads the
    // changes.
    membership.noteRevision(member, members)
    if (membership.table === null || members === '') background(this.#sync(member, 'members'))
    buckets.noteDigest(member, settings)
    if (settings !== buckets.digest) background(this.#sync(member, 'settings'))
    else this.#deps.onBucketTable(member)
  }

  /** Call when this node's formation view has changed, and when it gets its first table. */
  push(members: readonly string[]): void {
    for (const member of members) this.#deps.background(this.#sync(member, 'members'))
  }

  /**
   * Handles a refusal for a stale table: merges the peer's copy, then sends this node's if the peer may lack something.
   * A member table sent in return is not awaited: later requests on the same link arrive after it, or are refused once
   * more.
   */
  async sync(member: string, what: TableKind, correction: Uint8Array | null): Promise<void> {
    const { membership, buckets, onBucketTable } = this.#deps
    if (correction === null) return this.#sync(member, what)
    if (what === 'settings') {
      await buckets.mergeFrom(member, correction)
      onBucketTable(member)
      return this.#sync(member, what)
    }
    const theirs = decodeTable(correction)
    membership.receive(member, theirs)
    const isUpToDate = theirs.type === 'formed' && theirs.table.revision === membership.revision
    if (!isUpToDate) this.#deps.background(this.#sync(member, what))
  }

  #sync(member: string, what: TableKind): Promise<void> {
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
        const silent = await buckets.exchangeTables([member])
        if (silent.length === 0) onBucketTable(member)
      }
    } catch (error) {
      // The next heartbeat finds the difference again.
      if (!(error instanceof MalformedBytes)) reportIfBug(error)
    }
  }
}
