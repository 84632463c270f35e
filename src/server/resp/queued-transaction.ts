// The commands between MULTI and EXEC. If they use one key of an atomic bucket or a cache, they run as one atomic
// command. On several keys they run as a plain batch where that is allowed, and otherwise as a transaction of the
// service. A library's bulk call that is too large for that runs key by key.
//
// Clients send the whole transaction without waiting, and some hang unless each command is queued and EXEC answers with
// an array. So a refusal appears only in that array: in a batch as the reply to the refused command, and otherwise as
// the reply to every command.

import { type Bulk, BULK_PUTS_MIN, bulkOf } from '../../extensions/key-commands/model/bulk.ts'
import { STAT } from '../../extensions/key-commands/model/steps.ts'
import { STEPS_MAX, TRANSACTION_KEYS_MAX } from '../service/limits.ts'
import { nameOfKey } from '../../support/binary-keys.ts'
import { keyOf, wordOf } from './commands/arguments.ts'
import type {
  ClientState,
  Command,
  ControlCommand,
  JobEnv,
  CommandPlan,
  LocalCommand,
  Shared,
} from './commands/command.ts'
import { jointWorkOf } from './commands/joint.ts'
import { heapWordsOf, keysOf, programPlan, REPORTS, writing } from './commands/plans.ts'
import { declaredKeyOf, declaredKeysOf, runScript } from './commands/scripts.ts'
import { needsAtomic } from './databases.ts'
import {
  concurrentJob,
  exclusiveJob,
  groupSizeOf,
  isCostly,
  type Job,
  jobOnKeys,
  reservedBytesOf,
  runOperations,
  type JobBody,
} from './execution.ts'
import { mayWorkKeyByKey, OverQuota, TOO_MANY_KEYS } from './failures.ts'
import { joinSteps } from './joined-steps.ts'
import { isRead, type KeyOperation, type Result, type Target } from './key-operation.ts'
import {
  ARGUMENT_OVERHEAD_BYTES,
  COMMAND_BYTES_MAX,
  PIPELINE_GROUP_KEYS_MAX,
  TRANSACTION_COMMANDS_MAX,
  WINDOW_OPERATIONS,
} from './limits.ts'
import { usesOnlyDeclaredKeys } from './lua/declared-keys.ts'
import { evictionInstead, overBudget, valueIn } from './oversized.ts'
import type { Words } from './parser.ts'
import { PartialReply, type PendingReply } from './partial-reply.ts'
import { asReply, attempt, NULL_ARRAY, OrdinaryError, type Reply, ReplyError } from './reply.ts'
import { payerOf } from './script-payer.ts'
import { hasTransactions, runTransaction, type Work } from './several-keys.ts'
import { OTHER_DATABASE, type Watch } from './watch.ts'

const QUEUED: Reply = { status: 'QUEUED' }
const ABORTED = new OrdinaryError('EXECABORT Transaction discarded because of previous errors.')
const TOO_LARGE = new ReplyError(
  `ERR a transaction has at most ${TRANSACTION_COMMANDS_MAX} commands and ${COMMAND_BYTES_MAX} bytes`,
)
const AS_BATCH =
  'use a pipeline or a cache database, or start the nodes with --resp-loose-multi to run it as a plain batch'
const HAS_SCAN = new ReplyError(`ERR MULTI cannot be atomic with a scan, a flush or SCRIPT; ${AS_BATCH}`)
const UNWATCHED_KEY = new ReplyError('ERR a transaction can use only the one key that it watches')
/** A command has at most two steps for each key. */
const ATOMIC_KEYS_MAX = STEPS_MAX / 2
/** The most commands for which a refused EXEC repeats the error. A longer transaction gets a single error. */
const REFUSALS_MAX = 10 * TRANSACTION_COMMANDS_MAX

type Queueable = Exclude<Command, ControlCommand>

interface Queued {
  readonly command: Queueable
  readonly words: Words
  /** Set if the command is too large or not supported. Only a batch runs without it. */
  readonly refusal?: ReplyError
}

/** Stands in for an unsupported command, whose first argument counts as its key. It never runs. */
const UNSUPPORTED_COMMAND = writing(-1, () => planWith(null))

/** How EXEC runs the commands. */
type Path =
  | { readonly type: 'by-key' }
  | { readonly type: 'plain-batch' }
  | { readonly type: 'several-keys'; readonly areKeysKnown: boolean; readonly bulk: Bulk | null }
  | { readonly type: 'refused'; readonly refusal: ReplyError }

