// A few keys that transactions use together, and their history. The checker's search grows quickly with the number of
// operations, so the workload replaces a group that is full.

import type { AtomicKey } from '../atomic/commands.ts'
import { asTransaction, mayWrite, type Transaction } from '../checkers/strict-serializability.ts'

const OPERATIONS_MAX = 60
const UNKNOWN_MAX = 4

export class Group {
  readonly prefix: string
  /** In ascending order. Each has the history of its single operations. */
  readonly keys: readonly AtomicKey[]
  readonly transactions: Transaction[] = []

  /** The last key gets no idempotency keys, so that the sweeper can remove its register. */
  constructor(number: number) {
    this.prefix = `g${number}-`
    this.keys = ['a', 'b', 'c'].map((name) => ({
      name: this.prefix + name,
      remembers: name !== 'c',
      operations: [],
      seen: null,
      appends: 0,
    }))
  }

  get history(): readonly Transaction[] {
    const singles = this.keys.flatMap(({ name, operations }) => operations.map((one) => asTransaction(name, one)))
    return [...singles, ...this.transactions]
  }

  get isFull(): boolean {
    const { history } = this
    const unknown = history.filter((one) => one.outcome === 'unknown' && mayWrite(one))
    return history.length >= OPERATIONS_MAX || unknown.length >= UNKNOWN_MAX
  }
}
