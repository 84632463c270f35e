// Recognizes the bulk calls of cache libraries, which send a MULTI only to save round trips, and hide its refusal.

import type { Step } from './steps.ts'

interface KeySteps {
  readonly key: string
  readonly steps: readonly Step[]
}

export interface TransactionLimits {
  readonly keysMax: number
  readonly bytesMax: number
}

/** Fewer large values are more likely to belong together than to be a bulk call. */
const BULK_PUTS_MIN = 17

/** The size of the values that the operations leave in their keys, if they only put values or change expiries. */
export function newBytesIn(operations: readonly KeySteps[]): number {
  const values = new Map(
    operations.flatMap(({ key, steps: [put] }) => (put?.content ? [[key, put.content.bytes]] : [])),
  )
  return values.values().reduce((sum, { length }) => sum + length, 0)
}

/** Whether the operations exceed a transaction, and are all reads, all deletes, or all plain puts with their expiries. */
export function isOversizedBulk(
  operations: readonly KeySteps[],
  areReads: boolean,
  limits: TransactionLimits,
): boolean {
  const byKey = [...Map.groupBy(operations, ({ key }) => key).values()]
  const arePuts = byKey.every((ofKey) =>
    ofKey.every((one, at) => isPlain(one, 'put') || (at > 0 && isPlain(one, 'touch'))),
  )
  if (byKey.length > limits.keysMax) return arePuts || areReads || operations.every((one) => isPlain(one, 'delete'))
  const puts = operations.filter((one) => isPlain(one, 'put'))
  return arePuts && puts.length >= BULK_PUTS_MIN && newBytesIn(puts) > limits.bytesMax
}

function isPlain({ steps: [step, second] }: KeySteps, op: Step['op']): boolean {
  return step?.op === op && step.condition === 'always' && second === undefined
}
