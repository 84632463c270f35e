// Queues the commands for each key, and proposes all that have arrived as one batch. The cost of a round is therefore
// shared by all clients of a contended key, and this node never competes with itself.
//
// Invariant: one batch at a time runs for a key, and every command is answered by its deadline.

import type { Command } from '../core/atomic/proposal.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import type { KeyName } from '../replica/replica.ts'
import { idOf } from './acceptor.ts'
import { Batch, type BatchDeps, failureOf, type Job } from './batch.ts'

export interface ProposerDeps extends BatchDeps {
  /** Keeps the node from stopping until the work has ended. */
  readonly background: (work: Promise<void>) => void
}

interface Lane {
  readonly waiting: Job[]
  batch: Batch | null
}

const BATCH_COMMANDS_MAX = 512

export class Proposer {
  readonly #deps: ProposerDeps
  readonly #lanes = new Map<string, Lane>()

  constructor(deps: ProposerDeps) {
    this.#deps = deps
  }

  submit(
    name: KeyName,
    command: Command,
    budgetMs: number,
    trace: string | null,
    transitMs: number | null = null,
  ): Promise<CommandReply> {
    const { clock, background } = this.#deps
    const id = idOf(name)
    const known = this.#lanes.get(id)
    const lane = known ?? { waiting: [], batch: null }
    return new Promise((resolve) => {
      const arrivedAt = clock.monotonic()
      const timer = clock.after(budgetMs, () => job.end(failureOf(job, 'no-quorum', lane.batch?.tally ?? null)))
      const end = (reply: CommandReply): void => {
        job.isOver = true
        timer.cancel()
        resolve(reply)
      }
      const job: Job = {
        command,
        arrivedAt,
        transitMs,
        deadlineAt: arrivedAt + budgetMs,
        trace,
        exposures: 0,
        isOver: false,
        end,
      }
      lane.waiting.push(job)
      if (known === undefined) background(this.#drain(id, name, lane))
    })
  }

  async #drain(id: string, name: KeyName, lane: Lane): Promise<void> {
    const { proposing } = this.#deps.acceptor
    this.#lanes.set(id, lane)
    proposing.add(id)
    try {
      while (lane.waiting.length > 0) {
        lane.batch = new Batch(this.#deps, name, lane.waiting.splice(0, BATCH_COMMANDS_MAX))
        await lane.batch.run()
      }
    } finally {
      this.#lanes.delete(id)
      proposing.delete(id)
    }
  }
}
