// What members tell each other in order to detect old copies of a data directory (cluster/disks/disk-watermarks.ts).

import { LABEL_BYTES_MAX } from './fields.ts'
import { AMOUNT, BOOLEAN, INTEGER, listOf, NAME, type ObjectOf, textOf, tuple, type ValueOf } from './layout.ts'

const IDENTITY = textOf(LABEL_BYTES_MAX, 1)

/** How far one run of a data directory has written its log. */
const RUN_POSITION = {
  /** Counts the directory's runs, from 1. Number 0 stands for any run that kept no history. */
  number: INTEGER,
  /** The incarnation of the process. */
  run: IDENTITY,
  lsn: AMOUNT,
}
export type RunPosition = ObjectOf<typeof RUN_POSITION>

export const ENDED_RUNS = listOf(tuple(RUN_POSITION))

/** A directory of this storage was found to be an old copy, because it lacked this position. */
const DISK_VERDICT = tuple({
  member: NAME,
  storage: IDENTITY,
  ...RUN_POSITION,
  /**
   * False from the refusal of a process without a history, whose starts lengthen the copy's log unnoticed, until the
   * true directory runs again.
   */
  isLengthTrusted: BOOLEAN,
  /** Counts the changes of `isLengthTrusted`. */
  revision: INTEGER,
})
export type DiskVerdict = ValueOf<typeof DISK_VERDICT>

export const DISK_VERDICTS = {
  request: { verdicts: listOf(DISK_VERDICT) },
  reply: {},
}
