// The reply with which a node may answer any request. A refused request has had no effect.

import { BINARY, nullable, oneOf } from './layout.ts'

// A reason travels as its position in this list: append only.
const REASONS = [
  'stale-members', // the member tables differ and must be synced
  'stale-settings', // the bucket's settings differ and must be synced
  'not-home', // the receiver is not a primary replica of the partition and was not asked to hold a hint
  'too-many-siblings',
  'idempotency-mismatch', // the idempotency token was already used with a different body
  'clock-ahead', // the timestamp is further ahead than the clock bound allows
  'hints-full',
  'storage-full',
  'not-serving', // starting, draining, or stopped by a failed disk
  'too-late', // the write comes from a retired actor, whose writes are final
  'not-live', // the write is a touch, and the receiver holds neither its value nor a later one live
  'lease-lost', // a lease write, and the receiver holds or has evicted a version that is at least as late
  'no-turn', // a conditional write does not get the key's turn, or no longer has it
] as const

export const REFUSAL = {
  reason: oneOf(REASONS),
  /** For stale-members and stale-settings: the receiver's table or settings, so that the sender can catch up. */
  correction: nullable(BINARY),
}
