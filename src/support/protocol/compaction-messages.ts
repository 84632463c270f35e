// The message that takes a member through a compaction (node/compaction).

import { DETAIL_BYTES_MAX } from './fields.ts'
import { AMOUNT, HASH, INTEGER, listOf, NAME, nullable, textOf, tuple } from './layout.ts'

/** A sentence about a member, without its subject. */
const REMARK = textOf(DETAIL_BYTES_MAX)
/** The members without which the run goes on. It can then no longer succeed. */
const SKIPPED = listOf(tuple({ member: NAME, why: REMARK }))

export const COMPACTION = {
  /** Steps count from 1. The member begins `step` if that is its next one, so 0 only asks for a report. */
  request: { id: HASH, step: INTEGER, skipped: SKIPPED },
  reply: {
    /** The last step that the member has begun, and the last that it has finished. */
    begun: INTEGER,
    finished: INTEGER,
    /** Why the member cannot take part at present. */
    obstacle: nullable(REMARK),
    skipped: SKIPPED,
    problems: listOf(REMARK),
    warnings: listOf(REMARK),
    /** The size of its files before and after their rewrite, and what it has yet to write. */
    bytesBefore: AMOUNT,
    bytesAfter: AMOUNT,
    bytesLeft: AMOUNT,
  },
}
