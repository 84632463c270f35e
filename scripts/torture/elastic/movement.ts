// Compares the bytes transferred during a membership change with the minimum. The transferred bytes come from polling
// `/v1/transfers`. The minimum is one full copy of a partition for each partition by which a member's share grew.

import { setTimeout as delay } from 'node:timers/promises'
import type { Cluster } from '../cluster.ts'

interface Ring {
  readonly partitions: number
  readonly members: readonly { readonly name: string; readonly owned: number }[]
}

interface Transfers {
  readonly nodes: readonly { readonly node: string; readonly progress: { readonly bytes: number } | null }[]
}

const POLL_MS = 1000

export class Movement {
  readonly #cluster: Cluster
  readonly #before: Ring
  /** Each node's last reported byte count. The count restarts with each new transfer. */
  readonly #seen = new Map<string, number>()
  #bytes = 0
  #isOver = false
  #checking: Promise<void> = Promise.resolve()

  private constructor(cluster: Cluster, before: Ring) {
    this.#cluster = cluster
    this.#before = before
  }

  static async begin(cluster: Cluster): Promise<Movement> {
    const movement = new Movement(cluster, await ringOf(cluster))
    await movement.#poll()
    movement.#bytes = 0
    movement.#checking = movement.#pollRepeatedly()
    return movement
  }

  /** Stops polling. `bytesHeld` is the size of the whole data set, without replication. */
  async end(bytesHeld: number): Promise<{ readonly bytes: number; readonly least: number }> {
    this.#isOver = true
    await this.#checking
    const { partitions, members } = await ringOf(this.#cluster)
    const owned = new Map(this.#before.members.map((member) => [member.name, member.owned]))
    const more = members.reduce((sum, member) => sum + Math.max(0, member.owned - (owned.get(member.name) ?? 0)), 0)
    return { bytes: this.#bytes, least: (more / partitions) * bytesHeld }
  }

  [Symbol.dispose](): void {
    this.#isOver = true
  }

  async #pollRepeatedly(): Promise<void> {
    while (!this.#isOver) {
      await delay(POLL_MS)
      await this.#poll()
    }
  }

  async #poll(): Promise<void> {
    const answer = await this.#cluster.http.tryCall(this.#cluster.node(0).url, 'GET', '/v1/transfers')
    if (answer?.status !== 200) return
    const { nodes } = JSON.parse(answer.body.toString()) as Transfers
    for (const { node, progress } of nodes) {
      if (progress === null) continue
      const seen = this.#seen.get(node) ?? 0
      this.#bytes += progress.bytes >= seen ? progress.bytes - seen : progress.bytes
      this.#seen.set(node, progress.bytes)
    }
  }
}

function ringOf(cluster: Cluster): Promise<Ring> {
  return cluster.json<Ring>(cluster.node(0), '/v1/ring')
}
