// Random schedules for the naive model: the events of three replicas, their clients and their messages, in any order. A
// step that does not apply when it is reached is a no-op, so schedules can shrink freely.

import * as fc from 'fast-check'
import type { WriteToken } from '../../../src/core/at-most-once/tokens.ts'

export type Step =
  | {
      readonly op: 'put' | 'delete'
      /** Makes the write an attempt. Writes of one key with the same `op` and `attemptOf` are attempts of one write. */
      readonly attemptOf?: { readonly kind: WriteToken['kind']; readonly write: number }
      /** Makes the write carry the cancellation of an earlier attempt, counted from the latest. */
      readonly cancels?: number
      readonly key: number
      readonly actor: number
      readonly session: number
      readonly primaries: number
    }
  | { readonly op: 'deliver' | 'duplicate' | 'lose'; readonly at: number }
  | { readonly op: 'read'; readonly key: number; readonly first: number; readonly second: number }
  | { readonly op: 'begin-read'; readonly key: number; readonly primary: number }
  | { readonly op: 'end-read'; readonly at: number; readonly primary: number }
  | { readonly op: 'ask-snapshot'; readonly from: number; readonly to: number }
  | { readonly op: 'take-snapshot'; readonly at: number; readonly again: boolean }
  /** An index past the last replica means all replicas. */
  | { readonly op: 'report'; readonly primary: number }
  | { readonly op: 'wipe'; readonly primary: number }
  | { readonly op: 'prune'; readonly primary: number; readonly key: number }
  | { readonly op: 'corrupt'; readonly primary: number; readonly keys: number }

const primary = fc.nat(2)
const at = fc.nat(30)

/** Relative frequencies of the steps other than puts and deliveries. */
export interface Weights {
  readonly delete: number
  readonly purge: number
  readonly sync: number
  readonly fault: number
  readonly read: number
  readonly attempt?: number
  readonly cancel?: number
}

export const EVERYTHING: Weights = { delete: 3, purge: 4, sync: 4, fault: 1, read: 4 }
export const TOKENS: Weights = { ...EVERYTHING, attempt: 12, cancel: 2 }
export const TOMBSTONES: Weights = { delete: 6, purge: 8, sync: 0, fault: 0, read: 2 }
export const LOST_DISKS: Weights = { delete: 0, purge: 0, sync: 8, fault: 3, read: 4 }

export function steps(weights: Weights, keys = 2): fc.Arbitrary<Step[]> {
  const key = fc.nat(keys - 1)
  const write = { key, actor: fc.nat(2), session: fc.integer({ min: -2, max: 3 }), primaries: fc.nat(7) }
  const attemptOf = fc.record({ kind: fc.constantFrom('keyed', 'fenced', 'brief'), write: fc.nat(1) })
  const of = (weight: number, arbitrary: fc.Arbitrary<Step>): { weight: number; arbitrary: fc.Arbitrary<Step> } => ({
    weight,
    arbitrary,
  })
  const step = fc.oneof(
    of(6, fc.record({ op: fc.constant('put' as const), ...write })),
    of(weights.delete, fc.record({ op: fc.constant('delete' as const), ...write })),
    of(6, fc.record({ op: fc.constantFrom('deliver' as const, 'deliver' as const, 'duplicate' as const), at })),
    of(1, fc.record({ op: fc.constant('lose' as const), at })),
    of(weights.read, fc.record({ op: fc.constant('read' as const), key, first: primary, second: primary })),
    of(2, fc.record({ op: fc.constant('begin-read' as const), key, primary })),
    of(2, fc.record({ op: fc.constant('end-read' as const), at, primary })),
    of(weights.sync, fc.record({ op: fc.constant('ask-snapshot' as const), from: primary, to: primary })),
    of(weights.sync, fc.record({ op: fc.constant('take-snapshot' as const), at, again: fc.boolean() })),
    of(weights.purge, fc.record({ op: fc.constant('report' as const), primary: fc.nat(5) })),
    of(weights.purge, fc.record({ op: fc.constant('prune' as const), primary, key })),
    of(weights.fault, fc.record({ op: fc.constant('wipe' as const), primary })),
    of(weights.fault, fc.record({ op: fc.constant('corrupt' as const), primary, keys: fc.nat(3) })),
    of(weights.attempt ?? 0, fc.record({ op: fc.constantFrom('put', 'put', 'put', 'delete'), ...write, attemptOf })),
    of(weights.cancel ?? 0, fc.record({ op: fc.constant('delete' as const), ...write, cancels: fc.nat(3) })),
  )
  return fc.array(step, { minLength: 4, maxLength: 60, size: 'max' })
}
