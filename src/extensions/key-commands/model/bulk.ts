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
export const BULK_PUTS_MIN = 17

/** The size of the values that the operations leave in their keys, if they only put values or change expiries. */
export function newBytesIn(operations: readonly KeySteps[]): number {
  const values = new Map(
    operations.flatMap(({ key, steps: [put] }) => (put?.content ? [[key, put.content.bytes]] : [])),
  )
  return values.values().reduce((sum, { length }) => sum + length, 0)
}

/**
 * Returns `oversized` for a bulk call that exceeds a transaction: all reads, all deletes, or all plain puts with their
 * expiries. Returns `puts` for such puts that fit, and whose transaction need not read the values that they replace.
 */
export function bulkOf(
  operations: readonly KeySteps[],
  areReads: boolean,
  limits: TransactionLimits,
): 'oversized' | 'puts' | null {
  const byKey = [...Map.groupBy(operations, ({ key }) => key).values()]
  const arePuts = byKey.every((ofKey) => ofKey.every((one, at) => isPut(one) || (at > 0 && isPlain(one, 'touch'))))
  if (byKey.length > limits.keysMax)
    return arePuts || areReads || operations.every((one) => isPlain(one, 'delete')) ? 'oversized' : null
  const puts = operations.filter((one) => isPlain(one, 'put'))
  if (!arePuts || puts.length < BULK_PUTS_MIN) return null
  return newBytesIn(puts) > limits.bytesMax ? 'oversized' : 'puts'
}

/** An expiry that has passed turns a put or a touch into a delete. */
function isPut(operation: KeySteps): boolean {
  return isPlain(operation, 'put') || (isPlain(operation, 'delete') && operation.steps[0]?.expiresAtMs !== null)
}

function isPlain({ steps: [step, second] }: KeySteps, op: Step['op']): boolean {
  return step?.op === op && step.condition === 'always' && second === undefined
}
