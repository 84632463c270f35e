// Commits several transactions of Redis clients as one. Here, the *members* of a group are those transactions. The
// service locks all their keys, their programs run one after another on the copies, and one decision stores the final
// state. All callers are still waiting at that decision, so the order is strictly serializable. The Redis protocol has
// no idempotency keys, so there are none to keep.
//
// A member must not fail because of another member's keys, size or running time. So after any failure other than an
// unknown outcome, the affected members commit alone, in the time that is left.
//
// Invariants: a run in a group counts only if the group has committed with it. After an unknown outcome, no member
// whose run may have committed runs again.

import type { Cells } from '../../extensions/key-commands/model/steps.ts'
import { reportIfBug } from '../../errors.ts'
import type { TransactRequest } from '../service/requests.ts'
import type { CellSource, Shared } from './commands/command.ts'
import { newBytesOf } from './draft.ts'
import { errorOf, UnknownOutcome } from './failures.ts'
import { GroupCells } from './group-cells.ts'
import type { Target } from './key-operation.ts'
import { COMMIT_GROUP_MS, COMMIT_MS } from './limits.ts'

export interface Commit extends Pick<
  TransactRequest,
  'onlyOverwrites' | 'hasFallback' | 'argumentBytes' | 'isReadOnly' | 'unlockedKeys'
> {
  readonly target: Target
  readonly keys: readonly string[]
  /** No run starts after this time, which is on the clock of `performance.now`. */
  readonly endsAt: number
  /**
   * Runs the transaction's commands and resolves with their changes. It may be called several times, but not
   * concurrently. Only the last call counts.
   */
  readonly program: (source: CellSource, nowMs: number) => Promise<Cells>
}

export type CommitDeps = Pick<Shared, 'service' | 'limits'>

/**
 * The most runs of one member within a group. Each rejected run makes all later ones on its keys stale, so without a
 * limit the work could be quadratic.
 */
const RUNS_MAX = 3

function requestOf(target: Target, endsAt: number): TransactRequest & { readonly timeoutMs: number } {
  const timeoutMs = Math.max(0, Math.ceil(endsAt - performance.now())) + COMMIT_MS
  return { ...target, timeoutMs, commitMs: COMMIT_MS, arrivedBeforeDrain: true }
}

export async function commitAlone(commit: Commit, { service }: CommitDeps): Promise<void> {
  const { target, endsAt, program, ...options } = commit
  const outcome = await service.call('transact', {
    ...requestOf(target, endsAt),
    ...options,
    program: (cells, nowMs) => program({ read: () => cells }, nowMs),
  })
  if (outcome.type !== 'committed') throw errorOf(outcome)
}

export class CommitGroup {
  readonly #deps: CommitDeps
  /** The members whose runs the decision includes. */
  readonly #included: Set<Commit>
  /**
   * The latest run of each member. A member that was left out may still be running, and waits for that run before it
   * commits alone.
   */
  readonly #unfinished = new Map<Commit, Promise<unknown>>()
  /** Resolves with whether the group has committed, and rejects if that is unknown. */
  readonly decided: Promise<boolean>

  /** Starts the commit. The members must have the same principal and bucket. `anchor` is locked too. */
  constructor(members: readonly Commit[], anchor: string, deps: CommitDeps) {
    this.#deps = deps
    this.#included = new Set(members)
    this.decided = this.#decide(members, anchor)
  }

  /**
   * Waits for the group's decision, and commits the member alone if the group has not committed it. It resolves and
   * rejects like `commitAlone`. Call it once for each member.
   */
  async outcomeOf(member: Commit): Promise<void> {
    const [decision] = await Promise.allSettled([this.decided])
    if (this.#included.has(member)) {
      if (decision.status === 'rejected') throw decision.reason
      if (decision.value) return
    }
    await this.#unfinished.get(member)
    return commitAlone(member, this.#deps)
  }

  async #decide(members: readonly Commit[], anchor: string): Promise<boolean> {
    const { target } = members[0] as Commit
    const request = requestOf(target, Math.min(...members.map(({ endsAt }) => endsAt)))
    const outcome = await this.#deps.service.call('transact', {
      ...request,
      // The group goes on if one of its connections closes.
      caller: { presence: 'connected', operations: 0, address: target.caller.address },
      // The group waits for locks for half of the time, and leaves the rest to members that must then commit alone.
      commitMs: COMMIT_MS + Math.ceil((request.timeoutMs - COMMIT_MS) / 2),
      keys: [anchor, ...members.flatMap(({ keys }) => keys)],
      onlyOverwrites: members.every(({ onlyOverwrites }) => onlyOverwrites),
      argumentBytes: members.reduce((sum, { argumentBytes = 0 }) => sum + argumentBytes, 0),
      program: (cells, nowMs) => this.#runAll(cells, nowMs),
    })
    if (outcome.type === 'committed') return true
    const error = errorOf(outcome)
    if (error instanceof UnknownOutcome) throw error
    return false
  }

  async #runAll(locked: Cells, nowMs: number): Promise<Cells> {
    const cells = new GroupCells(locked)
    const timeUp = Promise.withResolvers<null>()
    const timer = setTimeout(() => {
      cells.close()
      timeUp.resolve(null)
    }, COMMIT_GROUP_MS.runs)
    using _timer = { [Symbol.dispose]: () => clearTimeout(timer) }
    let bytesLeft = this.#deps.limits.valueBytesMax
    const runOne = async (member: Commit, runs: number): Promise<void> => {
      const run = cells.startRun(member.keys)
      const changes = await Promise.race([this.#run(member, run.source, nowMs), timeUp.promise])
      const before = run.end()
      if (changes === null) return this.#leaveOut(member)
      if (before === 'stale') return runs < RUNS_MAX ? runOne(member, runs + 1) : this.#leaveOut(member)
      const bytes = newBytesOf(changes, before)
      if (bytes > bytesLeft) return this.#leaveOut(member)
      bytesLeft -= bytes
      cells.accept(changes)
    }
    await Promise.all([...this.#included].map((member) => runOne(member, 1)))
    return cells.accepted
  }

  #leaveOut(member: Commit): void {
    this.#included.delete(member)
  }

  /**
   * Resolves with null if the program throws. The error may follow from another member's write, so it does not count.
   */
  #run(member: Commit, source: CellSource, nowMs: number): Promise<Cells | null> {
    const run = member.program(source, nowMs).catch((error: unknown) => {
      reportIfBug(error)
      return null
    })
    this.#unfinished.set(member, run)
    return run
  }
}
