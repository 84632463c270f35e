// The commands between MULTI and EXEC. If they use one key of an atomic bucket or a cache, they run as one atomic
// command. On several keys they run as a plain batch where that is allowed, and otherwise as a transaction of the service.
//
// Clients send the whole transaction without waiting, and some hang unless each command is queued and EXEC answers with
// an array. So a refusal appears only in that array, as the reply to every command.

import { STAT } from '../core/atomic/steps.ts'
import { STEPS_MAX, TRANSACTION_KEYS_MAX } from '../service/limits.ts'
import { nameOfKey } from './binary-keys.ts'
import { keyOf } from './commands/arguments.ts'
import type { ClientState, Command, ControlCommand, Execution, CommandPlan, Shared } from './commands/command.ts'
import { jointWorkOf } from './commands/joint.ts'
import { keysOf, programPlan } from './commands/plans.ts'
import { declaredKeyOf, declaredKeysOf, runScript } from './commands/scripts.ts'
import { needsAtomic } from './databases.ts'
import { exclusiveJob, groupSizeOf, type Job, jobOf, jobOnKeys, runOperations, type Task } from './execution.ts'
import { REPLY_TOO_LARGE, TOO_MANY_KEYS } from './failures.ts'
import type { KeyOperation } from './key-operation.ts'
import { COMMAND_BYTES_MAX, REPLY_BYTES_MAX, TRANSACTION_COMMANDS_MAX } from './limits.ts'
import { usesOnlyDeclaredKeys } from './lua/declared-keys.ts'
import type { Words } from './parser.ts'
import { asReply, attempt, NULL_ARRAY, type Reply, ReplyError, weightOf } from './reply.ts'
import { hasTransactions, olderMembersOf, runTransaction } from './several-keys.ts'
import { OTHER_DATABASE, type Watch } from './watch.ts'

const QUEUED: Reply = { status: 'QUEUED' }
const ABORTED = new ReplyError('EXECABORT Transaction discarded because of previous errors.')
const TOO_LARGE = new ReplyError(
  `ERR a transaction has at most ${TRANSACTION_COMMANDS_MAX} commands and ${COMMAND_BYTES_MAX} bytes`,
)
const AS_BATCH =
  'use a pipeline or a cache database, or start the nodes with --resp-loose-multi to run it as a plain batch'
