// Runs commands that cannot run inside a round: those with a program, which may take long, and all commands in a cache,
// which has no rounds. It reads the key, applies the commands to that copy, and stores the result with one write.
//
// Invariants: the commands are applied again only after a definite conflict. A command that was answered as not applied is
// never stored.

import { afterGuard, applyStep, type Cell, GET, type Step, type StepResult } from '../../core/atomic/steps.ts'
import { NO_META } from '../../core/causality/version.ts'
import { sleep } from '../../support/ports/clock.ts'
import type { CommandReply } from '../../support/protocol/atomic-messages.ts'
import { type ProposalBatchDeps, failureOf, type Job, NO_TALLY } from './batch.ts'
import type { VoteTally } from './round.ts'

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
  /** With `isExact`, it is also a conflict if an absent key was set and deleted again since `base` was read. */
  write(base: Cell, next: Cell, isExact: boolean, deadlineAt: number): Promise<CommandReply | 'conflict'>
}

/** The limit on the replies of all programs in one command, so that the command's reply fits in a peer message. */
const REPLY_BYTES_MAX = 8 << 20
/** Once the results of a batch hold this many bytes, its other commands wait until those are answered. */
const RESULT_BYTES_MAX = 32 << 20
const BACKOFF_MS_MAX = 32

export function hasProgram(steps: readonly Step[]): boolean {
  for (const { op } of steps) if (op === 'program') return true
  return false
}

interface Applied {
  /** Null once no task needs it, because each step may have stored a large value of its own. */
  cell: Cell | null
  readonly result: StepResult
  /** The total size of the replies of the command's programs so far. */
  readonly replyBytes: number
  /** The total size of the contents in the batch's results so far. */
  readonly resultBytes: number
}

export class SerialBatch {
  readonly tally = null
  readonly #deps: ProposalBatchDeps
  readonly #programs: Programs | undefined
  readonly #store: CellStore
  #jobs: readonly Job[]

  constructor(deps: ProposalBatchDeps, programs: Programs | undefined, store: CellStore, jobs: readonly Job[]) {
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
    const prepared = steps.flatMap(
      ({ op, content }) => (op === 'program' && content && programs?.prepare(content.bytes, this)) || [],
    )
    if (prepared.length > 0) await Promise.all(prepared)
    for (let attempt = 0; (this.#jobs = this.#jobs.filter(({ isOver }) => !isOver)).length > 0; attempt++) {
      const deadlineAt = Math.max(...this.#jobs.map((job) => job.deadlineAt))
      const base = await this.#store.read(deadlineAt)
      if ('verdict' in base) return this.#fail(base)
      const { jobs, applied } = await this.#apply(base, programs)
      if (jobs.some(({ isOver }) => isOver)) continue
      const cell = applied.at(-1)?.cell ?? base
      if (cell === base) {
        this.#succeed(jobs, applied)
        continue
      }
      for (const job of jobs) job.exposures++
      const reply = await this.#store.write(base, cell, isExact, deadlineAt)
      if (reply === 'conflict' || !reply.mayApply) for (const job of jobs) job.exposures--
      if (reply !== 'conflict') {
        if (reply.verdict !== 'done') return this.#fail(reply)
        this.#succeed(jobs, applied, reply)
        continue
      }
      for (const job of jobs) if (job.isOptimistic) job.end(failureOf(job, 'no-quorum', null))
      if (attempt > 0) await sleep(clock, random.next() * Math.min(2 ** attempt, BACKOFF_MS_MAX))
    }
  }

  /** Returns the jobs that it has applied, which are the first ones, and the outcome of each of their steps. */
  async #apply(
    base: Cell,
    programs: Programs | undefined,
  ): Promise<{ readonly jobs: readonly Job[]; readonly applied: readonly Applied[] }> {
    const nowMs = this.#deps.nowMs()
    const applied: Applied[] = []
    const tasks: ((interpret?: Interpreter) => void)[] = []
    let jobs = this.#jobs
    for (const [position, job] of this.#jobs.entries()) {
      const first = tasks.length
      const { steps } = job.command
      for (const [index, step] of steps.entries())
        tasks.push((interpret) => {
          const [earlier, previous] = [applied[first + index - 2], applied[first + index - 1]]
          const heldBytes = previous?.resultBytes ?? 0
          if (index === 0 && heldBytes > RESULT_BYTES_MAX) jobs = jobs.slice(0, position)
          if (position >= jobs.length) return
          if (earlier) earlier.cell = null
          const cell = previous?.cell ?? base
          const replyBytes = index === 0 ? 0 : (previous as Applied).replyBytes
          const record = (next: { readonly cell: Cell; readonly result: StepResult }, addedBytes: number = 0): void => {
            // A value that no step has changed is shared by all results.
            const isNew = next.result.content !== null && next.result.content !== base.value?.content
            const resultBytes = heldBytes + (isNew ? next.result.content.bytes.length : 0)
            applied[first + index] = {
              cell: next.cell,
              result: next.result,
              replyBytes: replyBytes + addedBytes,
              resultBytes,
            }
          }
          const skipped = index === 0 ? null : afterGuard(steps, (applied[first] as Applied).result)
          if (skipped) record({ cell, result: skipped })
          else if (step.op === 'program' && step.content && interpret && !job.isOver) {
            const ran = interpret(step.content.bytes, cell, nowMs, REPLY_BYTES_MAX - replyBytes)
            const content = { contentType: '', meta: NO_META, bytes: ran.reply }
            const result = { ...applyStep(ran.cell, GET, nowMs).result, status: 'done', content } as const
            record({ cell: ran.cell, result }, ran.reply.length)
          } else record(applyStep(cell, step, nowMs))
        })
    }
    const valueBytes = base.value?.content.bytes.length ?? 0
    if (programs) await Promise.all(tasks.map((task) => programs.schedule(task, this, valueBytes)))
    else for (const task of tasks) task()
    return { jobs, applied }
  }

  #succeed(
    jobs: readonly Job[],
    applied: readonly Applied[],
    { answers, granted, durable }: VoteTally = NO_TALLY,
  ): void {
    this.#jobs = this.#jobs.slice(jobs.length)
    let at = 0
    for (const job of jobs) {
      const results = applied.slice(at, (at += job.command.steps.length)).map(({ result }) => result)
      job.end({ type: 'command', verdict: 'done', mayApply: false, results, answers, granted, durable })
    }
  }

  #fail({ verdict, answers, granted, durable }: CommandReply): void {
    for (const job of this.#jobs)
      job.end(
        failureOf(job, verdict === 'storage-full' || verdict === 'locked' ? verdict : 'no-quorum', {
          answers,
          granted,
          durable,
        }),
      )
  }
}
