// The step between reading a bucket and writing it, which decides what the file gets of its records.

export type WriteLines = (lines: Buffer) => Promise<void>

/** Takes the records of one bucket, in the order of its listing. It may change the position. */
export interface RecordSink {
  /** `lines` are whole lines. An unreadable key, or a gap in the position, must be known before any line after it. */
  add(lines: Buffer, lost: readonly (readonly [key: string, reason: string])[]): Promise<void>
  /** Must precede the checkpoint of each page. */
  endPage(isLast: boolean): Promise<void>
}

export function allRecords(write: WriteLines): RecordSink {
  return { add: (lines) => write(lines), endPage: () => Promise.resolve() }
}
