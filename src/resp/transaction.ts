// The commands between MULTI and EXEC. If they use one key of an atomic bucket or a cache, they run as one atomic
// command. Any other transaction is refused, unless it is allowed to run as a plain batch.
//
// Clients send the whole transaction without waiting, and some hang unless each command is queued and EXEC answers with
// an array. So a refusal appears only in that array, as the reply to every command.

import { STEPS_MAX } from '../service/limits.ts'
import { keyOf } from './commands/arguments.ts'
import type { ClientState, Command, ControlCommand, Execution, CommandPlan, Shared } from './commands/command.ts'
import { keysOf, programPlan } from './commands/plans.ts'
import { declaredKeyOf, runScript } from './commands/scripts.ts'
import { needsAtomic } from './databases.ts'
import { exclusiveJob, groupSizeOf, type Job, jobOf, runOperations, type Task } from './execution.ts'
import { REPLY_TOO_LARGE } from './failures.ts'
import { COMMAND_BYTES_MAX, REPLY_BYTES_MAX, TRANSACTION_COMMANDS_MAX } from './limits.ts'
import type { Words } from './parser.ts'
import { asReply, NULL_ARRAY, type Reply, ReplyError, weightOf } from './reply.ts'
import type { Watch } from './watch.ts'

const QUEUED: Reply = { status: 'QUEUED' }
const ABORTED = new ReplyError('EXECABORT Transaction discarded because of previous errors.')
const TOO_LARGE = new ReplyError(
  `ERR a transaction has at most ${TRANSACTION_COMMANDS_MAX} commands and ${COMMAND_BYTES_MAX} bytes`,
)
const SEVERAL_KEYS = new ReplyError(
  'ERR MULTI is atomic on one key only, and this transaction uses several, a scan or a script without a key; use a pipeline or a cache database, or start the nodes with --resp-loose-multi to run it as a plain batch',
)
const UNWATCHED_KEY = new ReplyError('ERR a transaction can use only the one key that it watches')
/** A command has at most two steps for each key. */
const ATOMIC_KEYS_MAX = STEPS_MAX / 2
/** With more commands, the refusal is a single error. */
const REFUSALS_MAX = 10 * TRANSACTION_COMMANDS_MAX

type Queueable = Exclude<Command, ControlCommand>

export class Transaction {
  heldWords = 0
  readonly #client: ClientState
  readonly #shared: Shared
  #queued: { readonly command: Queueable; readonly words: Words }[] = []
  #count = 0
  #bytes = 0
  #readBytes = 0
  #isAborted = false
  #refusal: ReplyError | null = null

  constructor(client: ClientState, shared: Shared) {
    this.#client = client
    this.#shared = shared
  }

  get heldBytes(): number {
    return this.#bytes
  }

  /** Aborts the transaction after a command that Redis would not queue either. */
  abort(): void {
    this.#isAborted = true
    this.refuse(ABORTED)
  }

  /** Answers QUEUED for a command that cannot run, and makes EXEC refuse all commands. */
  refuse(refusal: ReplyError): Reply {
    this.#refusal ??= refusal
    this.#queued = []
    this.#bytes = 0
    this.heldWords = 0
    this.#count++
    return QUEUED
  }

