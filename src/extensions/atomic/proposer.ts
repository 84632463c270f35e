// Queues the commands for each key, and proposes all that have arrived as one batch. The cost of a round is therefore
// shared by all clients of a contended key, and this node never competes with itself.
//
// Commands with a program wait in the same queue, but run as a `SerialBatch`. Commands that are blocked by a
// transaction's lock move to a `LockQueue`. The keys of caches use only the queue: `cache/cache-commands.ts` runs their
// batches.
//
// Invariant: one batch at a time runs for a key, and every command is answered by its deadline.

import { FanOut, type Timed } from '../../dynamo/coordinator/replicas/fan-out.ts'
import type { Lock } from './model/lock.ts'
import type { Command } from './model/proposal.ts'
import type { BucketSettings } from '../../core/membership/bucket-settings.ts'
import { idOf, type KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import type { CommandReply } from './model/messages.ts'
import { failureOf, type Job } from '../key-commands/job.ts'
import { type CellStore, hasProgram, type Programs, SerialBatch } from '../key-commands/serial-batch.ts'
import { type BatchKey, type OwnCopy, ProposalBatch, type ProposalBatchDeps } from './proposal-batch.ts'
import { LockQueue, type Waiter } from './lock-queue.ts'
import { registerStore } from './register-store.ts'

export interface ProposerDeps extends ProposalBatchDeps {
  readonly cacheBatchOf: (name: KeyName, settings: BucketSettings, jobs: readonly Job[]) => SerialBatch
  readonly programs: Programs | undefined
  /** Keeps the node from stopping until the returned function is called. */
  readonly beginWork: () => () => void
}

interface Lane extends BatchKey {
  waiting: Waiter[]
  batch: ProposalBatch | SerialBatch | null
  /** The jobs that wait for the key's lock. Null until a lock first blocks a job. */
  blocked: LockQueue | null
  readonly endWork: () => void
}

type LockListener = (name: KeyName, lock: Lock, waitedMs: number) => void
type Done = (reply: CommandReply) => void

const BATCH_COMMANDS_MAX = 512
/** A command may time out this much too early, so that commands with close deadlines can share a timer. */
export const DEADLINES_APART_MS = 4

export class Proposer {
  readonly #deps: ProposerDeps
  readonly #lanes = new Map<string, Lane>()
  #fanOut: FanOut | null = null
  #onLockMet: LockListener = () => {}

  constructor(deps: ProposerDeps) {
    this.#deps = deps
    deps.acceptor.onUnlockedElsewhere = (id) => this.#lanes.get(id)?.blocked?.retrySoon()
  }

  /** Sets the listener that is called when a batch leaves a key locked, if a lock has blocked commands on that key. */
  onLockMet(listener: LockListener): void {
    this.#onLockMet = listener
  }

  /** The commands that wait here for the key's lock. */
  waitersFor(name: KeyName): readonly Waiter[] {
    return this.#lanes.get(idOf(name))?.blocked?.lockers ?? []
  }

  /** Queues a command, and resolves with its reply. See `Job` for `transitMs`. */
  propose(
    name: KeyName,
    command: Command,
    budgetMs: number,
    trace: string | null,
    transitMs: number | null = null,
  ): Promise<CommandReply> {
    return new Promise((done) => {
      const lane = this.#laneOf(name)
      this.#enqueue(lane, this.#jobOf(lane, command, budgetMs, trace, transitMs, done), null)
    })
  }

  /**
   * Proposes a command whose key seems uncontended according to this node's copy `own`. `done` runs once, possibly
   * synchronously.
   */
  proposeOptimistically(
    name: KeyName,
    command: Command,
    budgetMs: number,
    trace: string | null,
    own: OwnCopy,
    done: Done,
  ): void {
    const lane = this.#laneOf(name)
    const job = this.#jobOf(lane, command, budgetMs, trace, null, done)
    job.isOptimistic = true
    this.#enqueue(lane, job, own)
  }

  #laneOf(name: KeyName): Lane {
    const id = idOf(name)
    const known = this.#lanes.get(id)
    if (known !== undefined) return known
    const { acceptor, beginWork } = this.#deps
    const lane = { name, id, waiting: [], batch: null, blocked: null, lock: null, endWork: beginWork() }
    this.#lanes.set(id, lane)
    acceptor.proposing.add(id)
    return lane
  }

  #enqueue(lane: Lane, job: QueuedJob, own: OwnCopy | null): void {
    job.block = this.#block
    lane.waiting.push(job)
    if (lane.batch === null) this.#runNext(lane, own)
  }

  readonly #block = (lane: Lane, job: Waiter): boolean => {
    lane.blocked ??= new LockQueue(this.#deps, () => {
      if (lane.batch === null) this.#runNext(lane, null)
    })
    return lane.blocked.add(job, lane.lock)
  }

  #jobOf(
    lane: Lane,
    command: Command,
    budgetMs: number,
    trace: string | null,
    transitMs: number | null,
    done: Done,
  ): QueuedJob {
    const { clock } = this.#deps
    const arrivedAt = clock.monotonic()
    const fanOut = this.#timerFor(arrivedAt, budgetMs)
    const job = new QueuedJob(lane, command, arrivedAt, transitMs, trace, fanOut, done)
    fanOut.run(job)
    return job
  }

  /** Returns the timer for a job's deadline. It reuses the latest timer if that fires just before the deadline. */
  #timerFor(now: number, budgetMs: number): FanOut {
    const deadlineAt = now + budgetMs
    const latest = this.#fanOut
    if (latest !== null) {
      const firesAt = latest.deadlineAt
      if (firesAt > now && firesAt <= deadlineAt && firesAt >= deadlineAt - DEADLINES_APART_MS) return latest
    }
    // A new timer is set a little early, so that jobs with a slightly earlier deadline can share it too.
    const earlyMs = Math.min(DEADLINES_APART_MS, budgetMs / 100) / 2
    this.#fanOut = new FanOut(this.#deps.clock, deadlineAt - earlyMs, Infinity)
    return this.#fanOut
  }

  /** Runs the lane's next batch, or removes the lane if no job waits. */
  #runNext(lane: Lane, own: OwnCopy | null): void {
    const deps = this.#deps
    const { blocked } = lane
    if (blocked !== null) lane.waiting = blocked.next(lane.waiting, lane.lock)
    if (lane.waiting.length === 0) {
      lane.batch = null
      if (blocked?.isEmpty === false) return
      this.#lanes.delete(lane.id)
      deps.acceptor.proposing.delete(lane.id)
      return lane.endWork()
    }
    const next = (): void => {
      invariant(lane.batch === batch, 'one batch at a time runs for a key')
      if (lane.lock && lane.blocked) this.#onLockMet(lane.name, lane.lock, lane.blocked.waitedMsFor(lane.lock))
      this.#runNext(lane, null)
    }
    const batch = this.#nextBatch(lane, next)
    lane.batch = batch
    if (batch instanceof ProposalBatch) batch.start(own)
    else deps.background(batch.run().finally(next))
  }

  /**
   * Takes the waiting jobs that need the same kind of batch as the first. Waiting jobs are concurrent, so they may be
   * reordered. On a key that transactions use they are not, or a stream of locks could overtake a program forever.
   */
  #nextBatch(lane: Lane, done: () => void): ProposalBatch | SerialBatch {
    const deps = this.#deps
    const { settings } = deps.clusterView().settingsOf(lane.name.bucket)
    const taken = lane.waiting.splice(0, BATCH_COMMANDS_MAX)
    if (settings.eviction) return deps.cacheBatchOf(lane.name, settings, taken)
    if (!taken.some(isSerial)) return new ProposalBatch(deps, lane, taken, done)

    const isSerialFirst = isSerial(taken[0] as Waiter)
    const isOfOtherKind = (job: Job): boolean => isSerial(job) !== isSerialFirst
    const keepsOrder = taken.some(({ command }) => command.locking !== undefined)
    if (keepsOrder) lane.waiting.unshift(...taken.splice(taken.findIndex(isOfOtherKind)))
    lane.waiting.unshift(...taken.filter(isOfOtherKind))
    const jobs = taken.filter((job) => !isOfOtherKind(job))
    if (isSerialFirst) return new SerialBatch(deps, deps.programs, this.#storeOf(lane), jobs)
    return new ProposalBatch(deps, lane, jobs, done)
  }

  /** The store for a serial batch. That batch already occupies the lane, so its read and write bypass the queue. */
  #storeOf(lane: Lane): CellStore {
    const deps = this.#deps
    return registerStore(async (steps, deadlineAt) => {
      const reply = Promise.withResolvers<CommandReply>()
      const command = { steps, token: null, ageMs: 0 }
      const job = this.#jobOf(lane, command, deadlineAt - deps.clock.monotonic(), null, null, reply.resolve)
      await new Promise<void>((ended) => new ProposalBatch(deps, lane, [job], ended).start(null))
      return reply.promise
    })
  }
}

