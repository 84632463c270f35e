// Runs one transaction on its coordinator: locks the anchor, locks the other keys, computes the writes, decides at the
// anchor, and releases the keys in the background (`atomic/model/lock.ts`). It starts over, as a new attempt, whenever an
// attempt certainly did not commit. A transaction that changes nothing usually needs no locks (`optimistic-read.ts`).
//
// A key that lacks a quorum, is stuck behind a lock or has too long a queue must not make the transaction's other keys
// unusable too. So the attempt gives those up, and the transaction waits for that key while it holds nothing.
//
// Invariants: an attempt that holds a larger key waits for a lock only briefly, so attempts cannot stay deadlocked.
// Nothing is released after a decision with an unknown outcome.

import { growsTooMuch } from '../../core/quota.ts'
import { NARROW_KEYS_MAX, type TransactionTooLarge, type TransactOptions } from './model/operations.ts'
import { type KeyPlan, keyNameIn } from '../../dynamo/coordinator/plan.ts'
import { isSmallerCollection } from '../key-commands/model/collections.ts'
import { hasTagOf, type Lock, LOCK_ID_BYTES, NO_WRITES, type Write, writtenBytesOf } from './model/lock.ts'
import { aged, asRetry, type Command } from './model/proposal.ts'
import {
  afterExpiry,
  type Cell,
  type Cells,
  changedCell,
  EMPTY,
  GET,
  growthOf,
  STAT,
  type Step,
  type StepResult,
} from '../key-commands/model/steps.ts'
import type { Eventually } from '../../core/receiver.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { invariant } from '../../errors.ts'
import { sleep } from '../../support/ports/clock.ts'
import type { CommandReply } from './model/messages.ts'
import { BUCKET_FULL, NO_TALLY } from '../key-commands/job.ts'
import { ownCopyOf, type ProposalBatchDeps } from './proposal-batch.ts'
import { KeyGroups, rangesOf } from './key-groups.ts'
import type { Locks } from './locks.ts'
import { type OptimisticRead, type OptimisticReadDeps, readOptimistically } from './optimistic-read.ts'

export type TransactionDeps = OptimisticReadDeps & Pick<ProposalBatchDeps, 'random' | 'isClockOff' | 'background'>

export interface TransactionBody
  extends Pick<Command, 'token' | 'ageMs'>, Pick<TransactOptions, 'exempt' | 'storedOnly'> {
  /** See `KeyOptions`. */
  readonly growthBytesMax?: number | undefined
  /** The keys that the transaction may lock, sorted and without duplicates. */
  readonly keys: readonly string[]
  /** Its other keys. See `TransactOptions`. */
  readonly unlockedKeys: readonly string[]
  /** The keys whose contents `compute` uses. The others get an empty one. */
  readonly reads: ReadonlySet<string>
  /** The keys that are checked. Their values count as read, because a lock rewrites them. */
  readonly checks: ReadonlySet<string>
  readonly mayWrite: boolean
  /** See `TransactOptions`. */
  readonly hasFallback?: boolean | undefined
  /** Whether `compute` may store a new value. */
  readonly mayAddData: boolean
  /** The limit on each value, and on all new values together. */
  readonly valueBytesMax: number
  /** The last part of the timeout, in which the transaction no longer waits for locks. See `TransactOptions`. */
  readonly commitMs: number
  /** Whether the keys in `cells` already make `compute` fail, so that the other keys need not be locked. */
  failsOn(cells: Cells): boolean
  /** Returns the next leading check that `cells` cannot answer, if it requires a version of `key`. Otherwise null. */
  checkOf(key: string, cells: Cells): Step | null
  /**
   * Computes the writes, once for each attempt. The returned `cells` are the keys' next states, and `verdict` is what a
   * retry will get.
   */
  compute(
    cells: Cells,
    nowMs: number,
  ): Eventually<{ readonly cells: Cells; readonly verdict: number } | TransactionTooLarge>
}

/**
 * How a transaction ended. `decided`: its last computation has taken effect. `replayed`: an earlier request with the
 * same token had already been decided.
 */
export type TransactionEnd =
  | { readonly type: 'decided' | 'replayed'; readonly verdict: number; readonly reply: CommandReply }
  | { readonly type: 'failed'; readonly reply: CommandReply }
  | TransactionTooLarge

