// Lets concurrent reads of one key at one level share a fan-out to the replicas.
//
// Joining a fan-out that is in flight would break `strict`: its replicas may have answered before a write that was
// acknowledged before the new read arrived. So each key and level has a lane with one fan-out in flight and one queued.
// A read joins the queued one, which starts when the one in flight ends.
//
// Invariants: a read shares only a fan-out that starts after it arrived. It is answered by its own deadline, and its
// fan-out gets at least three quarters of its timeout.

import type { GetOptions, GetOutcome } from '../../dynamo/coordinator/operations.ts'
import { EMPTY_CONTEXT } from '../../core/causality/context-token.ts'
import { idOf } from '../../core/ring/partition.ts'
import type { Clock, Timer } from '../../support/ports/clock.ts'
import { answerFor, levelOf } from './shared-answer.ts'

export interface ReadCoalescerDeps {
  readonly clock: Clock
  /** Starts a fan-out. */
  readonly read: (options: GetOptions) => Promise<GetOutcome>
  /** The longest wait for the fan-out in flight. After that it counts as stalled, and the queued one starts anyway. */
  readonly waitMsMax: number
  /** The least time between the starts of two fan-outs while reads overlap. It lets more reads join on a fast network. */
  readonly gapMsOf: (options: GetOptions) => number
}

/**
 * The fraction of its timeout that a read may spend in the queue. Sharing a fan-out with an earlier deadline may
 * shorten its timeout by the same fraction again.
 */
const TIMEOUT_SHARE_MAX = 1 / 8

interface Caller {
  readonly options: GetOptions
  readonly deadlineAt: number
  readonly resolve: (outcome: GetOutcome) => void
  readonly reject: (error: unknown) => void
}

interface Lane {
  readonly id: string
  /** The callers of the latest fan-out. */
  inFlight: Caller[]
  queued: Caller[]
  /** Starts the queued fan-out at `dueAt`, or closes the lane if nothing is queued by then. */
  timer: Timer | null
  dueAt: number
}

export class ReadCoalescer {
  readonly #deps: ReadCoalescerDeps
  readonly #lanes = new Map<string, Lane>()
  /** The number of reads that needed no fan-out of their own. */
  coalesced = 0

  constructor(deps: ReadCoalescerDeps) {
    this.#deps = deps
  }

  get(options: GetOptions): Promise<GetOutcome> {
    const level = levelOf(options)
    if (level === null) return this.#deps.read(options)
    const now = this.#deps.clock.monotonic()
    const id = `${level}/${idOf(options)}`
    return new Promise((resolve, reject) => {
      const caller = { options, deadlineAt: now + options.timeoutMs, resolve, reject }
      const lane = this.#lanes.get(id)
      if (lane === undefined) {
        const opened = { id, inFlight: [], queued: [caller], timer: null, dueAt: Infinity }
        this.#lanes.set(id, opened)
        return this.#advance(opened)
      }
      lane.queued.push(caller)
      this.#advanceBy(lane, now + Math.min(this.#deps.waitMsMax, options.timeoutMs * TIMEOUT_SHARE_MAX))
    })
  }

  #advanceBy(lane: Lane, dueAt: number): void {
    if (dueAt >= lane.dueAt) return
    const { clock } = this.#deps
    lane.timer?.cancel()
    lane.dueAt = dueAt
    lane.timer = clock.after(Math.max(0, dueAt - clock.monotonic()), () => this.#advance(lane))
  }

  /** Starts the queued fan-out, or closes the lane. */
  #advance(lane: Lane): void {
    const { clock, gapMsOf } = this.#deps
    const callers = lane.queued
    const startedAt = clock.monotonic()
    lane.timer?.cancel()
    lane.timer = null
    lane.dueAt = Infinity
    lane.inFlight = callers
    lane.queued = []
    const [first] = callers
    if (first === undefined) {
      this.#lanes.delete(lane.id)
      return
    }
    const ended = (): void => {
      if (lane.inFlight !== callers) return
      // A client that sends one read at a time is never delayed.
      const overlaps = callers.length + lane.queued.length > 1
      const nextAt = overlaps ? startedAt + gapMsOf(first.options) : startedAt
      if (nextAt > clock.monotonic()) this.#advanceBy(lane, nextAt)
      else this.#advance(lane)
    }
    // The next fan-out may start after the first group's result, so that a read with a long timeout does not block the
    // lane.
    let hasEnded = false
    for (const group of byDeadline(callers, startedAt)) {
      void this.#serve(group, () => {
        if (!hasEnded) ended()
        hasEnded = true
      })
    }
  }

  /** Runs one fan-out for callers in order of their deadlines. `ended` runs before any of them is answered. */
  async #serve(callers: readonly Caller[], ended: () => void): Promise<void> {
    try {
      const outcome = await this.#deps.read(sharedOptions(callers, this.#deps.clock.monotonic())).finally(ended)
      const isOwn = callers.length === 1
      const behind = callers.filter((caller) => !answer(caller, outcome, isOwn))
      this.coalesced += Math.max(0, callers.length - behind.length - 1)
      // The shared answer does not cover these callers' contexts. Read again for each distinct context. Such a read passes
      // the context to the replicas, so it is never repeated.
      for (const group of Map.groupBy(behind, ({ options }) => String(options.context?.seen)).values())
        void this.#serve(group, () => {})
    } catch (error) {
      for (const { reject } of callers) reject(error)
    }
  }
}

/**
 * Splits callers into groups with nearly the same deadline. A fan-out hedges and gives up by its earliest deadline, so
 * one caller with a short timeout would otherwise fail the others, or get them a sloppy answer.
 */
function byDeadline(callers: readonly Caller[], now: number): Caller[][] {
  const groups: Caller[][] = []
  let group: Caller[] = []
  for (const caller of callers.toSorted((a, b) => a.deadlineAt - b.deadlineAt)) {
    const shortenedByMs = Math.max(now, caller.deadlineAt) - Math.max(now, group[0]?.deadlineAt ?? now)
    if (group.length === 0 || shortenedByMs > caller.options.timeoutMs * TIMEOUT_SHARE_MAX) {
      group = []
      groups.push(group)
    }
    group.push(caller)
  }
  return groups
}

function sharedOptions(callers: readonly Caller[], now: number): GetOptions {
  const { options, deadlineAt } = callers[0] as Caller
  const timeoutMs = Math.max(0, deadlineAt - now)
  if (callers.length === 1) return { ...options, timeoutMs }
  const { context, ...common } = options
  const isCommon = context !== undefined && callers.every((other) => other.options.context?.seen.equals(context.seen))
  return {
    ...common,
    timeoutMs,
    explain: callers.some((caller) => caller.options.explain),
    trace: callers.find((caller) => caller.options.trace)?.options.trace ?? null,
    ...(isCommon && { context: { ...EMPTY_CONTEXT, seen: context.seen } }),
  }
}

/** Answers the caller, or returns false if the outcome does not include the caller's context. */
function answer({ options, resolve }: Caller, outcome: GetOutcome, isOwn: boolean): boolean {
  const isAnswer = outcome.type === 'found' || outcome.type === 'not-found'
  const own = isAnswer && !isOwn ? answerFor(outcome, options.context) : outcome
  if (own === null) return false
  if (own.explain === undefined || options.explain) resolve(own)
  else {
    const { explain: _, ...unexplained } = own
    resolve(unexplained)
  }
  return true
}
