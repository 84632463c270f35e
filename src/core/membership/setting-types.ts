// The types of values that bucket settings have, as guards for what is read from a disk or a peer. The HTTP API puts
// narrower limits on new values.

import { REPLICAS_MAX } from '../ring/partition.ts'

export type Guard<T> = (value: unknown) => value is T

export const LEVEL_NAMES = ['one', 'quorum', 'all'] as const

export function isOneOf<const T>(choices: readonly T[]): Guard<T> {
  return (value): value is T => choices.some((choice) => choice === value)
}

export function isBoolean(value: unknown): value is boolean {
  return typeof value === 'boolean'
}

export function isAmount(value: unknown): value is number {
  return typeof value === 'number' && value >= 0
}

export function isAmountOrNull(value: unknown): value is number | null {
  return value === null || isAmount(value)
}

export function isFraction(value: unknown): value is number {
  return isAmount(value) && value <= 1
}

export function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 1
}

export function isReplicationFactor(value: unknown): value is number {
  return isCount(value) && value <= REPLICAS_MAX
}

export function isQuorum(value: unknown): value is number | (typeof LEVEL_NAMES)[number] {
  if (typeof value === 'number') return Number.isInteger(value) && value >= 1
  return LEVEL_NAMES.some((name) => name === value)
}
