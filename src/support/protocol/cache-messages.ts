// The messages of buckets that serve as caches.

import { AMOUNT, BINARY, BOOLEAN, BUCKET, INTEGER, KEY, type Message, nullable, oneOf } from './layout.ts'

/** Tells another primary replica how often keys of a bucket with eviction were read here (repair/use-sharing.ts). */
export const USES = {
  request: {
    bucket: BUCKET,
    /** Five bytes per key: the upper half of its hash, little-endian, and its count of uses. */
    uses: BINARY,
  },
  reply: {},
}
export type UsesRequest = Message<'uses', typeof USES.request>
export type UsesReply = Message<'uses', typeof USES.reply>

/** Takes, renews, releases or checks a key's lease at its lease owner (cache/lease-table.ts). */
export const LEASE = {
  request: {
    bucket: BUCKET,
    key: KEY,
    partition: INTEGER,
    /**
     * `hold` takes, renews or releases the lease, unless another holder has it. `confirm` is a `hold` that a release
     * may have overtaken, so it never takes the lease. `check` changes nothing.
     */
    action: oneOf(['hold', 'confirm', 'check']),
    /** Identifies the holder. */
    id: AMOUNT,
    /** How long to hold the lease from now; 0 releases it. */
    leaseMs: INTEGER,
    /**
     * The timestamp that the holder's write will have, or null if it is not known yet. A version or eviction mark that
     * reaches it ends the lease.
     */
    writeTimestamp: nullable(AMOUNT),
  },
  reply: {
    /** Whether another holder has the lease. */
    isTaken: BOOLEAN,
  },
}
export type LeaseRequest = Message<'lease', typeof LEASE.request>
