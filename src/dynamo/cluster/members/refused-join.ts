// Handles a node whose `--join` is refused because it already has a cluster. A node that was once started without
// `--join` is the sole member of its own cluster, so the cluster that it is later told to join refuses it. It would
// answer that cluster's clients with 404, and keep their writes to itself.
//
// Such a node stops if it is empty. One that has held keys in this run only warns, because a stray peer at a reused
// address must not take data out of service. Nothing is stored, so the next start decides anew.

import { type Finding, finding } from '../../../core/findings.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import { nodeNameOf } from '../../../core/ring/hosts.ts'
import { QuorateError } from '../../../errors.ts'
import type { PeerLinks } from '../../link/links.ts'
import type { Storage } from '../../storage/storage.ts'
import type { LostCluster } from './lost-cluster.ts'

export interface RefusedJoinDeps {
  readonly self: string
  readonly storage: Storage
  readonly links: Pick<PeerLinks, 'dialing'>
  readonly lostCluster: LostCluster
  readonly table: () => MemberTable | null
  readonly onFatal: (error: QuorateError) => void
}

export class RefusedJoin {
  readonly #deps: RefusedJoinDeps
  #hasHeldKeys = false

  constructor(deps: RefusedJoinDeps) {
    this.#deps = deps
  }

  /** Whether the first answer of a `--join` address may still stop this node. */
  get awaitsAnswer(): boolean {
    return this.#mayStop && !this.#deps.links.dialing.haveBeenTried
  }

  get findings(): Finding[] {
    const { self, table, links } = this.#deps
    const isOnlyNode = table()?.names.every((name) => nodeNameOf(name) === nodeNameOf(self))
    if (!isOnlyNode || links.dialing.refusal === null) return []
    return [
      finding(
        'join-refused',
        `${self} is refused by the cluster that it was told to join, and serves its own.`,
        `To join, export its keys and move its directory aside; to stay, drop --join. ${links.dialing.refusal}`,
        [self],
      ),
    ]
  }

  /** Call before serving, and then periodically. */
  stopIfEmpty(): void {
    const { self, storage, links, onFatal } = this.#deps
    this.#hasHeldKeys ||= storage.memtable.totalKeys > 0
    if (!this.#mayStop || links.dialing.refusal === null) return
    const message =
      `${self} has formed a cluster of its own, which holds no keys, and ${links.dialing.refusal}. ` +
      `To join, move the data directory aside and start ${self} again with --join and without --expect. ` +
      'To keep its own cluster, start it without --join.'
    onFatal(new QuorateError('cluster', message))
  }

  /**
   * Whether a refusal may stop this node: it is empty and the only member. One of several processes cannot know that
   * the others are empty, and `LostCluster` reports its own error.
   */
  get #mayStop(): boolean {
    const { storage, table, lostCluster } = this.#deps
    const isEmpty = !this.#hasHeldKeys && storage.memtable.totalKeys === 0
    return isEmpty && table()?.names.length === 1 && lostCluster.reason === null
  }
}