export const READ_BYTES_MAX: number = 16 * 2 ** 20
export const READS_TOO_LARGE: TransactionTooLarge = {
  type: 'transaction-too-large',
  detail: `a transaction reads at most ${READ_BYTES_MAX} bytes`,
}
/** The limit on the anchor's value plus the writes in its lock, which must fit into one peer message. */
const ANCHOR_BYTES_MAX = 20 * 2 ** 20
/**
 * After a conflict, a transaction with more keys than this waits only for those that it found locked, since locking all
 * one by one would take too long. It does that only for `SELECTIVE_ATTEMPTS_MAX` attempts, so that it cannot starve.
 */
const ONE_BY_ONE_KEYS_MAX = 16
const SELECTIVE_ATTEMPTS_MAX = 3
/**
 * How long a wide attempt waits for a key while it holds larger ones: this long, or as long as some rounds of its locks
 * take. The key's holder may be waiting for one of those larger keys.
 */
const BRIEF_WAIT = { msMin: 200, rounds: 3 } as const
/** How often a transaction starts over after a command whose outcome is unknown. */
const UNKNOWN_OUTCOMES_MAX = 3
/** After a queue has refused it, a transaction pauses for about this share of its timeout, up to the limit. */
const PAUSE_SHARE = 1 / 4
const PAUSE_MS_MAX = 1000
/** The reply that ends an attempt that needs a key whose quorum is out of reach. */
const GIVEN_UP: CommandReply = { type: 'command', verdict: 'locked', mayApply: false, results: [], ...NO_TALLY }
const NO_READ: OptimisticRead = { cells: new Map(), nowMs: 0, tally: NO_TALLY }

/** The state of one attempt. */
interface TransactionAttempt {
  readonly lock: Lock
  readonly cells: Map<string, Cell>
  /** The keys that have or may get the lock. */
  readonly held: string[]
  /** The lengths of the values that the attempt has locked. */
  readonly sizes: Map<string, number>
  readBytes: number
  /** The key that must be waited for before the next attempt. */
  obstacle: Obstacle | null
  releasing: Promise<void> | null
}

interface Obstacle {
  readonly key: string
  readonly cause: 'refused' | 'out-of-reach'
}

/** A decision that was sent and may take effect. */
interface DecisionInDoubt {
  readonly attempt: TransactionAttempt
  readonly decided: Lock
}

export class Transaction {
  readonly #deps: TransactionDeps
  readonly #plan: KeyPlan
  /**
   * The plan whose deadline is `commitMs` earlier. A key's lock queue uses that deadline to refuse a late transaction.
   */
  readonly #waitingPlan: KeyPlan
  readonly #body: TransactionBody
  readonly #startedAt: number
  readonly #isWide: boolean
  readonly #groups: KeyGroups
  /**
   * The keys that an earlier attempt found locked. A wide transaction keeps only each attempt's first, because a rival
   * may hold hundreds.
   */
  readonly #contended = new Set<string>()
  /** The keys that have answered although this node reaches too few of their replicas. */
  readonly #reachedIndirectly = new Set<string>()
  #attempts = 0
  #unknownOutcomes = 0
  /** The refusal of a key whose replicas are full. Later attempts take their locks anyway, but must not add data. */
  #full: CommandReply | null = null
  #doubt: DecisionInDoubt | null = null

  /** `plan` is the plan for the anchor key. */
  constructor(deps: TransactionDeps, plan: KeyPlan, body: TransactionBody) {
    this.#deps = deps
    this.#plan = plan
    this.#waitingPlan = body.commitMs > 0 ? { ...plan, deadlineAt: plan.deadlineAt - body.commitMs } : plan
    this.#body = body
    this.#startedAt = deps.clock.monotonic()
    this.#isWide = body.keys.length > NARROW_KEYS_MAX
    const ownBytesOf = (key: string): number | null => deps.locks.ownBytesOf(plan, plan.name.bucket, key)
    this.#groups = new KeyGroups(body.valueBytesMax, ownBytesOf, this.#isWide)
  }

