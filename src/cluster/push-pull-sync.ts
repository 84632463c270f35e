// Brings two nodes' tables together, as a whole, when they find that they differ: by a heartbeat's digest, by a refusal, while founding.
// Decides when to exchange; what a merge is belongs to the tables. Invariant: at most one exchange of a kind with a peer at a time.

import type { Peers } from '../link/peers.ts'
import type { BucketRegistry } from './bucket-registry.ts'
import type { Membership } from './membership.ts'
import { decodeTable } from './tables.ts'

type Kind = 'members' | 'settings'

export interface PushPullSyncDeps {
  readonly peers: Peers
  readonly membership: Membership
  readonly buckets: BucketRegistry
  readonly background: (work: Promise<void>) => void
  readonly budgetMs: number
}

export class PushPullSync {
  readonly #deps: PushPullSyncDeps
  readonly #inProgress = new Map<string, Promise<void>>()

  constructor(deps: PushPullSyncDeps) {
    this.#deps = deps
  }

  noteDigests(member: string, members: string, settings: string): void {
    const { membership, buckets, background } = this.#deps
    // Views of founders have no digest, and one that changed while an exchange was under way was in none of them: ask again until
    // there is a table, or both sides wait for ever for a word that was never said. Among members news spread by gossip.
    membership.noteRevision(member, members)
    if (membership.table === null || members === '') background(this.#sync(member, 'members'))
    if (settings !== buckets.digest) background(this.#sync(member, 'settings'))
  }

  /** This node's view changed, or its first table is there. */
  push(members: readonly string[]): void {
    for (const member of members) this.#deps.background(this.#sync(member, 'members'))
  }

  /**
   * After a refusal: takes the other's table over, then gives it this one where it still lacks something. That of members is not waited
   * for: what is asked on the same link from now on is heard after it, or refused once more.
   */
  async sync(member: string, what: Kind, correction: Uint8Array | null): Promise<void> {
    if (correction) this.#take(member, what, correction)
    if (what === 'settings' || correction === null) return this.#sync(member, what)
    const theirs = decodeTable(correction)
    const missesNothing = theirs.type === 'formed' && theirs.table.revision === this.#deps.membership.revision
    if (!missesNothing) this.#deps.background(this.#sync(member, what))
  }

  #sync(member: string, what: Kind): Promise<void> {
    const at = `${what} ${member}`
    const inProgress = this.#inProgress.get(at)
    if (inProgress) return inProgress
    const sync = this.#ask(member, what).finally(() => this.#inProgress.delete(at))
    this.#inProgress.set(at, sync)
    return sync
  }

  async #ask(member: string, what: Kind): Promise<void> {
    const { peers, membership, buckets, budgetMs } = this.#deps
    try {
      if (what === 'members') {
        const { reply } = await peers.request(member, { type: 'members', table: membership.encoded }, { budgetMs })
        if (reply.type === 'members') this.#take(member, what, reply.table)
      } else {
        const { reply } = await peers.request(member, { type: 'settings', settings: buckets.encode() }, { budgetMs })
        if (reply.type === 'settings') this.#take(member, what, reply.settings)
      }
    } catch {
      // The next heartbeat finds the difference again.
    }
  }

  #take(member: string, what: Kind, bytes: Uint8Array): void {
    const { membership, buckets } = this.#deps
    if (what === 'settings') return buckets.merge(bytes)
    const table = decodeTable(bytes)
    membership.receive(member, table)
  }
}
