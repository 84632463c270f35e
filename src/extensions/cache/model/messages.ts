// The message of leases.

import {
  AMOUNT,
  BOOLEAN,
  BUCKET,
  INTEGER,
  KEY,
  type Message,
  nullable,
  oneOf,
} from '../../../support/protocol/layout.ts'
import type { MessageTable } from '../../../support/protocol/message-table.ts'

/** Takes, renews, releases or checks a key's lease at its lease owner (cache/lease-table.ts). */
const LEASE = {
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

export const CACHE_MESSAGES = {
  lease: { code: 55, ...LEASE },
} satisfies MessageTable

declare module '../../../support/protocol/message-table.ts' {
  interface MessageTables {
    readonly cache: typeof CACHE_MESSAGES
  }
}
