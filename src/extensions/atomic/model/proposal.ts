// Computes what a Paxos round proposes for an atomic key: the register after a batch of commands, and their results.
//
// Each command must take effect at most once. But a proposal that seemed to fail may still be adopted by a later round,
// so neither a proposer nor a client may simply apply a command again. The register therefore records what it includes:
// - Its *writers* are the latest proposers with their ballots. A proposer looks for its earlier proposal there
//   (`adoptedOf`).
// - Its *result window* has the results of the latest commands with a token. A client's retry finds its own there.
//
// `propose` starts from the newest register that a quorum holds, and applies the commands in order to a working copy of
// its value, lock and window. The results count only once the proposal, or one built on it, is chosen.

import { growsTooMuch } from '../../../core/quota.ts'
import { invariant } from '../../../errors.ts'
import { isSmallerCollection } from '../../key-commands/model/collections.ts'
import { NO_META } from '../../../core/causality/version.ts'
import {
  applyLocking,
  hidesValue,
  type LockContext,
  type Locking,
  lockOfAttempt,
  NO_DECISIONS,
  tagOf,
  takesLock,
} from './lock.ts'
import type { Ballot } from './paxos.ts'
import { encodeLock, type Register } from './register.ts'
import type { Remembered } from './result-entries.ts'
import { type CommandToken, OpenWindow } from './result-window.ts'
import {
  afterExpiry,
  afterGuard,
  applyStep,
  type Cell,
  changedCell,
  growthOf,
  type Step,
  type StepResult,
} from '../../key-commands/model/steps.ts'

export const STEPS_MAX = 1024

export interface Command {
  readonly steps: readonly Step[]
  /** Only a command of one step can have a token. */
  readonly token: CommandToken | null
  /** How long ago the first attempt with this token began; 0 if this is that attempt. */
  readonly ageMs: number
  /** Makes it a command on the key's lock. Its one step reads the key afterwards. */
  readonly locking?: Locking | undefined
  /** Whether the bucket has reached its quota. The key may then gain `growthBytesMax`, or nothing without that. */
  readonly isBucketFull?: boolean | undefined
  readonly growthBytesMax?: number | undefined
  /**
   * Set by the receiver of a batch. The command does not wait for a lock, which would delay the replies of the others.
   */
  readonly sharesReply?: true
}

/**
 * A first attempt that has waited longer than this is treated as a retry, since its client may have retried elsewhere.
 */
const FRESH_MS = 1000

/**
 * Adds a wait to the command's age, unless it is a first attempt and the wait was short. Every wait of a retry must be
 * counted, or the command may be applied twice.
 */
export function aged<Aged extends Command>(command: Aged, waitedMs: number): Aged {
  return command.ageMs === 0 && waitedMs < FRESH_MS ? command : asRetry(command, waitedMs)
}

/** Adds a wait, however short, during which another attempt of the command may have been applied. */
export function asRetry<Aged extends Command>(command: Aged, waitedMs: number): Aged {
  return command.token === null ? command : { ...command, ageMs: command.ageMs + Math.ceil(Math.max(1, waitedMs)) }
}

/**
 * `mismatch`: the token was used for a different command. `too-old`: an earlier attempt may have been forgotten.
 * `locked`: a transaction holds the key, so the command has not run. `bucket-full`: the key would have grown too much.
 */
export type CommandResult = readonly StepResult[] | 'mismatch' | 'too-old' | 'locked' | 'bucket-full'

export interface Proposal {
  readonly register: Register
  /**
   * False if the commands changed nothing. The results are then valid without a write, provided that the base is
   * chosen.
   */
  readonly isChange: boolean
  /**
   * Whether the proposal needs space: it stores a new value other than a collection that has shrunk, or a command on a
   * lock has `needsSpace`. A replica that is out of space refuses it.
   */
  readonly addsData: boolean
  readonly results: readonly CommandResult[]
}

export interface Proposing extends LockContext {
  readonly run: number
  readonly ballot: Ballot
  readonly monotonicMs: number
  /** Whether the register keeps its `removedAtMs`. */
  readonly keepsRemoval?: boolean
}

