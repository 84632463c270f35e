// Runs the commands of one connection, each from its start until its reply is in the `ReplyQueue`.

import type { Receiver } from '../../core/receiver.ts'
import { OVERLOADED } from '../service/admission.ts'
import { OPERATION_TIMEOUT_MS } from '../service/limits.ts'
import type { Caller } from '../service/requests.ts'
import { auditCommand } from './audit.ts'
import type { CommandGate } from './command-gate.ts'
import type { JobEnv, Shared } from './commands/command.ts'
import { CostlyWork } from './costly-work.ts'
import { type Job, jobOf } from './execution.ts'
import { errorOfRejected, isFailure } from './failures.ts'
import { KeyQueues } from './key-queues.ts'
import { COMMIT_MS, REPLY_BYTES_MAX, RUNNING_COMMANDS_MAX } from './limits.ts'
import { evictionOf, overBudget } from './oversized.ts'
import { Pipeline } from './pipeline.ts'
import { type Plain, planOf, workOf } from './plain-commands.ts'
import { type Reply, ReplyError } from './reply.ts'
import type { ReplyQueue, Slot } from './reply-queue.ts'
import type { Action, RespSession } from './resp-session.ts'
import type { Work } from './several-keys.ts'

export interface CommandHooks {
  /** Gets an error that no command expects, and returns the reply to that command. */
  readonly onError: (error: unknown) => ReplyError
  /** Reports a command that has run. It has failed if the cluster is at fault, as with a 5xx status. */
  readonly onServed?: ((isFailed: boolean, elapsedMs: number) => void) | undefined
}

export interface RunnerDeps {
  readonly shared: Shared
  readonly hooks: CommandHooks
  readonly caller: Pick<Caller, 'presence'>
  readonly session: RespSession
  readonly gate: Pick<CommandGate, 'enter' | 'refuses'>
  readonly replies: ReplyQueue
  /** The time, which the connection reads once for each group of commands that start together or end together. */
  readonly time: { readonly now: number }
  /** Asks the connection to start further commands and to write replies. */
  readonly schedule: () => void
}

const REFUSED = errorOfRejected(OVERLOADED)

/**
 * The number of running commands of all connections. They need a limit of their own, because admission control does not
 * see a command that waits behind another on its key.
 */
let runningCommands = 0

export class CommandRunner {
  readonly #deps: RunnerDeps
  readonly #queues: KeyQueues<Slot>
  readonly #pipeline: Pipeline
  readonly #costlyWork: CostlyWork<Slot>
  #running = 0
  #isExclusive = false
  /** The words of the running commands. */
  #wordCount = 0

