// Removes the registers of deleted and expired keys. Tombstone GC offers them, and the key's first reachable primary takes
// three steps:
//
// 1. It rewrites the register without a value, and waits until its result window is empty. A majority suffices for this,
//    so the value's memory is freed even while a replica is down.
// 2. Every acceptor promises a ballot above the register's revision, and reports a vote for that same register. No older
//    proposal can be accepted or chosen as a base after that.
// 3. It proposes a tombstone under that ballot, which tombstone GC purges like any other.
//
// A step that fails is repeated when the key is offered again. No timer removes anything. In a lost partition only the
// first step runs, because the register tells a deleted key from a lost one.
//
// The keys of a batch take these steps together, so they share their messages and their waits for the disk.
//
// Tombstone GC also offers every locked key. The sweeper never removes one, but resolves a lock that is abandoned.

import { type Lock, locksIn } from './model/lock.ts'
import { newestOf } from './model/paxos.ts'
import type { Command } from './model/proposal.ts'
import { decodeRegister, isLocked } from './model/register.ts'
import { OpenWindow } from './model/result-window.ts'
import { idOf, type KeyName } from '../../core/ring/partition.ts'
import { SweepQueue, type SweepThrottle } from '../../dynamo/coordinator/sweep-queue.ts'
import type { ProposalBatchDeps } from './proposal-batch.ts'
import type { Locks } from './locks.ts'
import type { Proposer } from './proposer.ts'
import { PaxosRound, type PaxosRoundDeps } from './paxos-round.ts'

export interface SweeperDeps
  extends PaxosRoundDeps, Pick<ProposalBatchDeps, 'clusterView' | 'run' | 'nowMs' | 'background' | 'isLost'> {
  readonly isServing: () => boolean
  readonly locks: Locks
  readonly newThrottle: () => SweepThrottle
}

const REWRITE: Command = { steps: [], token: null, ageMs: 0 }
const BUDGET_MS = 2000
const REMOVALS = { workersMax: 32, keysMax: 64 }
/**
 * Locks are resolved in parallel, one key per worker, so that waiting for one coordinator does not delay other keys.
 */
const RESOLUTIONS = { workersMax: 16, keysMax: 1 }
const LOCKS_PER_RECOUNT = 1024

export class Sweeper {
  readonly #deps: SweeperDeps
  readonly #proposer: Proposer
  readonly #removals: SweepQueue
  readonly #resolutions: SweepQueue
  /** The keys that were locked when they were offered. */
  readonly #locked = new Map<string, KeyName>()

  constructor(deps: SweeperDeps, proposer: Proposer) {
    this.#deps = deps
    this.#proposer = proposer
    const { newThrottle } = deps
    this.#removals = new SweepQueue(deps, { ...REMOVALS, newThrottle }, (names) => this.#removeAll(names))
    this.#resolutions = new SweepQueue(deps, RESOLUTIONS, (names) => this.#resolveAll(names))
  }

  /** The number of keys whose record on this node has a lock or a decision, among those that tombstone GC has come across. */
  countLocks(): number {
    for (const [id, name] of this.#locked) if (this.#locksOf(name).length === 0) this.#locked.delete(id)
    return this.#locked.size
  }

  /** Adds the key to those that `countLocks` counts if it is locked, and returns whether it is. */
  note(name: KeyName): boolean {
    if (this.#locksOf(name).length === 0) return false
    this.#locked.set(idOf(name), name)
    if (this.#locked.size % LOCKS_PER_RECOUNT === 0) this.countLocks()
    return true
  }

  #locksOf(name: KeyName): readonly Lock[] {
    const { register } = this.#deps.acceptor.held(name)
    return register && isLocked(register) ? locksIn(decodeRegister(register)) : []
  }

  offer(name: KeyName): void {
    const { clusterView, replicas } = this.#deps
    const isHeld = this.note(name)
    const { ring, self } = clusterView()
    const primaries = ring.primaries(name.partition)
    const inReach = primaries.filter((member) => replicas.reachable(member))
    if (inReach[0] !== self) return
    if (isHeld) return this.#resolutions.add(name)
    // Registers that only wait for a replica must not crowd out those that still hold a value.
    const mayRemove = inReach.length === primaries.length && !this.#deps.isLost(name.partition)
    if (mayRemove || this.#needsRewrite(name)) this.#removals.add(name)
  }

  async #resolveAll(names: readonly KeyName[]): Promise<void> {
    const { locks } = this.#deps
    await Promise.all(names.flatMap((name) => this.#locksOf(name).map((lock) => locks.resolveIfAbandoned(name, lock))))
  }

  async #removeAll(names: readonly KeyName[]): Promise<void> {
    const unfinished = names.filter((name) => this.#needsRewrite(name) && this.#locksOf(name).length === 0)
    await Promise.all(unfinished.map((name) => this.#proposer.propose(name, REWRITE, BUDGET_MS, null)))
    const deadlineAt = this.#deps.clock.monotonic() + BUDGET_MS
    const removable = names.filter(({ partition }) => !this.#deps.isLost(partition))
    await Promise.all(removable.map((name) => this.#remove(name, deadlineAt)))
  }

  /** Removes a register, by steps 2 and 3 at the top of this file. */
  async #remove(name: KeyName, deadlineAt: number): Promise<void> {
    const { acceptor, ballots, clock, clusterView } = this.#deps
    const own = acceptor.held(name)
    const register = own.register && decodeRegister(own.register)
    if (register === null || register.value !== null || register.results !== null || locksIn(register).length > 0)
      return
    const round = new PaxosRound(this.#deps, clusterView(), name, deadlineAt, null)
    const isMembershipChanging = round.primaries.others !== null
    if (isMembershipChanging || acceptor.whyNot(round.address) !== null || !round.areAllInReach) return
    const ballot = ballots.next(Math.max(own.ballot, register.revision), clock.now())
    const promised = await round.prepare('sweep', ballot, own)
    if (promised === null) return
    const isEverywhere = promised.every((held) => held.isVote && held.ballot === own.ballot)
    // Null proposes the tombstone. Until every acceptor has the register, the round only spreads the newest one.
    const next = isEverywhere ? null : newestOf(promised).register
    await new Promise((done) => round.accept({ ballot, after: null, addsData: false, register: next }, done))
  }

  /** Whether a round would remove the value or the results, or start the clock by which the results age. */
  #needsRewrite(name: KeyName): boolean {
    const { acceptor, clock, nowMs, run } = this.#deps
    const { register } = acceptor.held(name)
    if (register === null) return false
    const { value, results, writers } = decodeRegister(register)
    if (value !== null) return (value.expiresAtMs ?? Infinity) <= nowMs()
    if (results === null) return false
    return writers.at(-1)?.run !== run() || new OpenWindow(results, true, clock.monotonic()).close() === null
  }
}
