// What members tell each other about partitions of which no intact copy was left (cluster/disks/loss-table.ts).

import { LOSS_CAUSES } from '../../core/loss-causes.ts'
import { LABEL_BYTES_MAX } from './fields.ts'
import { BINARY, BOOLEAN, BUCKET, listOf, NAME, oneOf, SAFE_INTEGER, textOf, tuple, type ValueOf } from './layout.ts'

const LOSS = tuple({
  /** The member's storage identity when the loss was found. Any cause but damage is put in front of it. */
  id: textOf(LABEL_BYTES_MAX, 1),
  member: NAME,
  foundAtMs: SAFE_INTEGER,
  /** A bit for each partition id that had no intact source, until it is settled. Empty after consent at the start. */
  partitions: BINARY,
  settledPartitions: BINARY,
  /** The operator has accepted the loss, or the files turned out to be whole. */
  isSettled: BOOLEAN,
  cause: oneOf(LOSS_CAUSES),
  /** The stored names of the buckets that have begun empty since the loss was found. */
  newerBuckets: listOf(BUCKET),
})
export type Loss = ValueOf<typeof LOSS>

export const LOSS_TABLE = {
  /** `isDamaged`: the sender is rebuilding after damage. */
  request: { isDamaged: BOOLEAN, losses: listOf(LOSS) },
  /** Sent once the losses are durable. */
  reply: {},
}
