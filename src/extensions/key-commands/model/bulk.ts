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
/** With fewer keys, reads and deletes are a transaction or fail. */
const WIDE_KEYS_MIN = 257

/** The size of the values that the operations leave in their keys, if they only put values or change expiries. */
export function newBytesIn(operations: readonly KeySteps[]): number {
  const values = new Map(
    operations.flatMap(({ key, steps: [put] }) => (put?.content ? [[key, put.content.bytes]] : [])),
  )
  return values.values().reduce((sum, { length }) => sum + length, 0)
}

/**
 * How a bulk call runs. Its commands are all reads, all deletes, or all plain puts with their expiries.
 *
 * - `oversized`: key by key, because it exceeds a transaction.
 * - `wide` and `wide-puts`: as a transaction, or key by key if that is refused. The stored values count as read, even if
 *   they are overwritten, because locking so many large values would outlast the timeout.
 * - `puts`: as a transaction that need not read the values that it replaces.
 */
export type Bulk = 'oversized' | 'wide' | 'wide-puts' | 'puts'

/** Returns null if the operations are an ordinary transaction. */
export function bulkOf(operations: readonly KeySteps[], areReads: boolean, limits: TransactionLimits): Bulk | null {
  const byKey = [...Map.groupBy(operations, ({ key }) => key).values()]
  const arePuts = byKey.every((ofKey) => ofKey.every((one, at) => isPut(one) || (at > 0 && isPlain(one, 'touch'))))
  const puts = operations.filter((one) => isPlain(one, 'put'))
  const isWide = byKey.length >= WIDE_KEYS_MIN
  const isBulk = isWide
    ? arePuts || areReads || operations.every((one) => isPlain(one, 'delete'))
    : arePuts && puts.length >= BULK_PUTS_MIN
  if (!isBulk) return null
  if (byKey.length > limits.keysMax || newBytesIn(puts) > limits.bytesMax) return 'oversized'
  if (!isWide) return 'puts'
  return arePuts ? 'wide-puts' : 'wide'
}

/** An expiry that has passed turns a put or a touch into a delete. */
function isPut(operation: KeySteps): boolean {
  return isPlain(operation, 'put') || (isPlain(operation, 'delete') && operation.steps[0]?.expiresAtMs !== null)
}

function isPlain({ steps: [step, second] }: KeySteps, op: Step['op']): boolean {
  return step?.op === op && step.condition === 'always' && second === undefined
}
