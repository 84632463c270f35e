// Where a page begins and ends, for live listings and for those of a snapshot.

import type { ExportLine } from '../../../support/export-record.ts'
import type { ListPosition } from '../../../support/protocol/listing-messages.ts'
import type { Exported, ListOptions } from '../operations.ts'
import { type ListingCursors, positionAt } from './listing-cursor.ts'
import { partitionAt, startOf } from './scan-order.ts'

/** The position after which the page begins. It must be before the end of the requested partitions. */
export function startingPosition(
  { cursor, fromOffset, lines }: ListOptions,
  cursors: ListingCursors,
  partitions: number,
): ListPosition | 'bad-cursor' {
  const { from = 0, to = partitions } = lines ?? {}
  if (from >= partitions) return 'bad-cursor'
  const first = fromOffset === undefined ? startOf(from, partitions) : positionAt(fromOffset)
  const after = cursor === null ? first : cursors.decode(cursor)
  return after !== undefined && partitionAt(after, partitions) < to ? after : 'bad-cursor'
}

/** Nearly always more than the keys in a range that has `mean` on average. Their number has a Poisson distribution. */
export function withMargin(mean: number): number {
  return mean + 3 * Math.sqrt(mean) + 4
}

/** Builds `Page.exported`. `end` is null after the last page. */
export function exportedOf(
  lines: readonly (ExportLine | null)[],
  end: ListPosition | null,
  partitions: number,
): Exported {
  return { lines, partition: end === null ? partitions : partitionAt(end, partitions), partitions }
}
