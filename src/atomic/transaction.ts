// Runs one transaction on its coordinator: locks the anchor, locks the other keys, computes the writes, decides at the
// anchor, and releases the keys in the background (`core/atomic/lock.ts`). It starts over, as a new attempt, whenever an
// attempt certainly did not commit.
//
// Invariants: an attempt waits for a lock only while it holds nothing but smaller keys, so attempts cannot deadlock.
// Nothing is released after a decision with an unknown outcome.

import type { TransactionTooLarge } from '../coordinator/operations.ts'
import type { KeyPlan } from '../coordinator/plan.ts'
import { isSmallerCollection } from '../core/atomic/collections.ts'
import { type Lock, LOCK_ID_BYTES, NO_WRITES, type Write } from '../core/atomic/lock.ts'
import { aged, asRetry, type Command } from '../core/atomic/proposal.ts'
import { afterExpiry, type Cell, type Cells, EMPTY, GET, STAT, type StepResult } from '../core/atomic/steps.ts'
import type { Eventually } from '../core/receiver.ts'
import type { CommandReply } from '../protocol/atomic-messages.ts'
import type { ProposalBatchDeps } from './batch.ts'
import type { Locks } from './locks.ts'

export interface TransactionDeps extends Pick<ProposalBatchDeps, 'clock' | 'random' | 'nowMs' | 'background'> {
  readonly locks: Locks
}

export interface TransactionBody extends Pick<Command, 'token' | 'ageMs'> {
  /** Sorted, and without duplicates. */
  readonly keys: readonly string[]
  /** The keys whose contents `compute` uses. The others get an empty one. */
  readonly reads: ReadonlySet<string>
  /** Whether `compute` may store a new value. */
  readonly mayAddData: boolean
  /** The limit on each value, and on all new values together. */
  readonly valueBytesMax: number
  /** Whether `compute` fails whatever the keys that are missing from `cells` hold. It then needs none of them. */
  failsOn(cells: Cells): boolean
  /** Runs once for each attempt. `cells` are the keys' next states, and `verdict` is what a retry will get. */
  compute(
    cells: Cells,
    nowMs: number,
  ): Eventually<{ readonly cells: Cells; readonly verdict: number } | TransactionTooLarge>
}

/** `decided`: the last computation has taken effect. `replayed`: one under the same token had. */
export type TransactionEnd =
  | { readonly type: 'decided' | 'replayed'; readonly verdict: number; readonly reply: CommandReply }
  | { readonly type: 'failed'; readonly reply: CommandReply }
  | TransactionTooLarge

export const READ_BYTES_MAX: number = 16 * 2 ** 20
export const READS_TOO_LARGE: TransactionTooLarge = {
  type: 'transaction-too-large',
  detail: `a transaction reads at most ${READ_BYTES_MAX} bytes`,
}
/** The anchor's value and the writes in its lock must fit into one peer message. */
const ANCHOR_BYTES_MAX = 20 * 2 ** 20
/** Keys are locked in groups whose values cannot exceed this. */
const GROUP_BYTES_MAX = 64 * 2 ** 20
/**
 * After a conflict, a transaction with more keys than this waits only for those that it found locked, since locking all
 * in turn would take too long. It does that for a few attempts, so that it cannot starve.
 */
const KEYS_IN_TURN_MAX = 16
const SELECTIVE_ATTEMPTS_MAX = 3
/** How often a transaction starts over after a command whose outcome is unknown. */
const LOSSES_MAX = 3

/** The state of one attempt. */
interface Attempt {
  readonly lock: Lock
  readonly cells: Map<string, Cell>
  /** The keys that have or may get the lock. */
  readonly held: string[]
  readBytes: number
  releasing: Promise<void> | null
}

export class Transaction {
  readonly #deps: TransactionDeps
  readonly #plan: KeyPlan
  readonly #body: TransactionBody
  readonly #startedAt: number
  /** The keys that an earlier attempt found locked. */
  readonly #contended = new Set<string>()
  #attempts = 0
  #losses = 0
  /** The refusal of a key whose replicas are full. Later attempts take their locks anyway, but must not add data. */
  #full: CommandReply | null = null
  /** Whether the decision of an earlier attempt may take effect. */
  #isInDoubt = false