const HAS_SCAN = new ReplyError(`ERR MULTI cannot be atomic with a scan, a flush or SCRIPT; ${AS_BATCH}`)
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
    if (watch?.isIncomplete) return { reply: NULL_ARRAY }
    const { databases, isMultiLoose } = this.#shared
    const { bucket } = this.#client.target
    if (watch && watch.bucket !== bucket) return { reply: this.#refused(OTHER_DATABASE) }
    const whyNot = this.#whyNotOnOneKey(watch)
    if (whyNot !== null && watch === null && (isMultiLoose || databases.isCache(bucket))) {
      const parts = this.#queued.map(({ command, words }) => this.#partOf(command, words, true))
      return exclusiveJob((execution) => runBatch(parts, execution))
    }
    if (whyNot !== HAS_SCAN && hasTransactions(bucket, this.#shared)) {
      const areKeysKnown = this.#queued.every(
        ({ command, words }) => command.kind !== 'script' || usesOnlyDeclaredKeys(words, this.#shared),
      )
      if (whyNot !== null || !areKeysKnown) return this.#onSeveralKeys(watch, areKeysKnown)
    }
    return whyNot === null ? this.#onOneKey(watch) : { reply: this.#refused(whyNot) }
  }

  #onSeveralKeys(watch: Watch | null, areKeysKnown: boolean): Job | { readonly reply: Reply } {
    const { principal, bucket } = this.#client.target
    const mayWrite = this.#shared.service.access.allows(principal, 'write', bucket)
    const [named, declared] = [new Set(watch?.revisions.keys()), new Set<string>()]
    const commands: Words[] = []
    let isWrite = watch !== null
    // Undefined stands for the reply of a command that runs in the transaction.
    const replies = this.#queued.map(({ command, words }) => {
      if (command.kind === 'local') return attempt(() => command.run(words, this.#client, this.#shared))
      try {
        if (command.kind === 'key') for (const word of keysOf(command, words)) named.add(keyOf(word))
        else for (const key of declaredKeysOf(words)) declared.add(key)
      } catch (error) {
        return asReply(error)
      }
      isWrite ||= command.access === 'write' && (command.kind === 'key' || mayWrite)
      return void commands.push(words)
    })
    if (named.size > TRANSACTION_KEYS_MAX)
      return { reply: this.#refused(watch ? TOO_MANY_KEYS : new ReplyError(`${TOO_MANY_KEYS.message}; ${AS_BATCH}`)) }
    const keys = [...named.union(declared)]
    const task: Task = async (execution) => {
      const results = (
        await runTransaction({ commands, keys, isWrite, watched: watch?.revisions }, execution)
      )?.values()
      return results
        ? replies.map((reply) => (reply === undefined ? (results.next().value as Reply) : reply))
        : NULL_ARRAY
    }
    return this.#refusing(areKeysKnown ? jobOnKeys(keys, task, this.#shared) : exclusiveJob(task))
  }

  #onOneKey(watch: Watch | null): Job {
    const plans = this.#queued.map(({ command, words }) => this.#partOf(command, words, false) as CommandPlan)
    const guards = Array.from(watch?.revisions ?? [], ([key, revision]): KeyOperation => ({
      key,
      steps: [{ ...STAT, condition: 'revision', versions: [revision] }],
      atomicFeature: 'WATCH',
    }))
    const operations = [...guards, ...plans.flatMap((plan) => plan.operations)]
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
    return this.#refusing(jobOf({ operations: whole, reply }, this.#shared))
  }

  /** Makes a refusal of the whole job the reply to every command. */
  #refusing(job: Job): Job {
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

  #whyNotOnOneKey(watch: Watch | null): ReplyError | null {
    const { databases } = this.#shared
    const { bucket } = this.#client.target
    // Null stands for a command whose keys are not known in advance.
    const keys = this.#queued.flatMap(({ command, words }): readonly (Buffer | null)[] => {
      if (command.kind === 'key') return keysOf(command, words)
      return command.kind === 'local' ? [] : [command.kind === 'script' ? declaredKeyOf(words) : null]
    })
    if (keys.length > 0 && databases.conflictOf(bucket) === 'lww' && !databases.isCache(bucket))
      return needsAtomic('MULTI', bucket)
    if (this.#queued.some(({ command }) => command.kind === 'scan')) return HAS_SCAN
    const names = new Set([...(watch?.revisions.keys() ?? []), ...keys.map((key) => key && nameOfKey(key))])
    if (names.size > 1 || names.has(null)) {
      const older = olderMembersOf(bucket, this.#shared)
      if (older === null) return UNWATCHED_KEY
      return new ReplyError(
        `ERR MULTI is atomic on one key only until every member has a newer version of Quorate; upgrade these first: ${older.join(', ')}${watch ? '' : `; or ${AS_BATCH}`}`,
      )
    }
    if (keys.length <= ATOMIC_KEYS_MAX) return null
    return new ReplyError(`ERR an atomic transaction uses its key at most ${ATOMIC_KEYS_MAX} times`)
  }

  /** As in Redis, a command with bad arguments fails alone. */
  #partOf(command: Queueable, words: Words, isInBatch: boolean): Part {
    if (command.kind === 'scan') return (execution) => command.run(words, execution)
    let reply: Reply
    try {
      if (command.kind === 'key') {
        const plan = command.plan(words, this.#shared)
        const joint = jointWorkOf(command, words, this.#client.target.bucket, this.#shared)
        return joint?.task ?? (command.access === 'write' ? plan : this.#limited(plan))
      }
      if (command.kind === 'script') {
        const key = declaredKeyOf(words)
        const mayAddKeys =
          isInBatch &&
          hasTransactions(this.#client.target.bucket, this.#shared) &&
          !usesOnlyDeclaredKeys(words, this.#shared)
        return key && !mayAddKeys ? programPlan(keyOf(key), words) : (execution) => runScript(command, words, execution)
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
  return error instanceof ReplyError && /^(?:ERR|NOPERM|TOOLARGE) /.test(error.message)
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
