// Runs a batch of commands on a copy of their key: it reads the key, applies the commands, and stores the result with one
// write. Atomic buckets do that for programs, which may take too long for a Paxos round, and caches for all commands.
//
// Invariants: the commands are applied again only after a definite conflict. A command that was answered as not applied is
// never stored.

import { backoffStep } from '../../support/backoff.ts'
import { afterExpiry, afterGuard, applyStep, type Cell, GET, type Step, type StepResult } from './model/steps.ts'
import { NO_META } from '../../core/causality/version.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import type { CommandReply } from '../atomic/model/messages.ts'
import { exceedsQuota } from '../atomic/model/proposal.ts'
import { BUCKET_FULL, type CommandTally, failureOf, type Job, NO_TALLY } from './job.ts'

export interface SerialBatchDeps {
  readonly clock: Clock
  readonly random: Random
  /** The current time for expiry checks, in Unix milliseconds. */
  readonly nowMs: () => number
}

/** Runs a program on a key. If the reply would exceed `replyBytesMax`, it is an error and the key stays unchanged. */
export type Interpreter = (
  program: Uint8Array,
  cell: Cell,
  nowMs: number,
  replyBytesMax: number,
) => { readonly cell: Cell; readonly reply: Uint8Array }

/** Runs the steps whose `op` is `program`, such as Lua scripts. This module treats their bytes as opaque. */
export interface Programs {
  /** Fetches what the program needs, such as a script's source. Returns null if it has everything. */
  prepare(program: Uint8Array, batch: object): Promise<unknown> | null
  /**
   * Calls the tasks of a batch in order. One that is interrupted is called again, so it must be repeatable. `valueBytes` is
   * the size of the value that the batch has read.
   */
  schedule(task: (interpret: Interpreter) => void, batch: object, valueBytes: number): Promise<unknown>
}

/** Reads and writes one key. A reply whose verdict is not `done` is a failure. */
export interface CellStore {
  read(deadlineAt: number): Promise<Cell | CommandReply>
  /**
   * Replaces `base` with `next`. With `isExact`, it is also a conflict if an absent key was set and deleted again since
   * `base` was read.
   */
  write(base: Cell, next: Cell, isExact: boolean, deadlineAt: number): Promise<CommandReply | 'conflict'>
}

/** The limit on the replies of all programs in one command, so that the command's reply fits in a peer message. */
const REPLY_BYTES_MAX = 8 << 20
/** Once the results of a batch hold this many bytes, its other commands wait until those are answered. */
const RESULT_BYTES_MAX = 32 << 20
const BACKOFF_MS = { min: 1, max: 32 }

export function hasProgram(steps: readonly Step[]): boolean {
  for (const { op } of steps) if (op === 'program') return true
  return false
}

type Task = (interpret?: Interpreter) => void

/** The outcome of one step. */
interface Applied {
  /**
   * The key's state after the step. It is set to null once no task needs it, because each step may store a large value.
   */
  cell: Cell | null
  readonly result: StepResult
  /** The total size of the replies of the command's programs so far. */
  readonly replyBytes: number
  /** The total size of the contents in the batch's results so far. */
  readonly resultBytes: number
}

export class SerialBatch {
  readonly tally = null
  readonly #deps: SerialBatchDeps
  readonly #programs: Programs | undefined
  readonly #store: CellStore
  #jobs: readonly Job[]
  /** Whether the replicas or the bucket are full. The commands then run one at a time, so that only some are refused. */
  #isFull = false

  constructor(deps: SerialBatchDeps, programs: Programs | undefined, store: CellStore, jobs: readonly Job[]) {
    this.#deps = deps
    this.#programs = programs
    this.#store = store
    this.#jobs = jobs
  }

  /** Resolves once every job has been answered. */
  async run(): Promise<void> {
    const { clock, random } = this.#deps
    const steps = this.#jobs.flatMap(({ command }) => command.steps)
    const isExact = steps.some(({ condition }) => condition === 'revision')
    const programs = hasProgram(steps) ? this.#programs : undefined
    const prepared = this.#prepare(steps, programs)
    if (prepared.length > 0) await Promise.all(prepared)
    for (let attempt = 0; this.#hasJobs(); attempt++) {
      const deadlineAt = Math.max(...this.#jobs.map((job) => job.deadlineAt))
      const base = await this.#store.read(deadlineAt)
      if ('verdict' in base) return this.#fail(base)
      const { jobs, applied } = await this.#apply(base, programs)
      // A job that has timed out was answered as not applied, so the others start over without it.
      if (jobs.some(({ isOver }) => isOver)) continue
      const cell = applied.at(-1)?.cell ?? base
      if (cell === base) {
        this.#succeed(jobs, applied, NO_TALLY)
        continue
      }
      if (jobs.some(({ command }) => exceedsQuota(command, base, cell))) {
        this.#noteFull(jobs, BUCKET_FULL)
        continue
      }

      for (const job of jobs) job.exposures++
      const reply = await this.#store.write(base, cell, isExact, deadlineAt)
      if (reply === 'conflict' || !reply.mayApply) for (const job of jobs) job.exposures--
      if (reply === 'conflict') {
        for (const job of jobs) if (job.isOptimistic) job.end(failureOf(job, 'no-quorum', null))
        if (attempt > 0) await sleep(clock, random.next() * backoffStep(attempt, BACKOFF_MS))
        continue
      }
      if (reply.verdict === 'done') this.#succeed(jobs, applied, reply)
      else if (reply.verdict === 'storage-full' && !reply.mayApply) this.#noteFull(jobs, reply)
      else return this.#fail(reply)
    }
  }

  #noteFull(refused: readonly Job[], reply: CommandReply): void {
    this.#isFull = true
    if (refused.length === 1) this.#fail(reply, refused)
  }