  add(command: Queueable, words: Words, bytes: number): Reply {
    if (this.#refusal !== null || this.#count >= TRANSACTION_COMMANDS_MAX || this.#bytes + bytes > COMMAND_BYTES_MAX)
      return this.refuse(TOO_LARGE)
    if (command.kind === 'local' && command.changesTarget)
      return this.refuse(new ReplyError('ERR Command not allowed inside a transaction'))
    this.#queued.push({ command, words })
    this.#count++
    this.#bytes += bytes
    this.heldWords += words.length
    return QUEUED
  }

  exec(watch: Watch | null): Job | { readonly reply: Reply } {
    if (this.#isAborted) return { reply: ABORTED }
    const refusal = this.#refusal ?? watch?.refusal
    if (refusal) return { reply: this.#refused(refusal) }
    if (watch?.guard === null) return { reply: NULL_ARRAY }
    const { databases, isMultiLoose } = this.#shared
    const { bucket } = this.#client.target
    const whyNot = this.#whyNotAtomic(watch)
    if (whyNot !== null && (watch !== null || !(isMultiLoose || databases.isCache(bucket))))
      return { reply: this.#refused(whyNot) }
    const parts = this.#queued.map(({ command, words }) => this.#partOf(command, words))
    if (whyNot !== null) return exclusiveJob((execution) => runBatch(parts, execution))
    const plans = parts as readonly CommandPlan[]
    const operations = [...(watch?.guard ? [watch.guard] : []), ...plans.flatMap((plan) => plan.operations)]
    const steps = operations.flatMap((operation) => operation.steps)
    const atomicFeature = operations.find((operation) => operation.atomicFeature)?.atomicFeature
    const reply: CommandPlan['reply'] = (results) => {
      if (watch && results[0]?.status === 'unmet') return NULL_ARRAY
      let at = watch ? 1 : 0
      return plans.map((plan) => {
        const count = plan.operations.reduce((sum, operation) => sum + operation.steps.length, 0)
        return plan.reply(results.slice(at, (at += count)))
      })
    }
    const whole = operations.slice(0, 1).map(({ key }) => ({ key, steps, atomicFeature }))
    const job = jobOf({ operations: whole, reply }, this.#shared)
    const run: Job['run'] = (execution, receiver) =>
      job.run(execution, {
        resolve: (replies) => receiver.resolve(replies),
        reject: (error) => (isRefusal(error) ? receiver.resolve(this.#refused(error)) : receiver.reject(error)),
      })
    return { operations: job.operations, reservedBytes: job.reservedBytes, isExclusive: job.isExclusive, run }
  }

  #refused(refusal: ReplyError): Reply {
    if (this.#count > 0 && this.#count <= REFUSALS_MAX) return Array.from({ length: this.#count }, () => refusal)
    return new ReplyError(`EXECABORT Transaction discarded because of: ${refusal.message.replace(/^ERR /, '')}`)
  }

  #whyNotAtomic(watch: Watch | null): ReplyError | null {
    const { databases } = this.#shared
    const { bucket } = this.#client.target
    // Null stands for a command whose keys are not known in advance.
    const keys = this.#queued.flatMap(({ command, words }): readonly (Buffer | null)[] => {
      if (command.kind === 'key') return keysOf(command, words)
      return command.kind === 'local' ? [] : [command.kind === 'script' ? declaredKeyOf(words) : null]
    })
    if (keys.length > 0 && databases.conflictOf(bucket) === 'lww' && !databases.isCache(bucket))
      return needsAtomic('MULTI', bucket)
    const first = watch?.key ?? keys[0]
    if (watch && watch.bucket !== bucket) return UNWATCHED_KEY
    if (!keys.every((key) => key && first?.equals(key))) return watch ? UNWATCHED_KEY : SEVERAL_KEYS
    if (keys.length <= ATOMIC_KEYS_MAX) return null
    return new ReplyError(`ERR an atomic transaction uses its key at most ${ATOMIC_KEYS_MAX} times`)
  }

  /** As in Redis, a command with bad arguments fails alone. */
  #partOf(command: Queueable, words: Words): Part {
    if (command.kind === 'scan') return (execution) => command.run(words, execution)
    let reply: Reply
    try {
      if (command.kind === 'key') {
        const plan = command.plan(words, this.#shared)
        return command.access === 'write' ? plan : this.#limited(plan)
      }
      if (command.kind === 'script') {
        const key = declaredKeyOf(words)
        return key ? programPlan(keyOf(key), words) : (execution) => runScript(command, words, execution)
      }
      reply = command.run(words, this.#client, this.#shared)
    } catch (error) {
      reply = asReply(error)
    }
    return { operations: [], reply: () => reply }
  }

  /** A reply can be far larger than the value that was read, because HMGET and SRANDMEMBER may repeat a member. */
  #limited(plan: CommandPlan): CommandPlan {
    const reply: CommandPlan['reply'] = (results) => {
      if (this.#readBytes > REPLY_BYTES_MAX) return REPLY_TOO_LARGE
      const read = plan.reply(results)
      this.#readBytes += weightOf(read)
      return read
    }
    return { ...plan, reply }
  }
}

/** Whether nothing was applied, and a retry would fail too. */
function isRefusal(error: unknown): error is ReplyError {
  return error instanceof ReplyError && /^(?:ERR|NOPERM) /.test(error.message)
}

type Part = CommandPlan | Task

/** Each command has its own outcome. Neighbors with few keys run together, and the key queues keep their order. */
async function runBatch(parts: readonly Part[], execution: Execution): Promise<Reply> {
  const size = groupSizeOf(execution.shared)
  const replies: Reply[] = []
  let running: Promise<Reply>[] = []
  let keys = 0
  for (const part of parts) {
    const weight = typeof part === 'function' ? Infinity : part.operations.length
    if (keys + weight > size) {
      replies.push(...(await Promise.all(running)))
      running = []
      keys = 0
    }
    keys += weight
    const reply =
      typeof part === 'function' ? part(execution) : runOperations(part.operations, execution).then(part.reply)
    running.push(reply.catch(asReply))
  }
  return [...replies, ...(await Promise.all(running))]
}
