// Lets the requests that wait for a silent member (`support/silence.ts`) ask another primary replica before their hedge
// delay has passed. They never ask a fallback early, so a false alarm cannot weaken a receipt.
//
// An overloaded member can seem silent, and hedges would then add to the load. So they are limited to a share of all
// requests (Dean and Barroso, "The Tail at Scale", 2013).

import { invariant } from '../../../errors.ts'
import type { Peers } from '../../link/peers.ts'

const SHARE = 0.05
const BURST_MAX = 256

export const NOT_WAITING = -1

export interface Waiter {
  /** The index in the list of waiters, which only `EarlyHedges` changes. A Set would cost each request much more. */
  waiterIndex: number
  onSilence(): void
}

export class EarlyHedges {
  readonly #peers: Pick<Peers, 'silent' | 'reachable'>
  readonly #waiters: Waiter[] = []
  #allowance = BURST_MAX

  constructor(peers: Pick<Peers, 'silent' | 'reachable'>) {
    this.#peers = peers
  }

  get silent(): ReadonlySet<string> {
    return this.#peers.silent
  }

  /** Whether the peer is reachable and not silent. */
  isResponsive(peer: string): boolean {
    return this.#peers.reachable(peer) && !this.silent.has(peer)
  }

  countRequest(): void {
    if (this.#allowance < BURST_MAX) this.#allowance += SHARE
  }

  /** Returns whether one more hedge is allowed, and counts it if so. */
  tryHedge(): boolean {
    if (this.#allowance < 1) return false
    this.#allowance--
    return true
  }

  add(waiter: Waiter): void {
    invariant(waiter.waiterIndex === NOT_WAITING, 'a waiter is added once')
    waiter.waiterIndex = this.#waiters.push(waiter) - 1
  }

  remove(waiter: Waiter): void {
    if (waiter.waiterIndex === NOT_WAITING) return
    const last = this.#waiters.pop() as Waiter
    if (last !== waiter) this.#waiters[waiter.waiterIndex] = last
    last.waiterIndex = waiter.waiterIndex
    waiter.waiterIndex = NOT_WAITING
  }

  /** Notifies all waiters. Call when a member has become silent, or reachable again. */
  wake(): void {
    for (const waiter of [...this.#waiters]) if (waiter.waiterIndex !== NOT_WAITING) waiter.onSilence()
  }
}
