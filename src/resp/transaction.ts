// The commands between MULTI and EXEC. On one key of an atomic bucket they run as one command of the engine. Anything
// else is refused while it is queued, which aborts the transaction, unless `--resp-loose-multi` makes it a plain batch.
//
// MULTI itself always succeeds. Clients send the whole transaction without waiting, so after a refused MULTI its
// commands would run one by one.

import { STEPS_MAX } from '../service/limits.ts'
import type { ClientState, Execution, KeyCommand, LocalCommand, Plan, ScanCommand, Shared } from './commands/command.ts'
import { needsAtomic } from './databases.ts'
import { exclusiveJob, groupSizeOf, type Job, jobOf, runOperations, type Task } from './execution.ts'
import { COMMAND_BYTES_MAX, TRANSACTION_COMMANDS_MAX } from './limits.ts'
import type { Words } from './parser.ts'
import { asReply, type Reply, ReplyError } from './reply.ts'

const QUEUED: Reply = { status: 'QUEUED' }
const ABORTED = new ReplyError('EXECABORT Transaction discarded because of previous errors.')
/** A command has at most two steps for each key. */
const ATOMIC_KEYS_MAX = STEPS_MAX / 2

type Queueable = KeyCommand | ScanCommand | LocalCommand

export class Transaction {
  readonly #client: ClientState
  readonly #shared: Shared
  #queued: { readonly command: Queueable; readonly words: Words }[] = []
  #bytes = 0
  #key: Buffer | null = null
  #keyCount = 0
  #isBatch = false
  #abort: ReplyError | null = null

  constructor(client: ClientState, shared: Shared) {
    this.#client = client
    this.#shared = shared
  }

  get heldBytes(): number {
    return this.#bytes
  }

  /** Makes EXEC fail with `reply`, unless there is an earlier reason. */
  abort(reply: ReplyError = ABORTED): void {
    this.#abort ??= reply
    this.#queued = []
    this.#bytes = 0
  }

  add(command: Queueable, words: Words, bytes: number): Reply {
    const refusal = this.#refusalOf(command, words, bytes)
    // Many clients show only the reply to EXEC, so it repeats the reason.
    if (refusal !== null)
      this.abort(new ReplyError(`EXECABORT Transaction discarded because of: ${refusal.message.slice('ERR '.length)}`))
    if (this.#abort === null) {
      this.#queued.push({ command, words })
      this.#bytes += bytes
    }
    return refusal ?? QUEUED
  }

  #refusalOf(command: Queueable, words: Words, bytes: number): ReplyError | null {
    if (this.#queued.length >= TRANSACTION_COMMANDS_MAX || this.#bytes + bytes > COMMAND_BYTES_MAX)
      return new ReplyError(
        `ERR a transaction has at most ${TRANSACTION_COMMANDS_MAX} commands and ${COMMAND_BYTES_MAX} bytes`,
      )
    if (command.kind === 'local')
      return command.changesTarget ? new ReplyError('ERR Command not allowed inside a transaction') : null
    const { databases, isMultiLoose } = this.#shared
    const { bucket } = this.#client.target
    let isOneKey = command.kind === 'key'
    for (let at = 1; command.kind === 'key' && at < words.length; at += command.keyStep ?? Infinity) {
      const key = words[at] as Buffer
      isOneKey &&= (this.#key ??= key).equals(key)
      this.#keyCount++
    }
    const isLww = databases.conflictOf(bucket) === 'lww'
    if (isLww || !isOneKey) this.#isBatch = true
    if (isLww && !isMultiLoose) return needsAtomic('MULTI', bucket)
    if (!isOneKey && !isMultiLoose)
      return new ReplyError(
        'ERR MULTI is atomic on one key only, and this transaction uses several; use a pipeline, or start the nodes with --resp-loose-multi to run it as a plain batch',
      )
    if (this.#isBatch || this.#keyCount <= ATOMIC_KEYS_MAX) return null
    return new ReplyError(`ERR an atomic transaction uses its key at most ${ATOMIC_KEYS_MAX} times`)
  }

  /** Throws a `ReplyError` if the transaction was aborted. */
  exec(): Job {
    if (this.#abort !== null) throw this.#abort
    const parts = this.#queued.map(({ command, words }) => this.#partOf(command, words))
    if (this.#isBatch) return exclusiveJob((execution) => runBatch(parts, execution))
    const plans = parts as readonly Plan[]
    const operations = plans.flatMap((plan) => plan.operations)
    const steps = operations.flatMap((operation) => operation.steps)
    const reply: Plan['reply'] = (results) => {
      let at = 0
      return plans.map((plan) => {
        const count = plan.operations.reduce((sum, operation) => sum + operation.steps.length, 0)
        return plan.reply(results.slice(at, (at += count)))
      })
    }
    const whole = operations.slice(0, 1).map(({ key }) => ({ key, steps, atomicFeature: 'MULTI' }))
    return jobOf({ operations: whole, reply }, this.#shared)
  }

  /** As in Redis, a command with bad arguments fails alone. */
  #partOf(command: Queueable, words: Words): Part {
    if (command.kind === 'scan') return (execution) => command.run(words, execution)
    let reply: Reply
    try {
      if (command.kind === 'key') return command.plan(words, this.#shared)
      reply = command.run(words, this.#client, this.#shared)
    } catch (error) {
      reply = asReply(error)
    }
    return { operations: [], reply: () => reply }
  }
}

type Part = Plan | Task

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
