// The state of one client, and the dispatch of its commands. A command changes that state at once, when it is read, so
// later commands of a pipeline see the change while earlier ones are still running.

import { ANONYMOUS } from '../service/access-control.ts'
import { STEP_BYTES_MAX } from '../service/limits.ts'
import type { Caller } from '../service/requests.ts'
import { QUOTED_BYTES_MAX, quoted, wordOf, wrongArity } from './commands/arguments.ts'
import type { ClientState, LocalCommand, Shared } from './commands/command.ts'
import { jointWorkOf } from './commands/joint.ts'
import { countKeys, heapWordsOf, REPORTS } from './commands/plans.ts'
import { scriptJob } from './commands/scripts.ts'
import { hasArity } from './commands/server.ts'
import { UNSUPPORTED } from './commands/table.ts'
import { exclusiveJob, type Job, jobOf } from './execution.ts'
import { NO_AUTH } from './failures.ts'
import { ARGUMENT_OVERHEAD_BYTES } from './limits.ts'
import { LockWaits } from './lock-waits.ts'
import { evictionInstead, overBudget, valueIn } from './oversized.ts'
import type { Parsed, Words } from './parser.ts'
import { asReply, OK, type Reply, ReplyError, ValueTooLarge } from './reply.ts'
import { hasTransactions, type Work } from './several-keys.ts'
import { QueuedTransaction, workOf } from './queued-transaction.ts'
import { Watch } from './watch.ts'

/**
 * What the connection does for a command: it sends a reply at once, or runs a job. With `isLast`, it closes after the
 * reply. `bytes` and `wordCount` give the size of the job's commands, and `work` is what they do in a transaction.
 */
export type Action =
  | { readonly reply: Reply; readonly isLast?: true }
  | { readonly job: Job; readonly bytes: number; readonly wordCount: number; readonly work?: Work | undefined }

export class RespSession {
  readonly client: ClientState
  /** The name of the command that was accepted last. */
  command = ''
  /** The size of its words. In a transaction, it includes all commands since MULTI. */
  requestBytes = 0
  /** The number of keys that it names. In a transaction, it includes all commands since MULTI. */
  requestKeys = 0
  /** The number of scripts that it runs, counted in the same way. */
  requestScripts = 0
  readonly #shared: Shared
  readonly #lockWaits: LockWaits
  #transaction: QueuedTransaction | null = null
  #watch: Watch | null = null

  /** See `LockWaits` for `isAlone`. */
  constructor(id: number, caller: Caller, link: ClientState['link'], shared: Shared, isAlone: () => boolean) {
    this.#lockWaits = new LockWaits(isAlone)
    this.client = newClient(id, caller, link, shared)
    this.#shared = shared
  }

  /** Whether the client has a valid token, or needs none. It turns false again if the token is revoked. */
  get isAuthenticated(): boolean {
    return this.#shared.service.access.allows(this.client.target.principal, 'authenticated')
  }

  /** Whether a command may bypass `accept` if it is plain (`plain-commands.ts`). */
  get takesPlain(): boolean {
    return this.#transaction === null && this.#shared.mode === 'standalone' && this.isAuthenticated
  }

  /** Whether the commands take effect in their order, also on different keys (`pipeline.ts`). */
  get isOrdered(): boolean {
    return !this.#shared.isUnordered && hasTransactions(this.client.target.bucket, this.#shared)
  }

  get heldBytes(): number {
    return this.#transaction?.heldBytes ?? 0
  }