function isSerial({ command }: Job): boolean {
  return hasProgram(command.steps)
}

class QueuedJob implements Waiter, Timed {
  readonly command: Command
  readonly arrivedAt: number
  readonly transitMs: number | null
  readonly deadlineAt: number
  readonly trace: string | null
  isOptimistic = false
  exposures = 0
  isBlocked = false
  isOver = false
  /** Moves the job to the lock queue, and returns whether it was accepted. Null for a job that never waits. */
  block: ((lane: Lane, job: Waiter) => boolean) | null = null
  readonly #lane: Lane
  readonly #fanOut: FanOut
  readonly #done: Done

  constructor(
    lane: Lane,
    command: Command,
    arrivedAt: number,
    transitMs: number | null,
    trace: string | null,
    fanOut: FanOut,
    done: Done,
  ) {
    this.command = command
    this.arrivedAt = arrivedAt
    this.transitMs = transitMs
    this.deadlineAt = fanOut.deadlineAt
    this.trace = trace
    this.#lane = lane
    this.#fanOut = fanOut
    this.#done = done
  }

  begin(): void {}

  onTime(): void {
    if (this.isOver) return
    this.block = null
    const hasMetLock = this.isBlocked || this.#lane.lock !== null
    const verdict = hasMetLock && this.exposures === 0 ? 'locked' : 'no-quorum'
    this.end(failureOf(this, verdict, this.#lane.batch?.tally ?? null))
  }

  refuse(): void {
    invariant(this.exposures === 0, 'a command that waits for a lock is in no proposal that may be chosen')
    this.block = null
    this.end(failureOf(this, 'locked', null))
  }

  end(reply: CommandReply): void {
    if (this.isOver) return
    if (reply.verdict === 'no-quorum') this.#lane.blocked?.noteFailure()
    if (reply.verdict === 'locked' && this.block?.(this.#lane, this)) {
      // None of the earlier proposals with this command can be chosen any more.
      this.exposures = 0
      return
    }
    this.isOver = true
    this.#fanOut.release()
    this.#done(reply)
  }
}
