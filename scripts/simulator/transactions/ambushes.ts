// Ambushes on the commands that lock, decide, release and resolve. A transaction passes from one to the next within a
// millisecond, so ordinary faults rarely fall between them. Each ambush gives one command a fate that the network, a
// clock or a crash can give it too.

import type { Locks } from '../../../src/extensions/atomic/locks.ts'
import { takesLock } from '../../../src/extensions/atomic/model/lock.ts'
import { sleep } from '../../../src/support/ports/clock.ts'
import type { CommandReply } from '../../../src/extensions/atomic/model/messages.ts'
import type { Operator } from '../../../src/simulator/faults/operator.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import type { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { ALL_CLOCKS } from '../../../src/simulator/evidence/stability.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { stop } from './stop.ts'

type Send = Locks['send']
type Route = Parameters<Send>[0]
type Command = Parameters<Send>[2]

/** One command on its way. `send` gives it `budgetMs`, or else the time that its sender has left. */
interface Passing {
  readonly host: Host
  readonly process: SimulatedProcess
  readonly locking: Command['locking']
  send(budgetMs?: number): Promise<CommandReply>
  /** Resolves the command's lock, as a waiter does. */
  resolve(): Promise<void>
}

/** Writes the other keys of the anchor's group, as another client may. */
type Rival = (anchor: string) => Promise<unknown>

const ON_ANY = ['lost-command', 'lost-reply', 'slow-command', 'late-command', 'late-command'] as const
/** The router never sends a command that takes a lock to a second proposer. */
const ON_LOCKS = [...ON_ANY, 'overtaken-command', 'overtaken-command', 'hasty-waiter', 'hasty-waiter'] as const
const ON_OTHERS = [...ON_ANY, 'lost-command', 'resent-command', 'resent-command', 'resent-command'] as const
type Kind = (typeof ON_LOCKS | typeof ON_OTHERS)[number]

/** The operation that one transaction runs on three new keys, and the ambushes on the first commands for each key. */
export interface Script {
  readonly op: 'get' | 'put'
  /** A program takes locks even if it only reads. */
  readonly isProgram?: true
  /** The position of the key whose first read without a lock is overtaken by writes. */
  readonly overtakenRead?: number
  readonly locks?: readonly (Kind | null)[]
  readonly releases?: readonly (Kind | null)[]
}

/** Combinations that random ambushes take many seeds to find. */
export const SCRIPTS: readonly Script[] = [
  { op: 'put', locks: ['slow-command', 'hasty-waiter'] },
  { op: 'put', locks: ['late-command', 'hasty-waiter'] },
  { op: 'get', isProgram: true, locks: [null, null, 'overtaken-command'] },
  { op: 'get', overtakenRead: 2 },
  { op: 'put', releases: [null, 'lost-command', 'slow-command'] },
]

/** The share of the ambushes that pause or kill the coordinator instead. */
const STOP_RATE = 0.02
/** A waiter whose clock is ahead, or that cannot reach the coordinator, has as little patience. */
const PATIENCES_MS = [0, 0, 0, 5, 30, Infinity]
const DELAY_MS = 40
/** Lets the attempt's other locks arrive before the rival. */
const RIVAL_DELAY_MS = 10
const LATE_BUDGET_MS = 30
const CLOCK_STEP_MS = 1000

const IN_DOUBT: CommandReply = {
  type: 'command',
  verdict: 'no-quorum',
  mayApply: true,
  results: [],
  answers: [],
  granted: 0,
  durable: 0,
}

export class CommandAmbushes {
  readonly #world: World
  readonly #operator: Operator
  readonly #random: SeededRandom
  readonly #rival: Rival
  #rate: number
  /** The commands that their senders have given up and that are still on their way. */
  readonly #late = new Set<Passing>()
  /** The processes whose clocks are ahead until they send their next command. */
  readonly #ahead = new Set<SimulatedProcess>()
  /** By `<action> <key>`. */
  readonly #scripted = new Map<string, Kind>()
  /** See `afterDecisionAt`. */
  readonly #interludes = new Map<string, () => Promise<void>>()
  /** See `forgetAttemptsOn`. */
  #forgottenKey: string | null = null
  #decisionDelayMs = 0
  /** See `spare`. */
  #spared: { readonly prefix: string; readonly keys: number } | null = null