  async run(): Promise<TransactionEnd> {
    const { locks, background } = this.#deps
    if (this.#body.hasFallback && this.#areOwnCopiesTooLarge()) return READS_TOO_LARGE
    const unlocked = this.#triesWithoutLocks() ? await this.#runWithoutLocks() : null
    if (unlocked !== null) return unlocked
    if (this.#body.keys.length === 0) {
      const end = await this.#decideOn(NO_READ)
      invariant(end !== null, 'a program that has not got its unlocked keys changes nothing')
      return end
    }
    for (;;) {
      const attempt = this.#newAttempt()
      const id = attempt.lock.attempt
      locks.running.add(id)
      const end = await this.#attempt(attempt).finally(() =>
        background(Promise.resolve(attempt.releasing).then(() => void locks.running.delete(id))),
      )
      if (end.type !== 'failed') return end
      const failure = this.#startsOver(end.reply) ? await this.#waitFor(attempt.obstacle, end.reply) : end.reply
      if (failure !== null) return { type: 'failed', reply: { ...failure, mayApply: this.#doubt !== null } }
    }
  }

  #areOwnCopiesTooLarge(): boolean {
    const { acceptor } = this.#deps
    const areTooLarge = (bytesOf: (name: KeyName) => number): boolean => {
      let bytes = 0
      return this.#body.reads.values().some((key) => (bytes += bytesOf(keyNameIn(this.#plan, key))) > READ_BYTES_MAX)
    }
    const valueBytesOf = (name: KeyName): number =>
      ownCopyOf(acceptor.held(name)).register?.value?.content.bytes.length ?? 0
    // A record contains its value, and is far cheaper to measure.
    return areTooLarge((name) => acceptor.recordBytesOf(name)) && areTooLarge(valueBytesOf)
  }

  /**
   * Whether to try the transaction without locks first, as a read-only one does. A lock creates a record for a missing
   * key, which the sweeper cannot remove while a replica is down. During that time, a transaction that may write
   * therefore first checks whether all its keys are missing and stay missing. So does one at its bucket's ceiling.
   */
  #triesWithoutLocks(): boolean {
    const { keys, token, mayWrite, storedOnly } = this.#body
    return token === null && (!mayWrite || storedOnly !== undefined || keys.some((key) => this.#reachOf(key) !== 'all'))
  }

  /** Runs the transaction on an optimistic read. Returns null if it needs locks after all. */
  async #runWithoutLocks(): Promise<TransactionEnd | null> {
    const { mayWrite } = this.#body
    const keys = [...this.#body.keys, ...this.#body.unlockedKeys]
    for (const key of keys.filter((one) => this.#isOutOfReach(one))) {
      // A leading check may fail without that key, which only an attempt finds out.
      if (this.#body.checks.size > 0) return null
      const failure = await this.#waitFor({ key, cause: 'out-of-reach' }, GIVEN_UP)
      if (failure !== null) return { type: 'failed', reply: { ...failure, mayApply: false } }
    }
    const wanted = { keys, groups: this.#groups, bytesMax: READ_BYTES_MAX, onlyMissing: mayWrite }
    const read = await readOptimistically(this.#deps, this.#plan, wanted)
    if (read === 'too-large') return READS_TOO_LARGE
    return read && this.#decideOn(read)
  }

  /** Ends the transaction without a lock. Returns null if it would change a key. */
  async #decideOn(read: OptimisticRead): Promise<TransactionEnd | null> {
    const computed = await this.#body.compute(read.cells, read.nowMs)
    if ('type' in computed) return computed
    const isChange = [...computed.cells].some(([key, { revision }]) => revision !== read.cells.get(key)?.revision)
    if (isChange) return null
    const reply: CommandReply = { type: 'command', verdict: 'done', mayApply: false, results: [], ...read.tally }
    return { type: 'decided', verdict: computed.verdict, reply }
  }

  /**
   * Waits for the key that blocked the last attempt. Returns null when the next attempt may start, and otherwise the
   * reply with which the transaction fails.
   */
  async #waitFor(obstacle: Obstacle | null, refusal: CommandReply): Promise<CommandReply | null> {
    if (obstacle === null) return null
    const { clock, random, locks } = this.#deps
    const { name, options } = this.#plan
    const { key, cause } = obstacle
    const usualPauseMs = cause === 'refused' ? Math.min(options.timeoutMs * PAUSE_SHARE, PAUSE_MS_MAX) : 0
    const pauseMs = usualPauseMs * (0.5 + random.next())
    if (pauseMs >= this.#usableMs()) return refusal
    const pause = sleep(clock, pauseMs)
    // Only pause: the next attempt can wait for the anchor itself, because it holds no lock at that point.
    if (key === name.key && cause === 'refused') return pause.then(() => null)
    const reply = await locks.untilReadable(this.#waitingPlan, name.bucket, key)
    if (reply.verdict !== 'done') return reply
    if (cause === 'out-of-reach') this.#reachedIndirectly.add(key)
    await pause
    return null
  }

  /** The time in which another attempt may start. */
  #usableMs(): number {
    const { deadlineAt, options } = this.#waitingPlan
    return deadlineAt - options.timeoutMs / 20 - this.#deps.clock.monotonic()
  }

  #startsOver(reply: CommandReply): boolean {
    if (this.#usableMs() <= 0) return false
    // Only a token lets the next attempt find out whether the last one committed.
    if (this.#doubt !== null && this.#body.token === null) return false
    if (reply.verdict === 'storage-full' && this.#full === null) {
      this.#full = reply
      return true
    }
    if (reply.verdict === 'locked') return true
    const isOutcomeUnknown = reply.verdict === 'no-quorum' && reply.mayApply
    if (!isOutcomeUnknown) return false
    this.#unknownOutcomes++
    return this.#unknownOutcomes <= UNKNOWN_OUTCOMES_MAX
  }

  #newAttempt(): TransactionAttempt {
    const { clock, random } = this.#deps
    const { self, name, deadlineAt } = this.#plan
    const lock = {
      attempt: Buffer.from(random.bytes(LOCK_ID_BYTES)).toString('hex'),
      anchor: name.key,
      owner: self,
      lockedAtMs: 0,
      patienceMs: Math.max(0, Math.ceil(deadlineAt - clock.monotonic())),
      writes: NO_WRITES,
    }
    return { lock, cells: new Map(), held: [], sizes: new Map(), readBytes: 0, obstacle: null, releasing: null }
  }

  async #attempt(attempt: TransactionAttempt): Promise<TransactionEnd> {
    const { locks } = this.#deps
    const { name } = this.#plan
    const { lock } = attempt
    const abandon = (): void => {
      invariant(this.#doubt?.attempt !== attempt, 'an attempt that may have committed is not abandoned')
      attempt.releasing = locks.release(name.bucket, lock, attempt.held, attempt.sizes)
    }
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
      attempt.releasing = this.#complete(attempt, decided)
      return { type: 'decided', verdict, reply }
    }
    // If an earlier reply never arrived, a missing lock may also mean that the attempt has committed and been
    // completed.
    const isInDoubt = reply.mayApply && (writes.size > 0 || token !== null)
    if (isInDoubt) this.#doubt = { attempt, decided }
    else abandon()
    return { type: 'failed', reply: reply.verdict === 'done' ? { ...reply, verdict: 'locked', results: [] } : reply }
  }

  /** Releases the keys of an attempt that has committed. Its anchor is still locked only if other keys are written. */
  #complete({ held, sizes }: TransactionAttempt, decided: Lock): Promise<void> {
    const { writes, anchor } = decided
    const otherWrites = writes.has(anchor) ? writes.size - 1 : writes.size
    // The anchor is the first key that is held.
    const stillLocked = held.slice(otherWrites > 0 ? 0 : 1)
    return this.#deps.locks.release(this.#plan.name.bucket, decided, stillLocked, sizes)
  }

  /** Locks the keys that the attempt needs. Returns null on success, and otherwise how the attempt ends. */
  async #lockAll(attempt: TransactionAttempt): Promise<TransactionEnd | null> {
    const { keys } = this.#body
    const isRetry = this.#attempts++ > 0
    if (isRetry && this.#isWide) return this.#lockInRanges(attempt)
    const isSelective = keys.length > ONE_BY_ONE_KEYS_MAX && this.#attempts <= SELECTIVE_ATTEMPTS_MAX
    const locksOneByOne = keys.length <= 2 || (isRetry && !isSelective)
    const awaited = keys.filter((key, at) => at === 0 || locksOneByOne || this.#contended.has(key))
    for (const key of awaited) {
      const end = this.#giveUpIfOutOfReach(attempt, [key]) ?? (await this.#lock(attempt, key, 'lock'))
      // A transaction that is bound to fail would only make others wait for the keys that it has.
      if (end !== null || this.#body.failsOn(attempt.cells)) return end
    }
    const rest = keys.filter((key) => !attempt.cells.has(key))
    for (const group of this.#groups.of(rest)) {
      const givenUp = this.#giveUpIfOutOfReach(attempt, group)
      if (givenUp !== null) return givenUp
      const ends = await Promise.all(group.map((key) => this.#lock(attempt, key, 'try-lock')))
      const refused = group.find((_, at) => isRefusal(ends[at] ?? null))
      if (refused !== undefined) this.#contended.add(refused)
      const end = ends.find((one) => one !== null)
      if (end !== undefined) return end
    }
    return null
  }

  /**
   * Locks the keys of a wide transaction after a conflict. One by one, they would outlast the timeout. So it takes them
   * in order, a range at a time: it waits for the range's first key, and then locks the others together. A key at which
   * an attempt has failed starts a range in the next, and the ranges halve with each such key, so it cannot starve.
   */
  async #lockInRanges(attempt: TransactionAttempt): Promise<TransactionEnd | null> {
    const keysMax = NARROW_KEYS_MAX / 2 ** Math.max(0, this.#contended.size - 1)
    const startsRange = (key: string, at: number): boolean => at === 1 || this.#contended.has(key)
    for (const [first, ...others] of rangesOf(this.#body.keys, keysMax, startsRange)) {
      const end = this.#giveUpIfOutOfReach(attempt, [first]) ?? (await this.#lock(attempt, first, 'lock'))
      if (end !== null || this.#body.failsOn(attempt.cells)) return end
      for (const group of this.#groups.of(others)) {
        const failure = this.#giveUpIfOutOfReach(attempt, group) ?? (await this.#lockTogether(attempt, group))
        if (failure !== null) return failure
      }
    }
    return null
  }

  /** Tries all locks at once, and then waits briefly for those that others hold. */
  async #lockTogether(attempt: TransactionAttempt, keys: readonly string[]): Promise<TransactionEnd | null> {
    const { clock } = this.#deps
    const startedAt = clock.monotonic()
    const tried = await Promise.all(keys.map((key) => this.#lock(attempt, key, 'try-lock')))
    const failure = tried.find((end) => end !== null && !isRefusal(end))
    if (failure) return failure
    const now = clock.monotonic()
    const waitMs = Math.max(BRIEF_WAIT.msMin, BRIEF_WAIT.rounds * (now - startedAt))
    const plan = { ...this.#waitingPlan, deadlineAt: Math.min(this.#waitingPlan.deadlineAt, now + waitMs) }
    const refused = keys.filter((_, at) => tried[at] !== null)
    const ends = await Promise.all(refused.map((key) => this.#lock(attempt, key, 'lock', plan)))
    const at = ends.findIndex((end) => end !== null)
    if (at === -1) return null
    this.#contended.add(refused[at] as string)
    // The end of a brief wait says nothing about the key's queue or quorum, so the next attempt starts at once.
    attempt.obstacle = null
    const end = ends[at] as TransactionEnd
    return end.type === 'failed' && end.reply.verdict === 'no-quorum' ? { type: 'failed', reply: GIVEN_UP } : end
  }

  /**
   * Ends the attempt if one of the keys has no reachable quorum, because a command on it would fail only after a grace
   * period. The anchor is exempt, since no lock is held while waiting for it.
   */
  #giveUpIfOutOfReach(attempt: TransactionAttempt, keys: readonly string[]): TransactionEnd | null {
    const key = keys.find((one) => one !== attempt.lock.anchor && this.#isOutOfReach(one))
    if (key === undefined) return null
    attempt.obstacle = { key, cause: 'out-of-reach' }
    return { type: 'failed', reply: GIVEN_UP }
  }

  #isOutOfReach(key: string): boolean {
    return this.#reachOf(key) === 'too-few' && !this.#reachedIndirectly.has(key)
  }

  #reachOf(key: string): ReturnType<Locks['reachOf']> {
    return this.#deps.locks.reachOf(this.#plan, this.#plan.name.bucket, key)
  }

  async #lock(
    attempt: TransactionAttempt,
    key: string,
    action: 'lock' | 'try-lock',
    plan: KeyPlan = this.#waitingPlan,
  ): Promise<TransactionEnd | null> {
    const { clock, locks } = this.#deps
    const { token, ageMs, reads, checks, mayAddData } = this.#body
    const { lock } = attempt
    const isAnchor = key === lock.anchor
    invariant(isAnchor || attempt.cells.has(lock.anchor), 'an attempt locks its anchor first')
    invariant(!attempt.cells.has(key), 'an attempt locks a key at most once')
    const locking = { action, key, lock, needsSpace: mayAddData && this.#full === null, verdict: 0 }
    const read = isAnchor || reads.has(key) ? GET : STAT
    const check = action === 'lock' ? this.#checkBeforeLock(attempt, key) : null
    const step = check === null ? read : { ...check, op: read.op }
    const isBucketFull = this.#body.storedOnly?.has(key)
    const command = { steps: [step], token: isAnchor ? token : null, ageMs, locking, isBucketFull }
    const waitedMs = clock.monotonic() - this.#startedAt
    const sent = this.#attempts > 1 ? asRetry(command, waitedMs) : aged(command, waitedMs)
    const reply = await locks.send(plan, this.#plan.name.bucket, sent)
    if (reply.verdict === 'locked' && !this.#isWide) this.#contended.add(key)
    if (reply.verdict === 'locked' && action === 'lock') attempt.obstacle = { key, cause: 'refused' }
    if (reply.verdict !== 'done') {
      if (reply.mayApply) attempt.held.push(key)
      return { type: 'failed', reply }
    }
    const result = reply.results[0] as StepResult
    const { status, sum, existed, revision, content, version, writtenAtMs, expiresAtMs } = result
    if (status === 'decided') return { type: this.#settleDoubt(revision), verdict: Number(sum), reply }
    this.#doubt = null
    if (status === 'unmet') return this.#failStale(attempt, key, reply)
    attempt.held.push(key)
    // `EMPTY` is copied, so that the key's unread content differs by identity from an empty value that is written.
    const value = existed ? { content: content ?? { ...EMPTY }, version, writtenAtMs, expiresAtMs } : null
    attempt.cells.set(key, changedCell(revision, value, writtenAtMs))
    const bytes = content?.bytes.length ?? Number(sum ?? 0)
    attempt.sizes.set(key, bytes)
    this.#groups.noteSize(bytes)
    if (reads.has(key) || checks.has(key)) attempt.readBytes += bytes
    return attempt.readBytes > READ_BYTES_MAX ? READS_TOO_LARGE : null
  }

  /**
   * Returns the check to run before the key is locked, if any. If it fails at the anchor, no result is stored. A retry
   * fails in the same way, but reuse of the token for another request would go unnoticed. So an anchor with a token
   * gets this check only if the client numbers its writes, and thus never reuses a token.
   */
  #checkBeforeLock({ lock, cells }: TransactionAttempt, key: string): Step | null {
    const { token } = this.#body
    const mustRemember = key === lock.anchor && token !== null && token.write === undefined
    return mustRemember ? null : this.#body.checkOf(key, cells)
  }

  /**
   * Handles a key that was not locked because its check is stale. At the anchor, that ends the transaction without any
   * write. At another key it returns null, since only a decision proves that the attempt held the earlier keys at that
   * instant.
   */
  async #failStale(attempt: TransactionAttempt, key: string, reply: CommandReply): Promise<TransactionEnd | null> {
    const { revision, version, writtenAtMs } = reply.results[0] as StepResult
    // The attempt must not write this key, so it must not find the value expired either.
    attempt.cells.set(key, { revision, value: { content: EMPTY, version, writtenAtMs, expiresAtMs: null } })
    invariant(this.#body.failsOn(attempt.cells), 'an attempt that has not locked a key does not commit')
    if (key !== attempt.lock.anchor) return null
    const computed = await this.#body.compute(attempt.cells, this.#deps.nowMs())
    return 'type' in computed ? computed : { type: 'decided', verdict: computed.verdict, reply }
  }

  /**
   * Handles an anchor that already has a result for the token. Returns `decided` if this request's own decision stored
   * it, so that the last computation has the results.
   */
  #settleDoubt(revision: number): 'decided' | 'replayed' {
    const doubt = this.#doubt
    if (doubt === null || !hasTagOf(doubt.decided, revision)) return 'replayed'
    this.#deps.background(this.#complete(doubt.attempt, doubt.decided))
    return 'decided'
  }

  /**
   * Computes the attempt's writes. An expiry that is found here becomes a write, so that no later read finds the value
   * again. Nobody can see a locked key meanwhile, so the transaction takes effect when it reads its unlocked keys.
   */
  async #compute(attempt: TransactionAttempt): Promise<Prepared | TransactionEnd> {
    const { lock, cells, readBytes } = attempt
    const { valueBytesMax, growthBytesMax, exempt, unlockedKeys: keys } = this.#body
    const wanted = { keys, groups: this.#groups, bytesMax: READ_BYTES_MAX - readBytes, onlyMissing: false }
    const read = keys.length === 0 ? null : await readOptimistically(this.#deps, this.#waitingPlan, wanted)
    if (read === 'too-large') return READS_TOO_LARGE
    const nowMs = read?.nowMs ?? this.#deps.nowMs()
    if (this.#deps.isClockOff()) return { type: 'failed', reply: { ...GIVEN_UP, verdict: 'no-quorum' } }
    const current = new Map([...cells].map(([key, cell]) => [key, afterExpiry(cell, nowMs)]))
    read?.cells.forEach((cell, key) => current.set(key, cell))
    const computed = await this.#body.compute(current, nowMs)
    if ('type' in computed) return computed
    const writes = new Map<string, Write>()
    let bytes = 0
    let needsSpace = false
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
    const anchorBytes = cells.get(lock.anchor)?.value?.content.bytes.length ?? 0
    const keptBytes = isAnchorKept ? anchorBytes : 0
    const keyAndMetaBytes = writtenBytesOf([{ writes }]) - bytes
    const bytesMax = Math.min(valueBytesMax, ANCHOR_BYTES_MAX - keptBytes - keyAndMetaBytes)
    if (bytes > bytesMax)
      return { type: 'transaction-too-large', detail: `a transaction writes at most ${bytesMax} bytes (got ${bytes})` }
    if (growthBytesMax !== undefined && exceedsQuota(attempt, writes, growthBytesMax, exempt))
      return { type: 'failed', reply: BUCKET_FULL }
    if (needsSpace && this.#full !== null) return { type: 'failed', reply: this.#full }
    return { writes, needsSpace, verdict: computed.verdict }
  }
}

/** Whether another attempt's lock has certainly kept the command from taking its own. */
function isRefusal(end: TransactionEnd | null): boolean {
  return end?.type === 'failed' && end.reply.verdict === 'locked' && !end.reply.mayApply
}

function exceedsQuota(
  { cells, sizes }: TransactionAttempt,
  writes: Lock['writes'],
  growthBytesMax: number,
  exempt: TransactOptions['exempt'],
): boolean {
  let exemptBytes = 0
  let freedBytes = 0
  for (const [key, { value, keepsContent }] of writes) {
    if (keepsContent) continue
    const before = cells.get(key)?.value ?? null
    const unreadBytes = (sizes.get(key) ?? 0) - (before?.content.bytes.length ?? 0)
    const growth = growthOf(before, value, key.length)
    const bytes = growth.bytes - unreadBytes
    if (key === exempt?.key) exemptBytes = bytes
    else if (growsTooMuch({ ...growth, bytes }, growthBytesMax)) return true
    else freedBytes += Math.max(0, -bytes)
  }
  return exemptBytes > freedBytes + (exempt?.extraBytes ?? 0)
}

interface Prepared extends Pick<Lock, 'writes'> {
  readonly needsSpace: boolean
  readonly verdict: number
}
