// Hinted handoff: delivers stored hints to their target once it is reachable, at the rate that the target grants.
//
// Invariants: a hint is removed only after the target's current storage has acknowledged the exact revision that is
// stored. A hint that cannot be delivered delays the others by at most one call of `deliver`.

import { askPeer, type Peers } from '../link/peers.ts'
import type { Hint } from '../storage/hint-store.ts'
import { type Storage, tryToStore } from '../storage/storage.ts'

export interface HintDeliveryDeps {
  readonly self: string
  readonly storage: Storage
  readonly peers: Peers
  /**
   * Sends a hint to its target. Resolves to true once the target's current storage has acknowledged it with the
   * bucket's durability.
   */
  readonly send: (hint: Hint, budgetMs: number) => Promise<boolean>
  /** Called after a delivery, with the time since the hint was first stored. */
  readonly onDelivered: (ageMs: number) => void
  readonly now: () => number
  readonly budgetMs: number
  /** The maximum number of hints in flight to one member. */
  readonly concurrency: number
  /** Called when a reachable target did not accept a hint. The hint is retried in the next pass. */
  readonly onSkipped?: (hint: Hint) => void
}

/** One pass through a target's hint queue. Skipped hints are retried after the pass ends. */
interface Pass {
  /** The queue position of the last hint tried. */
  position: number
  /** Whether a hint before that position was not delivered. */
  hasSkipped: boolean
}

/** The bytes delivered per call if the target is this node, which needs no grant. */
const LOCAL_GRANT_BYTES = 1 << 20
/** The position before the first hint of a queue. */
const QUEUE_START = 0

export class HintDelivery {
  readonly #deps: HintDeliveryDeps
  readonly #passes = new Map<string, Pass>()
  readonly #delivered = new Map<string, number>()

  constructor(deps: HintDeliveryDeps) {
    this.#deps = deps
  }

  /**
   * Delivers as many hints as the target grants now. Resolves to true if the caller should call again at once, because
   * delivery made progress and untried hints remain. Never rejects.
   */
  async deliver(target: string): Promise<boolean> {
    const { self, storage, peers, budgetMs } = this.#deps
    const pendingBytes = storage.hints.stats().perTarget.find((entry) => entry.target === target)?.bytes ?? 0
    if (pendingBytes === 0 || !this.#isReachable(target)) return false

    let grantedBytes = Math.min(pendingBytes, LOCAL_GRANT_BYTES)
    if (target !== self) {
      const answer = await askPeer(peers, target, { type: 'handoff', pendingBytes }, budgetMs)
      grantedBytes = answer?.reply.bytesGranted ?? 0
    }
    // `hints.next` always returns at least one hint, so a grant of zero must be handled here.
    if (grantedBytes === 0) return false

    const pass = this.#passFor(target)
    const hints = storage.hints.next(target, grantedBytes, pass.position)
    for (const group of groupsOf(hints, this.#deps.concurrency)) {
      const delivered = await Promise.all(group.map((hint) => this.#deliverOne(hint)))
      pass.position = (group.at(-1) as Hint).position
      const areAllDelivered = !delivered.includes(false)
      if (areAllDelivered) continue
      pass.hasSkipped = true
      // The target is unreachable, slow or refusing. Stop for now; the next call resumes after these hints.
      const isNoneDelivered = !delivered.includes(true)
      if (isNoneDelivered || !this.#isReachable(target)) return false
    }
    if (this.#hasHintsAfter(target, pass.position)) return true

    this.#passes.delete(target)
    // A hint that was updated while in flight is still stored, at a position that this pass has already visited.
    return !pass.hasSkipped && this.#hasHintsAfter(target, QUEUE_START)
  }

  /** The pass that is under way for the target, or a new one if that has no hints left to try. */
  #passFor(target: string): Pass {
    const current = this.#passes.get(target)
    if (current !== undefined && this.#hasHintsAfter(target, current.position)) return current
    const pass = { position: QUEUE_START, hasSkipped: false }
    this.#passes.set(target, pass)
    return pass
  }

  #hasHintsAfter(target: string, position: number): boolean {
    return this.#deps.storage.hints.next(target, 1, position).length > 0
  }

  /** The number of hints that the target has acknowledged since the last call. */
  takeDelivered(target: string): number {
    const delivered = this.#delivered.get(target) ?? 0
    this.#delivered.delete(target)
    return delivered
  }

  async #deliverOne(hint: Hint): Promise<boolean> {
    const { send, budgetMs, onDelivered, onSkipped, now } = this.#deps
    if (!(await send(hint, budgetMs))) {
      if (this.#isReachable(hint.target)) onSkipped?.(hint)
      return false
    }
    if (!this.#remove(hint)) return false
    this.#delivered.set(hint.target, (this.#delivered.get(hint.target) ?? 0) + 1)
    onDelivered(Math.max(0, now() - hint.sinceMs))
    return true
  }

  #isReachable(target: string): boolean {
    const { self, peers } = this.#deps
    return target === self || peers.reachable(target)
  }

  /**
   * Removes a delivered hint. Returns false if the storage has failed or is closing; the hint is then delivered again
   * later.
   */
  #remove(hint: Hint): boolean {
    return tryToStore(() => this.#deps.storage.hints.remove(hint))
  }
}

function groupsOf(hints: readonly Hint[], size: number): Hint[][] {
  const groups: Hint[][] = []
  for (let i = 0; i < hints.length; i += size) groups.push(hints.slice(i, i + size))
  return groups
}