  constructor(world: World, operator: Operator, rate: number, rival: Rival) {
    this.#rival = rival
    this.#world = world
    this.#operator = operator
    this.#random = world.cluster.random.fork('command ambushes')
    this.#rate = rate
    for (const host of world.cluster.serving) this.#attach(host)
    world.cluster.onServing.push((host) => this.#attach(host))
  }

  end(): void {
    this.#rate = 0
    this.#scripted.clear()
    this.#interludes.clear()
  }

  follow({ locks = [], releases = [], overtakenRead }: Script, keys: readonly string[]): void {
    if (overtakenRead !== undefined) this.#scripted.set(`read ${keys[overtakenRead]}`, 'overtaken-command')
    for (const [at, kind] of locks.entries()) if (kind) this.#scripted.set(`lock ${keys[at]}`, kind)
    for (const [at, kind] of releases.entries()) if (kind) this.#scripted.set(`release ${keys[at]}`, kind)
  }

  /** Holds back the reply to the next decision at this anchor while `interlude` runs, and then loses it. */
  afterDecisionAt(anchor: string, interlude: () => Promise<void>): void {
    this.#interludes.set(anchor, interlude)
  }

  /** Until it is called with null, a coordinator that asks for this key's lock forgets the attempt, as in a restart. */
  forgetAttemptsOn(key: string | null): void {
    this.#forgottenKey = key
  }

  /** Ambushes all these keys together as often as one other, or a transaction on them would never commit. */
  spare(prefix: string, keys: number): void {
    this.#spared = { prefix, keys }
  }

  #rateAt(key: string): number {
    return this.#spared && key.startsWith(this.#spared.prefix) ? this.#rate / this.#spared.keys : this.#rate
  }

  /** Makes every coordinator hold its locks for this much longer before it decides. */
  delayDecisions(delayMs: number): void {
    this.#decisionDelayMs = delayMs
  }

