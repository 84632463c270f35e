// Sends the messages of `bucket-messages.ts` to the other members. A failed or refused request yields null.

import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { isCoverWithout } from '../../core/quorum/cover.ts'
import { reportIfBug } from '../../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import type { Asker } from './bucket-messages.ts'

export interface BucketPeersDeps {
  readonly peers: Peers
  readonly members: () => readonly string[]
  readonly clusterView: () => ClusterView | null
  readonly self: string
  readonly budgetMs: number
}

export interface SettingsAnswer extends Asker {
  readonly settings: Uint8Array
}

export class BucketPeers {
  readonly #deps: BucketPeersDeps
  readonly #catalog: BucketCatalog

  constructor(deps: BucketPeersDeps, catalog: BucketCatalog) {
    this.#deps = deps
    this.#catalog = catalog
  }

  /** All members except this node. */
  get others(): readonly string[] {
    return this.#deps.members().filter((member) => member !== this.#deps.self)
  }

  get unreachable(): readonly string[] {
    return this.others.filter((member) => !this.reachable(member))
  }

  get membersDigest(): string {
    return this.#deps.clusterView()?.membersDigest ?? ''
  }

  storageOf(member: string): string {
    return this.#deps.clusterView()?.storageOf(member) ?? ''
  }

  isCoverWithout(settings: BucketSettings, absent: readonly string[]): boolean {
    const ring = this.#deps.clusterView()?.ring
    return ring !== undefined && isCoverWithout(ring, settings, absent)
  }

  reachable(member: string): boolean {
    return this.#deps.peers.reachable(member)
  }

  async ask(
    member: string,
    settings: Uint8Array,
    budgetMs: number = this.#deps.budgetMs,
  ): Promise<SettingsAnswer | null> {
    const answer = await this.#deps.peers
      .request(member, { type: 'settings', settings }, { budgetMs })
      .catch(reportIfBug)
    return answer?.reply.type === 'settings' ? { settings: answer.reply.settings, storage: answer.storage } : null
  }

  /** Exchanges tables with the members, and returns those that did not answer. The others hold this table durably. */
  async exchangeTables(members: readonly string[]): Promise<readonly string[]> {
    const answered = await Promise.all(
      members.map(async (member) => {
        const answer = await this.ask(member, this.#catalog.message)
        if (answer) this.#catalog.mergeMessage(answer.settings)
        return answer !== null
      }),
    )
    return members.filter((_, i) => !answered[i])
  }

  /** Makes the table durable here and on the members that are not `absent`. Returns all members that may lack it. */
  async spreadTable(absent: readonly string[]): Promise<readonly string[]> {
    await this.#catalog.synced()
    const told = new Set(absent)
    const missed = [...absent]
    const untold = (): string[] => this.others.filter((member) => !told.has(member))
    // Repeat for members that join meanwhile: they may have fetched the table from one that lacked the change.
    for (let next = untold(); next.length > 0; next = untold()) {
      missed.push(...(await this.exchangeTables(next)))
      for (const member of next) told.add(member)
    }
    return missed
  }
}