  get heldWords(): number {
    return (this.#transaction?.heldWords ?? 0) + (this.#watch?.heldWords ?? 0)
  }

  isWatching(bucket: string, key: string): boolean {
    return this.#watch?.bucket === bucket && this.#watch.revisions.has(key)
  }

  /** Estimates the work of `accept` for this command, in bytes. It counts towards `ITERATION_BYTES_MAX`. */
  costOf(parsed: Parsed, name: string): number {
    if (parsed.type === 'too-large') return 0
    if (this.#transaction === null) return REPORTS.has(name) ? Infinity : parsed.bytes
    return name === 'exec' ? this.#transaction.heldBytes : parsed.bytes
  }

  /** `name` is `nameOf(parsed)`. */
  accept(parsed: Parsed, name: string): Action {
    this.command = name
    if (this.#transaction === null) this.requestBytes = this.requestKeys = this.requestScripts = 0
    if (parsed.type === 'too-large') {
      const { outline, detail } = parsed
      const refusal = new ValueTooLarge(`ERR ${detail}`)
      return this.#evict(outline, refusal) ?? this.#refuseSupport(outline, refusal)
    }
    const { words, bytes } = parsed
    const wordBytes = bytes - words.length * ARGUMENT_OVERHEAD_BYTES
    this.requestBytes += wordBytes
    const command = this.#shared.commands.get(name)
    if (command === undefined)
      return UNSUPPORTED.has(name)
        ? this.#refuseSupport(words, unknownCommand(words))
        : this.#refuse(unknownCommand(words))
    this.#shared.counters.countCommand(name)
    if (!hasArity(words, command.arity)) return this.#refuse(wrongArity(name), name)
    if (!('isOpen' in command) && !this.isAuthenticated) {
      // The refusal belongs in the audit log.
      this.#shared.service.access.authorize(this.client.target.principal, 'authenticated', {
        operation: 'redis-command',
        client: this.client.target.caller.address,
      })
      return this.#refuse(NO_AUTH, name)
    }
    this.requestKeys += countKeys(command, words)
    if (command.kind === 'script') this.requestScripts++
    const wordCount = heapWordsOf(command, words, bytes)
    try {
      if (command.kind === 'control') return this.#control(name, words, wordCount)
      if (this.#transaction !== null) return { reply: this.#transaction.add(command, words, bytes) }
      if (command.kind === 'local') return { reply: command.run(words, this.client, this.#shared) }
      if (command.kind === 'scan') return { job: exclusiveJob((env) => command.run(words, env)), bytes, wordCount }
      // A program that is too large to send is not encoded first.
      if (wordBytes > STEP_BYTES_MAX && (command.kind === 'script' || command.change))
        throw new ReplyError(`ERR the arguments of '${name}' have at most ${STEP_BYTES_MAX} bytes; nothing was written`)
      const work = this.isOrdered ? workOf([{ command, words }], this.client.target, this.#shared) : undefined
      if (command.kind === 'script')
        return { job: scriptJob(command, words, this.client.target, this.#shared), bytes, wordCount, work }
      const plan = command.plan(words, this.#shared)
      const joint = jointWorkOf(command, words, plan, this.client.target.bucket, this.#shared)
      if (joint !== null) return { job: joint.job, bytes, wordCount, work }
      const refusal = overBudget(valueIn(name, words), this.client.target, this.#shared)
      if (refusal !== null) throw refusal
      return { job: this.#lockWaits.around(plan, jobOf(plan, this.#shared)), bytes, wordCount, work }
    } catch (error) {
      return this.#evict(words, error) ?? { reply: asReply(error) }
    }
  }

  #evict(words: Words, refusal: unknown): Action | null {
    const plan = this.#transaction ? null : evictionInstead(words, refusal, this.client.target, this.#shared)
    return plan && { job: jobOf(plan, this.#shared), bytes: 0, wordCount: 0 }
  }

  /** Refuses a command that Redis would accept. In a transaction, the error is deferred to EXEC. */
  #refuseSupport(words: Words, reply: ReplyError): Action {
    if (this.#transaction === null) return { reply }
    if (this.isAuthenticated) this.#shared.refusals.note(this.command, reply)
    return { reply: this.#transaction.addRefused(words, reply) }
  }

  /** A command that is refused before it could be queued aborts the transaction. */
  #refuse(reply: ReplyError, name?: string): Action {
    this.#transaction?.abort()
    if (name !== 'exec') return { reply }
    this.#transaction = this.#watch = null
    return {
      reply: new ReplyError(`EXECABORT Transaction discarded because of: ${reply.message.replace(/^ERR /, '')}`),
    }
  }

  #control(name: string, words: Words, wordCount: number): Action {
    const transaction = this.#transaction
    const watch = this.#watch
    switch (name) {
      case 'quit':
        return { reply: OK, isLast: true }
      case 'reset':
        this.#transaction = this.#watch = null
        Object.assign(this.client, newClient(this.client.id, this.client.target.caller, this.client.link, this.#shared))
        return { reply: { status: 'RESET' } }
      case 'multi':
        if (transaction !== null) throw new ReplyError('ERR MULTI calls can not be nested')
        this.#transaction = new QueuedTransaction(this.client, this.#shared)
        return { reply: OK }
      case 'watch':
        if (transaction !== null) throw new ReplyError('ERR WATCH inside MULTI is not allowed')
        this.#watch ??= new Watch()
        return { job: exclusiveJob(this.#watch.bodyOf(words)), bytes: 0, wordCount }
      case 'unwatch':
        if (transaction !== null) return { reply: transaction.add(UNWATCH, words, 0) }
        this.#watch = null
        return { reply: OK }
    }
    if (transaction === null) throw new ReplyError(`ERR ${name.toUpperCase()} without MULTI`)
    this.#transaction = this.#watch = null
    if (name === 'discard') return { reply: OK }
    const started = transaction.exec(watch)
    const heldWords = transaction.heldWords + (watch?.heldWords ?? 0)
    const work = watch === null && this.isOrdered ? transaction.work : undefined
    return 'run' in started ? { job: started, bytes: transaction.heldBytes, wordCount: heldWords, work } : started
  }
}

export function nameOf(parsed: Parsed): string {
  return wordOf(parsed.type === 'command' ? parsed.words[0] : parsed.outline[0])
}

/** UNWATCH inside a transaction. It does nothing, because EXEC ends the watch anyway. */
const UNWATCH: LocalCommand = { kind: 'local', arity: 1, run: () => OK }

function newClient(id: number, caller: Caller, link: ClientState['link'], { databases }: Shared): ClientState {
  const target = { principal: ANONYMOUS, bucket: databases.buckets.get(0) as string, caller }
  return { id, link, target, database: 0, protocol: 2, name: null }
}

function unknownCommand([name, ...words]: Words): ReplyError {
  let shown = ''
  for (const word of words) {
    if (shown.length >= QUOTED_BYTES_MAX) break
    shown += `'${quoted(word, QUOTED_BYTES_MAX - shown.length)}' `
  }
  return new ReplyError(`ERR unknown command '${quoted(name)}', with args beginning with: ${shown}`)
}