  #attach(host: Host): void {
    const locks = host.node?.components?.atomic.locks
    const process = host.process
    if (!locks || !process) return
    const observe = locks.observe.bind(locks)
    locks.observe = async (route, bucket, key) => {
      const isOvertaken =
        this.#scripted.delete(`read ${key}`) || (this.#rate > 0 && this.#random.chance(this.#rateAt(key) / 2))
      if (isOvertaken) {
        this.#note('overtaken-read', key)
        await this.#letRivalPass(process, route.options.key)
      }
      return observe(route, bucket, key)
    }
    const send = locks.send.bind(locks)
    locks.send = (route, bucket, given) => {
      const command =
        this.#rate > 0 && takesLock(given.locking) && this.#rateAt(given.locking.key) === this.#rate
          ? this.#impatient(given)
          : given
      const within = (budgetMs: number): Route => ({ ...route, deadlineAt: process.clock.monotonic() + budgetMs })
      const { action, key, lock } = command.locking
      const passing: Passing = {
        host,
        process,
        locking: command.locking,
        send: (budgetMs) => send(budgetMs === undefined ? route : within(budgetMs), bucket, command),
        resolve: () =>
          locks.resolve({ bucket, key, partition: route.ring.partitionIdOf(bucket, key, route.settings.n) }, lock),
      }
      this.#correctClock(process)
      if (action === 'lock' && key === this.#forgottenKey) {
        locks.running.delete(lock.attempt)
        return passing.send().then(() => new Promise(() => {}))
      }
      const interlude = action === 'decide' && this.#interludes.get(key)
      if (!interlude) return this.#pass(passing)
      this.#interludes.delete(key)
      return passing.send().then(async () => {
        await interlude()
        await sleep(process.clock, 0)
        return IN_DOUBT
      })
    }
  }

  #impatient({ locking, ...command }: Command): Command {
    const lock = { ...locking.lock, patienceMs: Math.min(locking.lock.patienceMs, this.#random.pick(PATIENCES_MS)) }
    return { ...command, locking: { ...locking, lock } }
  }

  async #pass(passing: Passing): Promise<CommandReply> {
    const random = this.#random
    const { process, locking } = passing
    const delay = (): Promise<void> => sleep(process.clock, random.exponential(DELAY_MS))
    const rate = locking.action === 'decide' ? this.#rate : this.#rateAt(locking.key)
    const isAmbushed = random.chance(takesLock(locking) ? rate : 1.5 * rate)
    if (isAmbushed && random.chance(STOP_RATE)) {
      const moment = `before ${locking.action} ${locking.key}`
      await stop(this.#world, this.#operator, random, { host: passing.host, role: 'coordinator', moment })
    }
    const name = `${takesLock(locking) ? 'lock' : locking.action} ${locking.key}`
    const kind =
      this.#scripted.get(name) ?? (isAmbushed ? random.pick(takesLock(locking) ? ON_LOCKS : ON_OTHERS) : null)
    this.#scripted.delete(name)
    if (kind !== null) this.#note(kind, name)
    if (kind === 'lost-command') return IN_DOUBT
    if (kind === 'late-command') {
      this.#late.add(passing)
      process.after(random.exponential(5 * DELAY_MS), () => void this.#deliver(passing))
      return IN_DOUBT
    }
    if (kind === 'slow-command') await delay()
    if (kind === 'overtaken-command') await this.#letRivalPass(process, locking.lock.anchor)
    if (locking.action === 'decide' && this.#decisionDelayMs > 0) await sleep(process.clock, this.#decisionDelayMs)
    if (locking.action === 'decide') await this.#deliverLate(passing)
    const reply = await passing.send()
    if (kind === 'lost-reply') return IN_DOUBT
    if (kind === 'hasty-waiter' && reply.verdict === 'done') await passing.resolve()
    if (kind === 'resent-command') {
      await delay()
      return { ...(await passing.send()), mayApply: true }
    }
    if (this.#rate > 0 && takesLock(locking) && reply.results[0]?.expiresAtMs) this.#stepClock(process)
    return reply
  }

  async #letRivalPass({ clock }: SimulatedProcess, anchor: string): Promise<void> {
    await sleep(clock, RIVAL_DELAY_MS)
    await this.#rival(anchor)
    await sleep(clock, 0)
  }

  /**
   * Lets the late commands on a transaction's keys arrive just before its decision. Sometimes the decision is slow too,
   * so that a waiter can abort the attempt first.
   */
  async #deliverLate({ process, locking }: Passing): Promise<void> {
    const { anchor } = locking.lock
    const late = [...this.#late].filter((one) => one.process === process && one.locking.lock.anchor === anchor)
    if (late.length > 0 && this.#random.chance(0.5)) await sleep(process.clock, DELAY_MS)
    for (const one of late) await this.#deliver(one)
  }

  async #deliver(passing: Passing): Promise<void> {
    if (this.#late.delete(passing)) await passing.send(LATE_BUDGET_MS)
  }

  /** The coordinator computes by a clock that is ahead, so a value expires for it and for no other node. */
  #stepClock(process: SimulatedProcess): void {
    const { plan, cluster, stability } = this.#world
    if (!plan.faults.includes('clock-step') || this.#ahead.has(process)) return
    this.#note('early-expiry', process.name)
    stability.disturb(ALL_CLOCKS)
    this.#ahead.add(process)
    process.clock.jump(CLOCK_STEP_MS)
    cluster.time.after(0, () => this.#correctClock(process))
  }

  #correctClock(process: SimulatedProcess): void {
    if (this.#ahead.delete(process)) process.clock.jump(-CLOCK_STEP_MS)
  }

  #note(kind: string, what: string): void {
    tally(this.#world.faults, kind)
    this.#world.trace(`fault ${kind} ${what}`)
  }
}