const WRITERS_MAX = 4

/** Applies the commands to `base`, in order. `base` is null if the key has no register. */
export function propose(base: Register | null, commands: readonly Command[], by: Proposing): Proposal {
  const { run, ballot, nowMs, monotonicMs } = by
  const writers = base?.writers ?? []
  const window = new OpenWindow(base?.results ?? null, writers.at(-1)?.run === run, monotonicMs)
  // A register is removed only under a ballot above its revision, so a new one continues above all earlier revisions.
  const first: Cell = base ?? { revision: ballot, value: null }
  let lock = base?.lock ?? null
  let decisions = base?.decisions ?? NO_DECISIONS
  let cell = hidesValue(lock) ? first : afterExpiry(first, nowMs)
  // The content that needs no further space, because it is stored already or its transaction was granted the space.
  let contentWithSpace = first.value?.content
  // Whether the result window must be written, even if the value and the lock stay the same.
  let isRemembering = false
  let lockNeedsSpace = false
  let hasChangedLock = false

  const apply = (step: Step): StepResult => {
    // An earlier step may have set an expiry that passed while it waited for this round.
    const applied = applyStep(hidesValue(lock) ? cell : afterExpiry(cell, nowMs), step, nowMs)
    cell = applied.cell
    return applied.result
  }

  const applySteps = (command: Command, step: Step): [StepResult, ...StepResult[]] | 'bucket-full' => {
    const { steps } = command
    const before = cell
    const results: [StepResult, ...StepResult[]] = [apply(step)]
    for (let at = 1; at < steps.length; at++) results.push(afterGuard(steps, results[0]) ?? apply(steps[at] as Step))
    if (!exceedsQuota(command, before, cell)) return results
    cell = before
    return 'bucket-full'
  }

  // Applies a transaction's command to the lock, and then reads the key. A transaction looks its token up in the window
  // when it locks the anchor, and adds it with the decision.
  const applyToLock = ({ token, ageMs }: Command, locking: Locking, read: Step): CommandResult => {
    const isLookup = token !== null && takesLock(locking)
    const earlier = isLookup ? window.find(token, cell.revision) : null
    if (earlier === 'mismatch') return earlier
    if (earlier !== null) return [{ ...replayed(earlier, read, cell), version: 0, sum: earlier.number }]
    const next = applyLocking(cell, { lock, decisions }, locking, read, by)
    if (next === null) return 'locked'
    if (isLookup && !window.covers(token, ageMs)) {
      isRemembering = true
      return 'too-old'
    }
    if (next.status === 'done') {
      if (next.cell !== cell) contentWithSpace = next.cell.value?.content
      lockNeedsSpace ||= locking.needsSpace
      hasChangedLock = true
      lock = next.lock
      decisions = next.decisions
      if (next.cell !== cell) cell = changedCell(next.cell.revision, next.cell.value, nowMs)
      if (!hidesValue(lock)) cell = afterExpiry(cell, nowMs)
      const number = BigInt(locking.verdict)
      if (token && !isLookup)
        window.add(token, { status: 'decided', existed: false, revision: tagOf(locking.lock), number })
    }
    const result = { ...apply(read), status: next.status }
    // Whoever resolves a committed attempt gets its writes, in order to complete it.
    const reportsDecision = locking.action === 'resolve' && next.status === 'decided'
    const decision = reportsDecision ? lockOfAttempt(next, locking.lock.attempt) : null
    if (decision === null) return [result]
    return [{ ...result, content: { contentType: '', meta: NO_META, bytes: encodeLock(decision) } }]
  }

  const applyCommand = (command: Command): CommandResult => {
    const { steps, token, ageMs, locking } = command
    const [step] = steps
    if (step === undefined) return []
    // At its ceiling a bucket takes no new register, which a lock or a remembered result would need.
    const needsRegister = locking !== undefined || (token !== null && step.op !== 'clear')
    if (needsRegister && base === null && command.isBucketFull && !command.growthBytesMax) return 'bucket-full'
    if (locking !== undefined) return applyToLock(command, locking, step)
    if (hidesValue(lock)) return 'locked'
    if (token === null) return applySteps(command, step)
    const earlier = window.find(token, cell.revision)
    if (earlier !== null) return earlier === 'mismatch' ? earlier : [replayed(earlier, step, cell)]
    const results = window.covers(token, ageMs) ? applySteps(command, step) : 'too-old'
    // A full bucket stores nothing, so the same token works once there is room.
    if (results === 'bucket-full') return results
    // Even `too-old` writes the register. That makes this node the last writer, and the window's clock advances only
    // between two writes of the same writer.
    isRemembering = true
    if (results === 'too-old') return results
    // A failed condition is remembered too. Otherwise a delayed attempt could succeed after its retry reported failure.
    const [result] = results
    window.add(token, { ...result, number: result.sum ?? BigInt(result.version) })
    return results
  }

  const results = commands.map(applyCommand)
  const { revision, value } = cell
  // A proposal without a change is answered without a write, so its results must not rest on anything that is not
  // stored.
  const isChange = isRemembering || cell !== first || hasChangedLock
  const keepsLocks = lock === (base?.lock ?? null) && decisions === (base?.decisions ?? NO_DECISIONS)
  invariant(isChange || (keepsLocks && !window.hasAdded), 'a proposal that changes a lock or a result is written')
  const valueNeedsSpace =
    value !== null && value.content !== contentWithSpace && !isSmallerCollection(value.content, contentWithSpace)
  const otherWriters = writers.filter((writer) => writer.run !== run).slice(1 - WRITERS_MAX)
  const register = {
    revision,
    value,
    writers: [...otherWriters, { run, ballot }],
    results: window.close(),
    lock,
    decisions,
  }
  return {
    register: by.keepsRemoval ? { ...register, removedAtMs: cell.removedAtMs } : register,
    isChange,
    addsData: lockNeedsSpace || valueNeedsSpace,
    results,
  }
}