  constructor(deps: RunnerDeps) {
    const { shared, caller, session, replies, schedule } = deps
    this.#deps = deps
    this.#queues = new KeyQueues(
      shared,
      {
        resolve: (reply, slot) => this.#end(slot, reply),
        reject: (error, slot) => this.#fail(slot, error),
      },
      (bucket, key) => session.isWatching(bucket, key),
    )
    this.#pipeline = new Pipeline(shared, schedule)
    this.#costlyWork = new CostlyWork((slot) => replies.hasRoomFor(slot) || caller.presence === 'gone')
  }

  get isIdle(): boolean {
    return this.#running === 0
  }

  /** Whether another command may start beside the running ones. */
  get hasRoom(): boolean {
    return !this.#isExclusive && (runningCommands < RUNNING_COMMANDS_MAX || this.#running === 0)
  }

  /** Whether the running command has the connection to itself. */
  get isExclusive(): boolean {
    return this.#isExclusive
  }

  get heldWords(): number {
    return this.#wordCount
  }

  /** See `Target.caller`. A command that starts just in time gets long enough for its outcome to be known. */
  get timeLeftMs(): number | undefined {
    const { session, replies } = this.#deps
    if (session.client.link.socket.destroyed) return 0
    const oldest = replies.oldestRunning
    if (!oldest?.isPipelined) return undefined
    const leftMs = oldest.startedAt + OPERATION_TIMEOUT_MS - performance.now()
    return leftMs <= 0 ? 0 : Math.max(COMMIT_MS, Math.ceil(leftMs))
  }

  /** Queues a reply that needs no work. `command` is empty if it answers no command. */
  answer(command: string, reply: Reply): void {
    const { replies, time } = this.#deps
    this.#fill(replies.add(command, time.now, 1, 0, 0), reply)
  }

  runPlain(plain: Plain): void {
    const { shared, session } = this.#deps
    const command = plain.content ? 'set' : 'get'
    shared.counters.countCommand(command)
    const slot = this.#begin(command, 1, plain.bytes, plain.content ? 0 : shared.node.largestValueBytes)
    if (slot === null) return
    slot.requestBytes = command.length + plain.key.length + (plain.content?.bytes.length ?? 0)
    if (session.isOrdered) return this.#enqueue(slot, workOf(plain), () => this.#executePlain(plain, slot))
    const refusal = overBudget(plain.content?.bytes, slot.target, shared)
    if (refusal !== null) this.#execute(jobOf(evictionOf(plain.key, refusal), shared), slot)
    else this.#executePlain(plain, slot)
  }

  /** Runs the command that the session has accepted last. */
  run({ job, bytes, wordCount, work }: Extract<Action, { job: Job }>): void {
    const { session } = this.#deps
    const slot = this.#begin(session.command, Math.max(1, job.operations), bytes, job.reservedBytes)
    if (slot === null) return
    slot.requestBytes = session.requestBytes
    slot.wordCount = wordCount
    this.#wordCount += wordCount
    if (job.isExclusive || !session.isOrdered) this.#execute(job, slot)
    else this.#enqueue(slot, work, () => this.#execute(job, slot))
  }

  /** Starts the pipelined commands whose turn has come. */
  advancePipeline(): void {
    this.#pipeline.advance()
  }

  /** Hands the operations that the key queues have gathered to the service. */
  flush(): void {
    this.#queues.flush()
  }

  /** Call it whenever there may be room for another costly reply. */
  resumeCostlyWork(): void {
    this.#costlyWork.resume()
  }

  /** Null if the command is refused. */
  #begin(command: string, operations: number, commandBytes: number, reservedBytes: number): Slot | null {
    const { gate, replies, time } = this.#deps
    const slot = replies.add(command, time.now, operations, commandBytes, reservedBytes, gate.enter(operations))
    this.#running++
    runningCommands++
    if (!gate.refuses) return slot
    this.#end(slot, REFUSED)
    return null
  }

  #enqueue(slot: Slot, work: Work | undefined, runAlone: () => void): void {
    const { shared, session, time } = this.#deps
    slot.isPipelined = true
    if (work?.isWrite) for (const key of work.keys) shared.writers.note(key, session.client.id, time.now)
    const { resolve, reject } = this.#receiverOf(slot)
    this.#pipeline.waiting.push({ slot, work, runAlone, resolve, reject, env: () => this.#envOf(slot) })
  }

  #executePlain(plain: Plain, slot: Slot): void {
    const isGathered = this.timeLeftMs !== 0 && this.#queues.gather(slot.target, plain, slot)
    if (!isGathered) this.#execute(jobOf(planOf(plain), this.#deps.shared), slot)
  }

  #execute(job: Job, slot: Slot): void {
    this.#isExclusive = job.isExclusive
    job.run(this.#envOf(slot), this.#receiverOf(slot))
  }

  #receiverOf(slot: Slot): Receiver<Reply> {
    return { resolve: (reply) => this.#end(slot, reply), reject: (error) => this.#fail(slot, error) }
  }

  #envOf(slot: Slot): JobEnv {
    let readBytes = 0
    let heldBytes = 0
    const holdAtLeast = (bytes: number): void => {
      if (bytes <= heldBytes) return
      this.#deps.replies.grow(slot, bytes - heldBytes)
      heldBytes = bytes
      this.#deps.schedule()
    }
    const hold = (bytes: number): boolean => {
      if (readBytes + bytes > REPLY_BYTES_MAX) return false
      holdAtLeast((readBytes += bytes))
      return true
    }
    const runCostly = (work: () => void): void => this.#costlyWork.add(slot, work)
    const { target, protocol } = slot
    const { shared } = this.#deps
    return { shared, target, protocol, note: slot, queues: this.#queues, hold, holdAtLeast, runCostly }
  }

  #fail(slot: Slot, error: unknown): void {
    this.#end(slot, error instanceof ReplyError ? error : this.#deps.hooks.onError(error))
  }

  #end(slot: Slot, reply: Reply): void {
    const { shared, hooks, caller, replies, time, schedule } = this.#deps
    schedule()
    const ms = Math.max(0, time.now - slot.startedAt - slot.rateWaitMs)
    hooks.onServed?.(isFailure(reply), ms)
    slot.pass?.end()
    this.#running--
    runningCommands--
    if (slot.isPipelined) this.#pipeline.noteEnded()
    this.#isExclusive = false
    this.#wordCount -= slot.wordCount
    replies.release(slot)
    if (caller.presence !== 'gone') this.#fill(slot, reply)
    auditCommand(shared.service.access.audit, slot, reply, ms)
  }

  #fill(slot: Slot, reply: Reply): void {
    const { shared, session, replies } = this.#deps
    if (reply instanceof ReplyError) shared.counters.countError(reply.message)
    const mayBeRefusal = reply instanceof ReplyError || slot.command === 'exec'
    if (mayBeRefusal && slot.command !== '' && session.isAuthenticated) shared.refusals.note(slot.command, reply)
    replies.fill(slot, reply)
  }
}
