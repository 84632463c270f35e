// Queues the commands for each key, and proposes all that have arrived as one batch. The cost of a round is therefore
// shared by all clients of a contended key, and this node never competes with itself.
//
// Commands with a program, and those in a cache, wait in the same queue, but run as a `SerialBatch`.
//
// Invariant: one batch at a time runs for a key, and every command is answered by its deadline.

import { FanOut, type Timed } from '../coordinator/fan-out.ts'
import type { KeyCoordinator } from '../coordinator/key-coordinator.ts'
import type { Command } from '../core/atomic/proposal.ts'
import { idOf, type KeyName } from '../core/ring/partition.ts'
import { invariant } from '../errors.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import { ProposalBatch, type ProposalBatchDeps, failureOf, type Job } from './batch.ts'
import { cacheStore, registerStore } from './cell-stores.ts'
import { hasProgram, type Programs, SerialBatch } from './serial-batch.ts'

export interface ProposerDeps extends ProposalBatchDeps {
  readonly keys: KeyCoordinator
  readonly programs: Programs | undefined
  /** Keeps the node from stopping until the work has ended. */
  readonly background: (work: Promise<void>) => void
}

interface Lane {
  readonly waiting: Job[]
  batch: ProposalBatch | SerialBatch | null
}

const BATCH_COMMANDS_MAX = 512
/** A command may time out this much too early, so that commands with close deadlines can share a timer. */
export const DEADLINES_APART_MS = 4

export class Proposer {
  readonly #deps: ProposerDeps
  readonly #lanes = new Map<string, Lane>()
  #fanOut: FanOut | null = null

  constructor(deps: ProposerDeps) {
    this.#deps = deps
  }

  /** See `Job` for `transitMs` and `isOptimistic`. */
  submit(
    name: KeyName,
    command: Command,
    budgetMs: number,
    trace: string | null,
    transitMs: number | null = null,
    isOptimistic: boolean = false,
  ): Promise<CommandReply> {
    const id = idOf(name)
    const known = this.#lanes.get(id)
    const lane = known ?? { waiting: [], batch: null }
    const job = this.#jobOf(lane, command, budgetMs, trace, transitMs)
    job.isOptimistic = isOptimistic
    lane.waiting.push(job)
    if (known === undefined) this.#deps.background(this.#drain(id, name, lane))
    return job.reply.promise
  }

  #jobOf(lane: Lane, command: Command, budgetMs: number, trace: string | null, transitMs: number | null): QueuedJob {
    const { clock } = this.#deps
    const arrivedAt = clock.monotonic()
    const deadlineAt = arrivedAt + budgetMs
    const sharedAt = this.#fanOut?.deadlineAt ?? -Infinity
    if (
      this.#fanOut === null ||
      sharedAt <= arrivedAt ||
      sharedAt > deadlineAt ||
      sharedAt < deadlineAt - DEADLINES_APART_MS
    )
      this.#fanOut = new FanOut(clock, deadlineAt - Math.min(DEADLINES_APART_MS, budgetMs / 100) / 2, Infinity)
    const job = new QueuedJob(lane, command, arrivedAt, transitMs, trace, this.#fanOut)
    this.#fanOut.run(job)
    return job
  }

  async #drain(id: string, name: KeyName, lane: Lane): Promise<void> {
    const { proposing } = this.#deps.acceptor
    invariant(!this.#lanes.has(id), 'one batch at a time runs for a key')
    this.#lanes.set(id, lane)
    proposing.add(id)
    try {
      while (lane.waiting.length > 0) {
        lane.batch = this.#nextBatch(name, lane)
        await lane.batch.run()
      }
    } finally {
      this.#lanes.delete(id)
      proposing.delete(id)
    }
  }

  /**
   * Takes the waiting jobs that need the same kind of batch as the first. Waiting jobs are concurrent, so they may be
   * reordered.
   */
  #nextBatch(name: KeyName, lane: Lane): ProposalBatch | SerialBatch {
    const deps = this.#deps
    const { clock, keys, programs } = deps
    const { settings } = deps.clusterView().settingsOf(name.bucket)
    const taken = lane.waiting.splice(0, BATCH_COMMANDS_MAX)
    if (settings.eviction) return new SerialBatch(deps, programs, cacheStore(keys, clock, name, settings), taken)
    if (!taken.some(isSerial)) return new ProposalBatch(deps, name, taken)
    const [serial, plain] = [taken.filter(isSerial), taken.filter((job) => !isSerial(job))]
    const isSerialFirst = serial[0] === taken[0]
    lane.waiting.unshift(...(isSerialFirst ? plain : serial))
    if (!isSerialFirst) return new ProposalBatch(deps, name, plain)
    const store = registerStore(async (steps, deadlineAt) => {
      const job = this.#jobOf(lane, { steps, token: null, ageMs: 0 }, deadlineAt - clock.monotonic(), null, null)
      await new ProposalBatch(deps, name, [job]).run()
      return job.reply.promise
    })
    return new SerialBatch(deps, programs, store, serial)
  }
}

function isSerial({ command }: Job): boolean {
  return hasProgram(command.steps)
}

class QueuedJob implements Job, Timed {
  readonly command: Command
  readonly arrivedAt: number
  readonly transitMs: number | null
  readonly deadlineAt: number
  readonly trace: string | null
  readonly reply: PromiseWithResolvers<CommandReply> = Promise.withResolvers()
  isOptimistic = false
  exposures = 0
  isOver = false
  readonly #lane: Lane
  readonly #fanOut: FanOut

  constructor(
    lane: Lane,
    command: Command,
    arrivedAt: number,
    transitMs: number | null,
    trace: string | null,
    fanOut: FanOut,
  ) {
    this.command = command
    this.arrivedAt = arrivedAt
    this.transitMs = transitMs
    this.deadlineAt = fanOut.deadlineAt
    this.trace = trace
    this.#lane = lane
    this.#fanOut = fanOut
  }

  begin(): void {}

  onTime(): void {
    if (!this.isOver) this.end(failureOf(this, 'no-quorum', this.#lane.batch?.tally ?? null))
  }

  end(reply: CommandReply): void {
    if (this.isOver) return
    this.isOver = true
    this.#fanOut.release()
    this.reply.resolve(reply)
  }
}
