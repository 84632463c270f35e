// A few keys that transactions use together, and their history. The checker's search grows quickly with the number of
// operations, so the workload replaces a group that is full.

import type { AtomicKey } from '../atomic/commands.ts'
import type { Operation } from '../checkers/atomic/linearizability.ts'
import type { Sent } from '../checkers/atomic/snapshots.ts'
import { asTransaction, mayWrite, type Transaction } from '../checkers/atomic/strict-serializability.ts'

const OPERATIONS_MAX = 60
const UNKNOWN_MAX = 4

export class Group {
  readonly prefix: string
  /** In ascending order. Each has the history of its single operations. */
  readonly keys: readonly AtomicKey[]
  readonly transactions: Sent[] = []

  /** The last key gets no idempotency keys, so that the sweeper can remove its register. */
  constructor(number: number) {
    this.prefix = `g${number}-`
    this.keys = ['a', 'b', 'c'].map((name) => ({
      name: this.prefix + name,
      remembers: name !== 'c',
      operations: [],
      notApplied: [],
      seen: null,
      appends: 0,
    }))
  }

  /** The requests that have or may have taken effect. */
  get history(): readonly Transaction[] {
    const singles = this.keys.flatMap(({ name, operations }) => operations.map((one) => asTransaction(name, one)))
    return [...singles, ...this.transactions.flatMap(({ result }) => result ?? [])]
  }

  /** All requests, also those that were not applied. */
  get requests(): readonly Sent[] {
    const singles = this.keys.flatMap(({ name, operations, notApplied }) => [
      ...operations.map((one) => sentOf(name, one, asTransaction(name, one))),
      ...notApplied.map((one) => sentOf(name, one, null)),
    ])
    return [...singles, ...this.transactions]
  }

  get isFull(): boolean {
    const { history } = this
    const unknown = history.filter((one) => one.outcome === 'unknown' && mayWrite(one))
    return history.length >= OPERATIONS_MAX || unknown.length >= UNKNOWN_MAX
  }
}

function sentOf(key: string, { call, start, end }: Operation, result: Transaction | null): Sent {
  return { start, end, intent: [{ key, call, answer: null }], result }
}
