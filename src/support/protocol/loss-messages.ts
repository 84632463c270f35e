// What members tell each other about damage that no replica could repair (cluster/disks/loss-table.ts).

import { LABEL_BYTES_MAX } from './fields.ts'
import { BINARY, BOOLEAN, listOf, NAME, SAFE_INTEGER, textOf, tuple, type ValueOf } from './layout.ts'

const LOSS = tuple({
  /** The storage identity that the directory got when the damage was found. */
  id: textOf(LABEL_BYTES_MAX, 1),
  member: NAME,
  foundAtMs: SAFE_INTEGER,
  /** A bit for each partition id that had no intact source, until it is settled. Empty after consent at the start. */
  partitions: BINARY,
  settledPartitions: BINARY,
  /** The operator has accepted the loss, or the files turned out to be whole. */
  isSettled: BOOLEAN,
})
export type Loss = ValueOf<typeof LOSS>

export const LOSSES = {
  /** `isDamaged`: the sender is rebuilding after damage. */
  request: { isDamaged: BOOLEAN, losses: listOf(LOSS) },
  /** Sent once the losses are durable. */
  reply: {},
}