  /** Starts to fetch what the programs lack. */
  #prepare(steps: readonly Step[], programs: Programs | undefined): Promise<unknown>[] {
    const fetches: Promise<unknown>[] = []
    for (const { op, content } of steps) {
      if (op !== 'program' || content === null) continue
      const fetching = programs?.prepare(content.bytes, this)
      if (fetching) fetches.push(fetching)
    }
    return fetches
  }

  /** Forgets the jobs that have been answered, and returns whether any are left. */
  #hasJobs(): boolean {
    this.#jobs = this.#jobs.filter(({ isOver }) => !isOver)
    return this.#jobs.length > 0
  }

  async #apply(base: Cell, programs: Programs | undefined): Promise<WorkingCopy> {
    const copy = new WorkingCopy(base, this.#isFull ? this.#jobs.slice(0, 1) : this.#jobs, this.#deps.nowMs())
    const tasks = copy.tasks()
    const valueBytes = base.value?.content.bytes.length ?? 0
    if (programs) await Promise.all(tasks.map((task) => programs.schedule(task, this, valueBytes)))
    else for (const task of tasks) task()
    return copy
  }

  #succeed(jobs: readonly Job[], applied: readonly Applied[], { answers, granted, durable }: CommandTally): void {
    this.#jobs = this.#jobs.slice(jobs.length)
    let start = 0
    for (const job of jobs) {
      const end = start + job.command.steps.length
      const results = applied.slice(start, end).map(({ result }) => result)
      job.end({ type: 'command', verdict: 'done', mayApply: false, results, answers, granted, durable })
      start = end
    }
  }

  #fail({ verdict, answers, granted, durable }: CommandReply, jobs: readonly Job[] = this.#jobs): void {
    const reason =
      verdict === 'storage-full' || verdict === 'bucket-full' || verdict === 'locked' ? verdict : 'no-quorum'
    const tally = { answers, granted, durable }
    for (const job of jobs) job.end(failureOf(job, reason, tally))
  }
}

/** A copy of the key, to which the steps of a batch are applied one after another. */
class WorkingCopy {
  /** The jobs that are applied. The batch's last ones are left for later if the results grow too large. */
  jobs: readonly Job[]
  /** The outcomes of those jobs' steps, in order. */
  readonly applied: Applied[] = []
  readonly #base: Cell
  readonly #nowMs: number

  constructor(base: Cell, jobs: readonly Job[], nowMs: number) {
    this.jobs = jobs
    this.#base = base
    this.#nowMs = nowMs
  }

  /** One task for each step. They must run in order, and one that was interrupted may run again. */
  tasks(): Task[] {
    const tasks: Task[] = []
    for (const [jobAt, job] of this.jobs.entries()) {
      const firstAt = tasks.length
      for (const stepAt of job.command.steps.keys())
        tasks.push((interpret) => this.#applyStep(jobAt, firstAt, stepAt, interpret))
    }
    return tasks
  }

  /** Applies one step. `firstAt` is the place of the job's first step in `applied`, and `stepAt` counts from there. */
  #applyStep(jobAt: number, firstAt: number, stepAt: number, interpret: Interpreter | undefined): void {
    const { applied } = this
    const at = firstAt + stepAt
    const isFirstOfJob = stepAt === 0
    const previous = applied[at - 1]
    if (isFirstOfJob && (previous?.resultBytes ?? 0) > RESULT_BYTES_MAX) this.jobs = this.jobs.slice(0, jobAt)
    const job = this.jobs[jobAt]
    if (job === undefined) return
    const beforePrevious = applied[at - 2]
    if (beforePrevious) beforePrevious.cell = null

    const { steps } = job.command
    const step = steps[stepAt] as Step
    const cell = previous?.cell ?? this.#base
    const replyBytes = isFirstOfJob ? 0 : (previous as Applied).replyBytes
    const skipped = isFirstOfJob ? null : afterGuard(steps, (applied[firstAt] as Applied).result)
    if (skipped) return this.#record(at, cell, skipped, replyBytes)
    if (step.op === 'program' && step.content && interpret && !job.isOver) {
      const ran = interpret(step.content.bytes, cell, this.#nowMs, REPLY_BYTES_MAX - replyBytes)
      const content = { contentType: '', meta: NO_META, bytes: ran.reply }
      const existed = cell.value !== null
      const result = { ...applyStep(ran.cell, GET, this.#nowMs).result, status: 'done', existed, content } as const
      return this.#record(at, ran.cell, result, replyBytes + ran.reply.length)
    }
    const next = applyStep(cell, step, this.#nowMs)
    // The step's expiry may have passed while it waited for this batch.
    const left = step.expiresAtMs === null ? next.cell : afterExpiry(next.cell, this.#nowMs)
    this.#record(at, left, next.result, replyBytes)
  }

  #record(at: number, cell: Cell, result: StepResult, replyBytes: number): void {
    const { content } = result
    // A value that no step has changed is shared by all results.
    const isNew = content !== null && content !== this.#base.value?.content
    const resultBytes = (this.applied[at - 1]?.resultBytes ?? 0) + (isNew ? content.bytes.length : 0)
    this.applied[at] = { cell, result, replyBytes, resultBytes }
  }
}