/** Why the commands cannot run as one atomic command on one key, and the reply if no other path takes them. */
interface Obstacle {
  readonly cause: 'lww-database' | 'scan' | 'several-keys' | 'too-many-uses'
  readonly refusal: ReplyError
}

export class QueuedTransaction {
  #heldBytes = 0
  #heldWords = 0
  readonly #client: ClientState
  readonly #shared: Shared
  #queued: Queued[] = []
  #count = 0
  #isAborted = false
  #refusal: ReplyError | null = null

  constructor(client: ClientState, shared: Shared) {
    this.#client = client
    this.#shared = shared
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  get heldWords(): number {
    return this.#heldWords
  }

  /** Undefined if the commands cannot share a transaction with others. */
  get work(): Work | undefined {
    const work = workOf(this.#queued, this.#client.target, this.#shared)
    return work && { ...work, keys: [...new Set(work.keys)], isMulti: true }
  }

  /** Aborts the transaction after a command that Redis would not queue either. */
  abort(): void {
    this.#isAborted = true
    this.#refuse(ABORTED)
  }

  add(command: Queueable, words: Words, bytes: number): Reply {
    return this.#add({ command, words }, bytes)
  }

  /** Queues a command that cannot run. `words` may be the parser's outline of it. */
  addRefused(words: Words, refusal: ReplyError): Reply {
    const command = this.#shared.commands.get(wordOf(words[0])) ?? UNSUPPORTED_COMMAND
    if (command.kind === 'control') return this.#refuse(refusal)
    const bytes = words.reduce((sum, word) => sum + word.length + ARGUMENT_OVERHEAD_BYTES, 0)
    return this.#add({ command, words, refusal }, bytes)
  }

  exec(watch: Watch | null): Job | { readonly reply: Reply } {
    if (this.#isAborted) return { reply: ABORTED }
    const refusal = this.#refusal ?? watch?.refusal
    if (refusal) return { reply: this.#refused(refusal) }
    if (watch?.isIncomplete) return { reply: NULL_ARRAY }
    if (watch && watch.bucket !== this.#client.target.bucket) return { reply: this.#refused(OTHER_DATABASE) }
    const path = this.#pathOf(watch)
    switch (path.type) {
      case 'by-key':
        return this.#onEachKey(watch)
      case 'several-keys':
        return this.#onSeveralKeys(watch, path.areKeysKnown, path.bulk)
      case 'plain-batch':
        return this.#asPlainBatch()
      case 'refused':
        return { reply: this.#refused(path.refusal) }
    }
  }

  #add(queued: Queued, bytes: number): Reply {
    const { command, words } = queued
    if (this.#refusal !== null) return this.#refuse(this.#refusal)
    const isTooLarge = this.#count >= TRANSACTION_COMMANDS_MAX || this.#heldBytes + bytes > COMMAND_BYTES_MAX
    if (isTooLarge) return this.#refuse(TOO_LARGE)
    if (command.kind === 'local' && command.changesTarget)
      return this.#refuse(new ReplyError('ERR Command not allowed inside a transaction'))
    this.#queued.push(queued)
    this.#count++
    this.#heldBytes += bytes
    this.#heldWords += heapWordsOf(command, words, bytes)
    return QUEUED
  }

  /** Answers QUEUED, and makes EXEC refuse all commands. */
  #refuse(refusal: ReplyError): Reply {
    this.#refusal ??= refusal
    this.#queued = []
    this.#heldBytes = 0
    this.#heldWords = 0
    this.#count++
    return QUEUED
  }

  #allowsPlainBatch(watch: Watch | null): boolean {
    const { databases, isMultiLoose } = this.#shared
    return watch === null && (isMultiLoose || databases.isCache(this.#client.target.bucket))
  }

  #pathOf(watch: Watch | null): Path {
    const { bucket } = this.#client.target
    const obstacle = this.#obstacleOf(watch)
    const refusal = this.#queued.find((queued) => queued.refusal)?.refusal
    if (refusal !== undefined) {
      // A lone command has no others to be atomic with.
      const isBatch = this.#allowsPlainBatch(watch) && (obstacle !== null || this.#count === 1)
      return isBatch ? { type: 'plain-batch' } : { type: 'refused', refusal }
    }
    if (obstacle === null) {
      // A script that declares one key may still use others.
      const needsCopies =
        hasTransactions(bucket, this.#shared) &&
        (!this.#areKeysKnown() || this.#mayUseLostKey() || (watch !== null && this.#shared.databases.isStandby(bucket)))
      return needsCopies ? { type: 'several-keys', areKeysKnown: false, bulk: null } : { type: 'by-key' }
    }
    if (this.#allowsPlainBatch(watch)) return { type: 'plain-batch' }
    if (obstacle.cause === 'scan' || !hasTransactions(bucket, this.#shared))
      return { type: 'refused', refusal: obstacle.refusal }
    const bulk = watch === null ? this.#bulk() : null
    if (bulk === 'oversized') return { type: 'by-key' }
    return { type: 'several-keys', areKeysKnown: this.#areKeysKnown(), bulk }
  }

  #bulk(): Bulk | null {
    if (this.#heldWords < 2 * BULK_PUTS_MIN || this.#queued.some(({ command }) => command.kind !== 'key')) return null
    const operations = this.#queued.flatMap((queued) => (this.#partOf(queued, 'by-key') as CommandPlan).operations)
    const areReads = this.#queued.every(({ command }) => command.kind === 'key' && command.access === 'readonly')
    return bulkOf(operations, areReads, { keysMax: TRANSACTION_KEYS_MAX, bytesMax: this.#shared.limits.valueBytesMax })
  }

  /**
   * Whether damage may have destroyed the transaction's key. The commands must then run on a copy of the key, because
   * only that tells for each command whether it needs a lost value.
   */
  #mayUseLostKey(): boolean {
    const [key] = this.#queued.values().flatMap(({ command, words }) => keysUsedBy(command, words))
    return key ? this.#shared.node.damagedAtMs(this.#client.target.bucket, nameOfKey(key)) > 0 : false
  }

  #areKeysKnown(): boolean {
    return this.#queued.every(
      ({ command, words }) => command.kind !== 'script' || usesOnlyDeclaredKeys(words, this.#shared),
    )
  }

  #asPlainBatch(): Job {
    const parts = this.#queued.map((queued) => this.#partOf(queued, 'plain-batch'))
    const mayScan = this.#queued.some(({ command }) => command.kind === 'scan')
    return exclusiveJob((env) => runBatch(parts, env, mayScan))
  }

  #onSeveralKeys(watch: Watch | null, areKeysKnown: boolean, bulk: Bulk | null): Job | { readonly reply: Reply } {
    const { principal, bucket } = this.#client.target
    const mayWrite = this.#shared.databases.mayWrite(bucket, principal)
    const named = new Set(watch?.revisions.keys())
    const declared = new Set<string>()
    const commands: Words[] = []
    // Watched keys are locked, as for a write. A standby allows no locks, so there they are checked after the reads.
    let isWrite = watch !== null && !this.#shared.databases.isStandby(bucket)
    // A null plan marks a command that goes into `commands`, and gets its reply from `runTransaction`.
    const plans = this.#queued.map(({ command, words }) => {
      if (command.kind === 'local') return this.#localPlanOf(command, words)
      try {
        if (command.kind === 'key') for (const word of keysOf(command, words)) named.add(keyOf(word))
        else for (const key of declaredKeysOf(words)) declared.add(key)
      } catch (error) {
        return planWith(asReply(error))
      }
      isWrite ||= command.access === 'write' && (command.kind === 'key' || mayWrite)
      commands.push(words)
      return null
    })
    if (named.size > TRANSACTION_KEYS_MAX) {
      const refusal = watch ? TOO_MANY_KEYS : new ReplyError(`${TOO_MANY_KEYS.message}; ${AS_BATCH}`)
      return { reply: this.#refused(refusal) }
    }
    const keys = [...named.union(declared)]
    const hasFallback = bulk === 'wide' || bulk === 'wide-puts'
    const body: JobBody = async (env) => {
      const watched = isWrite ? watch?.revisions : undefined
      const work = { commands, keys, isWrite, watched, onlyOverwrites: bulk === 'puts', hasFallback }
      let replies
      try {
        replies = await runTransaction(work, env)
      } catch (error) {
        // A quota would refuse some of the single puts too, and leave the others.
        const isFinal = bulk === 'wide-puts' && error instanceof OverQuota
        if (hasFallback && !isFinal && mayWorkKeyByKey(error)) return this.#byKey(null).body(env)
        throw error
      }
      if (replies === null || (!isWrite && (await watch?.hasChanged(env)))) return NULL_ARRAY
      const results = replies.values()
      const pending = plans.map((plan) => pendingOf(plan ?? planWith(results.next().value as Reply), []))
      return buildAll(pending, env)
    }
    // A body that may go on key by key must not hold their queues.
    const job = areKeysKnown && !hasFallback ? jobOnKeys(keys, body, this.#shared) : exclusiveJob(body)
    return this.#refusing(job)
  }

  #onEachKey(watch: Watch | null): Job {
    const { body, wholes } = this.#byKey(watch)
    const reservedBytes = reservedBytesOf(wholes, this.#shared)
    return this.#refusing(wholes.length > 1 ? exclusiveJob(body) : concurrentJob(body, wholes.length, reservedBytes))
  }

  /** Joins the steps on each key into one operation. There is one key, or none, unless the MULTI is a bulk call. */
  #byKey(watch: Watch | null): { readonly body: JobBody; readonly wholes: readonly KeyOperation[] } {
    const plans = this.#queued.map((queued) => this.#partOf(queued, 'by-key') as CommandPlan)
    const guards = Array.from(watch?.revisions ?? [], ([key, revision]): KeyOperation => ({
      key,
      steps: [{ ...STAT, condition: 'revision', versions: [revision] }],
      atomicFeature: 'WATCH',
    }))
    const byKey = Map.groupBy([...guards, ...plans.flatMap((plan) => plan.operations)], ({ key }) => key)
    const wholes = Array.from(byKey, ([key, operations]) => {
      const atomicFeature = operations.find((operation) => operation.atomicFeature)?.atomicFeature
      return { key, ...joinSteps(operations, this.#shared), atomicFeature }
    })
    const body: JobBody = async (env) => {
      const all = (await runOperations(wholes, env, undefined, WINDOW_OPERATIONS)).values()
      const next = (results: Iterator<Result> | undefined, { steps }: KeyOperation): Result[] =>
        steps.map(() => results?.next().value as Result)
      const resultsOf = new Map(wholes.map((whole) => [whole.key, whole.marked(next(all, whole)).values()]))
      const resultsIn = (operations: readonly KeyOperation[]): Result[] =>
        operations.flatMap((one) => next(resultsOf.get(one.key), one))
      if (resultsIn(guards)[0]?.status === 'unmet') return NULL_ARRAY
      return buildAll(
        plans.map((plan) => pendingOf(plan, resultsIn(plan.operations))),
        env,
      )
    }
    return { body, wholes }
  }

  /** Makes a refusal of the whole job the reply to every command. */
  #refusing(job: Job): Job {
    const run: Job['run'] = (env, receiver) =>
      job.run(env, {
        resolve: (replies) => receiver.resolve(replies),
        reject: (error) => (isRefusal(error) ? receiver.resolve(this.#refused(error)) : receiver.reject(error)),
      })
    return { operations: job.operations, reservedBytes: job.reservedBytes, isExclusive: job.isExclusive, run }
  }

  #refused(refusal: ReplyError): Reply {
    if (this.#count > 0 && this.#count <= REFUSALS_MAX) return Array.from({ length: this.#count }, () => refusal)
    return new ReplyError(`EXECABORT Transaction discarded because of: ${refusal.message.replace(/^ERR /, '')}`)
  }

  #obstacleOf(watch: Watch | null): Obstacle | null {
    const { databases } = this.#shared
    const { bucket } = this.#client.target
    const keys = this.#queued.flatMap(({ command, words }) => keysUsedBy(command, words))
    if (keys.length > 0 && databases.conflictOf(bucket) === 'lww' && !databases.isCache(bucket))
      return { cause: 'lww-database', refusal: needsAtomic('MULTI', bucket) }
    if (this.#queued.some(({ command }) => command.kind === 'scan')) return { cause: 'scan', refusal: HAS_SCAN }
    const names = new Set<string | null>(watch?.revisions.keys())
    for (const key of keys) if (names.size <= 1) names.add(key === null ? null : nameOfKey(key))
    if (names.size > 1 || names.has(null)) return { cause: 'several-keys', refusal: UNWATCHED_KEY }
    if (keys.length <= ATOMIC_KEYS_MAX) return null
    const refusal = new ReplyError(`ERR an atomic transaction uses its key at most ${ATOMIC_KEYS_MAX} times`)
    return { cause: 'too-many-uses', refusal }
  }

  /** Returns the plan or body of one queued command. As in Redis, a command with bad arguments fails alone. */
  #partOf({ command, words, refusal }: Queued, path: 'by-key' | 'plain-batch'): Part {
    const { target } = this.#client
    const { bucket } = target
    const mayEvict = path === 'plain-batch' || this.#count === 1
    try {
      if (refusal !== undefined) throw refusal
      if (command.kind === 'scan') return (env) => command.run(words, env)
      if (command.kind === 'key') {
        const plan = command.plan(words, this.#shared)
        const tooLarge = mayEvict && overBudget(valueIn(wordOf(words[0]), words), target, this.#shared)
        if (tooLarge) throw tooLarge
        const joint = path === 'plain-batch' ? jointWorkOf(command, words, plan, bucket, this.#shared) : null
        return joint?.body ?? plan
      }
      if (command.kind === 'script') {
        const key = declaredKeyOf(words)
        const mayAddKeys =
          path === 'plain-batch' && hasTransactions(bucket, this.#shared) && !usesOnlyDeclaredKeys(words, this.#shared)
        if (key && !mayAddKeys) return programPlan(keyOf(key), words, { payer: payerOf(target, this.#shared) })
        return (env) => runScript(command, words, env)
      }
      return this.#localPlanOf(command, words)
    } catch (error) {
      return (mayEvict && evictionInstead(words, error, target, this.#shared)) || planWith(asReply(error))
    }
  }

  /**
   * Plans a command that this node answers itself. A report such as INFO runs when its reply is built. Any other
   * command runs now, because it may change the connection's state.
   */
  #localPlanOf(command: LocalCommand, words: Words): CommandPlan {
    if (!REPORTS.has(wordOf(words[0]))) return planWith(attempt(() => command.run(words, this.#client, this.#shared)))
    const client = { ...this.#client }
    return { operations: [], reply: () => command.run(words, client, this.#shared), isCostly: true }
  }
}

/** What the commands do in a pipeline's group. Undefined unless they all use keys, and few enough for a group. */
export function workOf(queued: readonly Queued[], { principal, bucket }: Target, shared: Shared): Work | undefined {
  const keys: string[] = []
  let isWrite = false
  for (const { command, words } of queued) {
    if (command.kind !== 'key' && command.kind !== 'script') return undefined
    const used = command.kind === 'key' ? keysOf(command, words) : declaredKeysOf(words)
    if (keys.length + used.length > PIPELINE_GROUP_KEYS_MAX) return undefined
    for (const key of used) keys.push(typeof key === 'string' ? key : nameOfKey(key))
    isWrite ||= command.access === 'write' && (command.kind === 'key' || shared.databases.mayWrite(bucket, principal))
  }
  return { commands: queued.map(({ words }) => words), keys, isWrite }
}

/** The keys that a command uses. Null stands for keys that are not known in advance. */
function keysUsedBy(command: Queueable, words: Words): readonly (Buffer | null)[] {
  if (command.kind === 'key') return keysOf(command, words)
  if (command.kind === 'local') return []
  if (command.kind === 'script') return [declaredKeyOf(words)]
  return [null]
}

/** The plan of a command whose reply is known. */
function planWith(reply: Reply): CommandPlan {
  return { operations: [], reply: () => reply }
}

function pendingOf(plan: CommandPlan, results: readonly Result[]): PendingReply {
  const { operations } = plan
  const isReport = operations.length === 0 && plan.isCostly === true
  return {
    isCostly: isCostly(plan, results),
    isRead: isReport || (operations.length > 0 && operations.every(({ steps }) => steps.every(isRead))),
    build: () => plan.reply(results),
  }
}

async function buildAll(pending: readonly PendingReply[], env: JobEnv): Promise<Reply> {
  using partial = new PartialReply(env)
  return await partial.buildAll(pending)
}

/** Whether nothing was applied, and a retry would fail too. */
function isRefusal(error: unknown): error is ReplyError {
  return error instanceof ReplyError && /^(?:ERR|NOPERM|TOOLARGE) /.test(error.message)
}

type Part = CommandPlan | JobBody

/**
 * Runs the commands as a plain batch, which is not atomic: each command has its own outcome. Consecutive commands with
 * few keys run concurrently, and the key queues keep their order on each key. Once the reply is too large, no script or
 * scan starts, because its reply could not be dropped afterwards.
 */
async function runBatch(parts: readonly Part[], env: JobEnv, mayScan: boolean): Promise<Reply> {
  using partial = new PartialReply(env, mayScan)
  const size = groupSizeOf(env.shared)
  const replies: Reply[] = []
  let group: CommandPlan[] = []
  let keys = 0
  const runGroup = async (): Promise<void> => {
    const pending = await Promise.all(group.map((plan) => runPlan(plan, env)))
    replies.push(...(await partial.buildAll(pending)))
    group = []
    keys = 0
  }
  for (const part of parts) {
    if (typeof part === 'function') {
      await runGroup()
      replies.push(partial.refusal ?? partial.keep(await part(env).catch(asReply)))
      continue
    }
    if (keys + part.operations.length > size) await runGroup()
    keys += part.operations.length
    group.push(part)
  }
  await runGroup()
  return replies
}

async function runPlan(plan: CommandPlan, env: JobEnv): Promise<PendingReply> {
  try {
    return pendingOf(plan, await runOperations(plan.operations, env))
  } catch (error) {
    return pendingOf(planWith(asReply(error)), [])
  }
}
