// Sends the messages of `bucket-messages.ts` to the other members. A failed or refused request yields null.

import { reportIfBug } from '../errors.ts'
import type { Peers } from '../link/peers.ts'
import type { BucketCatalog } from './bucket-catalog.ts'
import type { Asker } from './bucket-messages.ts'

export interface BucketPeersDeps {
  readonly peers: Peers
  readonly members: () => readonly string[]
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
}