/** Rebuilds the result of an earlier attempt from what the window remembers of it. */
function replayed({ status, existed, revision, number }: Remembered, { op }: Step, { value }: Cell): StepResult {
  const sum = op === 'increment' && status === 'done' ? number : null
  const version = sum === null ? Number(number) : revision
  const current = value?.version === version ? value : null
  const writtenAtMs = current?.writtenAtMs ?? 0
  const expiresAtMs = current?.expiresAtMs ?? null
  return { status, existed, revision, version, writtenAtMs, expiresAtMs, content: null, sum }
}

/**
 * Returns the ballot of this proposer's earlier proposal for the current batch that is in the history of `base`, or
 * null if none is. Returns `unknown` if so many other proposers have written since that the register no longer tells.
 * `ballots` must be ascending.
 */
export function adoptedOf(base: Register | null, run: number, ballots: readonly Ballot[]): Ballot | 'unknown' | null {
  const [first] = ballots
  if (base === null || first === undefined) return null
  const own = base.writers.find((writer) => writer.run === run)
  if (own !== undefined) return ballots.includes(own.ballot) ? own.ballot : null
  const [oldest] = base.writers
  return oldest !== undefined && base.writers.length >= WRITERS_MAX && oldest.ballot > first ? 'unknown' : null
}

/** Whether the command's bucket is too full for this change of its key. */
export function exceedsQuota({ isBucketFull, growthBytesMax = 0 }: Command, before: Cell, after: Cell): boolean {
  return isBucketFull === true && growsTooMuch(growthOf(before.value, after.value), growthBytesMax)
}

/** Whether a replica that is out of space may refuse a proposal because of this command. */
export function mayAddData({ steps, locking }: Command): boolean {
  return locking?.needsSpace ?? steps.some(({ op, content }) => content !== null || op === 'increment')
}

export function isReadOnly({ steps, locking }: Command): boolean {
  return locking === undefined && steps.every(({ op }) => op === 'get')
}
