// What members tell each other in order to detect old copies of a data directory (cluster/disk-watermarks.ts). Feature
// level 4.

import { LABEL_BYTES_MAX, NAME_BYTES_MAX } from './fields.ts'
import { AMOUNT, BOOLEAN, type Field, INTEGER, type Layouts, listOf, textOf, tuple } from './layout.ts'

/** How far one run of a data directory has written its log. */
export interface RunPosition {
  /** Counts the directory's runs, from 1. Number 0 stands for any run that kept no history. */
  readonly number: number
  /** The incarnation of the process. */
  readonly run: string
  readonly lsn: number
}

/** A directory of this storage was found to be an old copy, because it lacked this position. */
export interface DiskVerdict extends RunPosition {
  readonly member: string
  readonly storage: string
  /**
   * False from the refusal of a process without a history, whose starts lengthen the copy's log unnoticed, until the true
   * directory runs again.
   */
  readonly isLengthTrusted: boolean
  /** Counts the changes of `isLengthTrusted`. */
  readonly revision: number
}

export interface VerdictsRequest {
  readonly type: 'verdicts'
  readonly verdicts: readonly DiskVerdict[]
}

export interface VerdictsReply {
  readonly type: 'verdicts'
}

const LABEL = textOf(LABEL_BYTES_MAX, 1)
const POSITION = { number: INTEGER, run: LABEL, lsn: AMOUNT }
const VERDICT = tuple<DiskVerdict>({
  member: textOf(NAME_BYTES_MAX, 1),
  storage: LABEL,
  ...POSITION,
  isLengthTrusted: BOOLEAN,
  revision: INTEGER,
})

export const ENDED_RUNS: Field<readonly RunPosition[]> = listOf(tuple<RunPosition>(POSITION))

export const VERDICTS: Layouts<VerdictsRequest, VerdictsReply> = { request: { verdicts: listOf(VERDICT) }, reply: {} }
