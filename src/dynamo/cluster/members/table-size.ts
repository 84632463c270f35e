// Bounds the member table, which keeps every membership change because placements derive from that history. Each hello
// carries the whole table, so members could not link again if it outgrew the handshake's frame.

import { type Change, isDeparture } from '../../../core/membership/changes.ts'
import type { MemberTable } from '../../../core/membership/member-table.ts'
import { DEFAULT_LINK_SETTINGS } from '../../link/settings.ts'

/** The space reserved for the rest of a hello, the changes in progress, and those that are never refused. */
const RESERVE_BYTES = 64 << 10

export const MEMBER_TABLE_BYTES_MAX: number = DEFAULT_LINK_SETTINGS.greetingBytesMax - RESERVE_BYTES

export const KEEP_MEMBER_NAMES =
  'replace a dead member by starting a node with its name and an empty directory, or move to a new cluster with "quorate backup" and "quorate restore"'

/** Why the table takes no new member and no request for a weight, zone or replacement; null if it has room. */
export function whyTableIsFull(table: MemberTable): string | null {
  if (table.encode().length < MEMBER_TABLE_BYTES_MAX) return null
  return `the history of this cluster's members has reached its limit of ${MEMBER_TABLE_BYTES_MAX} bytes, so members can only leave or be removed; ${KEEP_MEMBER_NAMES}`
}

/**
 * Whether a full table refuses the change. A plain departure frees the member's row, and must stay possible because a
 * dead member blocks other work.
 */
export function needsRoom(change: Change): boolean {
  return !isDeparture(change) || change.replacement !== undefined
}