  /** `plan` is the anchor's. */
  constructor(deps: TransactionDeps, plan: KeyPlan, body: TransactionBody) {
    this.#deps = deps
    this.#plan = plan
    this.#body = body
    this.#startedAt = deps.clock.monotonic()
  }

  async run(): Promise<TransactionEnd> {
    const { locks, background } = this.#deps
    for (;;) {
      const attempt: Attempt = { lock: this.#newLock(), cells: new Map(), held: [], readBytes: 0, releasing: null }
      const id = attempt.lock.attempt
      locks.running.add(id)
      const end = await this.#attempt(attempt).finally(() =>
        background(Promise.resolve(attempt.releasing).then(() => void locks.running.delete(id))),
      )
      if (end.type !== 'failed') return end
      if (!this.#startsOver(end.reply)) return { type: 'failed', reply: { ...end.reply, mayApply: this.#isInDoubt } }
    }
  }

  #startsOver(reply: CommandReply): boolean {
    if (this.#deps.clock.monotonic() >= this.#plan.deadlineAt - this.#plan.options.timeoutMs / 20) return false
    // Only a token lets the next attempt find out whether the last one committed.
    if (this.#isInDoubt && this.#body.token === null) return false
    if (reply.verdict === 'storage-full' && this.#full === null) {
      this.#full = reply
      return true
    }
    return (
      reply.verdict === 'locked' || (reply.verdict === 'no-quorum' && reply.mayApply && ++this.#losses <= LOSSES_MAX)
    )
  }

  #newLock(): Lock {
    const { clock, random } = this.#deps
    const { self, name, deadlineAt } = this.#plan
    return {
      attempt: Buffer.from(random.bytes(LOCK_ID_BYTES)).toString('hex'),
      anchor: name.key,
      owner: self,
      lockedAtMs: 0,
      patienceMs: Math.max(0, Math.ceil(deadlineAt - clock.monotonic())),
      writes: NO_WRITES,
    }
  }

  async #attempt(attempt: Attempt): Promise<TransactionEnd> {
    const { locks } = this.#deps
    const { name } = this.#plan
    const { lock } = attempt
    const abandon = (): void => void (attempt.releasing = locks.release(name.bucket, lock, attempt.held))
    let prepared
    try {
      prepared = (await this.#lockAll(attempt)) ?? (await this.#compute(attempt))
    } catch (error) {
      abandon()
      throw error
    }
    if ('type' in prepared) {
      abandon()
      return prepared
    }
    const { writes, verdict, needsSpace } = prepared
    const { token } = this.#body
    const decided = { ...lock, writes }
    const locking = { action: 'decide', key: lock.anchor, lock: decided, needsSpace, verdict } as const
    const reply = await locks.send(this.#plan, name.bucket, { steps: [STAT], token, ageMs: 0, locking })
    if (reply.verdict === 'done' && reply.results[0]?.status !== 'unmet') {
      const hasRecord = writes.size > Number(writes.has(lock.anchor))
      attempt.releasing = locks.release(name.bucket, decided, attempt.held.slice(hasRecord ? 0 : 1))
      return { type: 'decided', verdict, reply }
    }
    // After a lost reply, a missing lock may also mean that the attempt has committed and been completed.
    this.#isInDoubt = reply.mayApply && (writes.size > 0 || token !== null)
    if (!this.#isInDoubt) abandon()
    return { type: 'failed', reply: reply.verdict === 'done' ? { ...reply, verdict: 'locked', results: [] } : reply }
  }

  /** Returns null once the attempt has every key that it needs. */
  async #lockAll(attempt: Attempt): Promise<TransactionEnd | null> {
    const { keys, valueBytesMax } = this.#body
    const isRetry = this.#attempts++ > 0
    const locksInTurn =
      keys.length <= 2 || (isRetry && (keys.length <= KEYS_IN_TURN_MAX || this.#attempts > SELECTIVE_ATTEMPTS_MAX))
    const awaited = keys.filter((key, at) => at === 0 || locksInTurn || this.#contended.has(key))
    for (const key of awaited) {
      const end = await this.#lock(attempt, key, 'lock')
      // A transaction that is bound to fail would only make others wait for the keys that it has.
      if (end !== null || this.#body.failsOn(attempt.cells)) return end
    }
    const rest = keys.filter((key) => !attempt.cells.has(key))
    const size = Math.ceil(GROUP_BYTES_MAX / valueBytesMax)
    while (rest.length > 0) {
      const ends = await Promise.all(rest.splice(0, size).map((key) => this.#lock(attempt, key, 'try-lock')))
      const end = ends.find((one) => one !== null)
      if (end !== undefined) return end
    }
    return null
  }

  async #lock(attempt: Attempt, key: string, action: 'lock' | 'try-lock'): Promise<TransactionEnd | null> {
    const { clock, locks } = this.#deps
    const { token, ageMs, reads, mayAddData } = this.#body
    const { lock } = attempt
    const isAnchor = key === lock.anchor
    const locking = { action, key, lock, needsSpace: mayAddData && this.#full === null, verdict: 0 }
    const command = { steps: [isAnchor || reads.has(key) ? GET : STAT], token: isAnchor ? token : null, ageMs, locking }
    const waitedMs = clock.monotonic() - this.#startedAt
    const sent = (this.#attempts > 1 ? asRetry : aged)(command, waitedMs)
    const reply = await locks.send(this.#plan, this.#plan.name.bucket, sent)
    if (reply.verdict === 'locked') this.#contended.add(key)
    if (reply.verdict !== 'done') {
      if (reply.mayApply) attempt.held.push(key)
      return { type: 'failed', reply }
    }
    const { status, sum, existed, revision, content, version, writtenAtMs, expiresAtMs } = reply
      .results[0] as StepResult
    if (status === 'decided') return { type: 'replayed', verdict: Number(sum), reply }
    this.#isInDoubt = false
    attempt.held.push(key)
    // The copy of `EMPTY` tells the key's own content from an empty one that is written.
    const value = existed ? { content: content ?? { ...EMPTY }, version, writtenAtMs, expiresAtMs } : null
    attempt.cells.set(key, { revision, value })
    if (reads.has(key)) attempt.readBytes += content?.bytes.length ?? 0
    return attempt.readBytes > READ_BYTES_MAX ? READS_TOO_LARGE : null
  }

  /** An expiry that is found here becomes a write, so that no later read finds the value again. */
  async #compute({ lock, cells }: Attempt): Promise<Prepared | TransactionEnd> {
    const { valueBytesMax } = this.#body
    const nowMs = this.#deps.nowMs()
    const current = new Map([...cells].map(([key, cell]) => [key, afterExpiry(cell, nowMs)]))
    const computed = await this.#body.compute(current, nowMs)
    if ('type' in computed) return computed
    const writes = new Map<string, Write>()
    let [bytes, needsSpace] = [0, false]
    for (const [key, before] of cells) {
      const { revision, value } = computed.cells.get(key) ?? afterExpiry(before, nowMs)
      if (revision === before.revision) continue
      const keepsContent = value !== null && value.content === before.value?.content
      writes.set(key, { revision, value: keepsContent ? { ...value, content: EMPTY } : value, keepsContent })
      if (value === null || keepsContent) continue
      bytes += value.content.bytes.length
      needsSpace ||= !isSmallerCollection(value.content, before.value?.content)
    }
    const isAnchorKept = writes.get(lock.anchor)?.keepsContent ?? true
    const keptBytes = (isAnchorKept && cells.get(lock.anchor)?.value?.content.bytes.length) || 0
    const bytesMax = Math.min(valueBytesMax, ANCHOR_BYTES_MAX - keptBytes)
    if (bytes > bytesMax)
      return { type: 'transaction-too-large', detail: `a transaction writes at most ${bytesMax} bytes (got ${bytes})` }
    if (needsSpace && this.#full !== null) return { type: 'failed', reply: this.#full }
    return { writes, needsSpace, verdict: computed.verdict }
  }
}

interface Prepared extends Pick<Lock, 'writes'> {
  readonly needsSpace: boolean
  readonly verdict: number
}
