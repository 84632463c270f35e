// Checks G25: decides whether the transactions and single operations on a few keys have a serial order that respects real
// time. Each key behaves as in `linearizability.ts`, whose rules for workloads apply here too.

import { ABSENT, type Call, nameOf, type Operation, type State, statesAfter, withExpiry } from './linearizability.ts'
import type { Answer } from '../../../../src/simulator/atomic/values.ts'
import { type Interval, whyNoOrder } from './serial-order.ts'

export interface Part {
  readonly key: string
  readonly call: Call
  /** Null allows any answer, provided that the call changes the key. */
  readonly answer: Answer | null
}

/** All attempts under one idempotency key are one transaction. */
export interface Transaction extends Interval {
  /** In the order in which they run. Those of an aborted transaction end with the one that failed. */
  readonly parts: readonly Part[]
  /**
   * - `aborted`: its writes are undone, but a value that it found expired stays so.
   * - `observed`: it leaves even an expired value as it is. This is how a listing reads a key.
   * - `unknown`: it may take effect with these answers at any time after its start, or never.
   */
  readonly outcome: 'committed' | 'aborted' | 'observed' | 'unknown'
}

/** By key. It has every key of the history. */
type States = Readonly<Record<string, State>>

export function asTransaction(key: string, { call, start, end, answer }: Operation): Transaction {
  return { parts: [{ key, call, answer }], start, end, outcome: answer === null ? 'unknown' : 'committed' }
}

/** Returns null if the history is strictly serializable. See `whyNoOrder` for the rest. */
export function whyNotSerializable(history: readonly Transaction[], statesMax?: number): string | null {
  return whyNoOrder<Transaction, States>(
    history.filter((transaction) => isAnswered(transaction) || mayWrite(transaction)),
    {
      initial: Object.fromEntries(history.flatMap(({ parts }) => parts.map(({ key }) => [key, ABSENT]))),
      isAnswered,
      nameOf: (states) => Object.values(states).map(nameOf).join(),
      statesAfter: (states, transaction) =>
        withExpiries(states, transaction).flatMap((before) => {
          const after = run(before, transaction.parts)
          if (transaction.outcome === 'committed' || transaction.outcome === 'unknown') return after
          return after.length === 0 ? [] : [transaction.outcome === 'aborted' ? before : states]
        }),
    },
    statesMax,
  )
}

function isAnswered({ outcome }: Transaction): boolean {
  return outcome !== 'unknown'
}

export function mayWrite({ parts }: Transaction): boolean {
  return parts.some(({ call }) => call.op !== 'get')
}

/** A transaction runs at one instant, so its values expire before it or not at all. */
function withExpiries(states: States, transaction: Transaction): readonly States[] {
  let all = [states]
  for (const key of new Set(transaction.parts.map((part) => part.key)))
    all = all.flatMap((one) => withExpiry(one[key] as State, transaction).map((state) => ({ ...one, [key]: state })))
  return all
}

function run(states: States, parts: readonly Part[]): readonly States[] {
  let all = [states]
  for (const part of parts)
    all = all.flatMap((one) =>
      statesAfter(one[part.key] as State, part).map((state) => ({ ...one, [part.key]: state })),
    )
  return all
}
