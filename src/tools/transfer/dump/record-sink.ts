// The step between reading a bucket and writing it, which decides which of its records go into the file.

export type WriteLines = (lines: Buffer) => Promise<void>

/** Takes the records of one bucket, in the order of its listing. It may change the position. */
export interface RecordSink {
  /**
   * Takes whole lines, and the listed keys that have no line because they could not be read. The sink must learn of
   * such a key, and the position must record a gap (`isPartial`), no later than the first line that follows it.
   */
  add(lines: Buffer, lost: readonly (readonly [key: string, reason: string])[]): Promise<void>
  /** Must precede the checkpoint of each page. */
  endPage(isLast: boolean): Promise<void>
}

export function allRecords(write: WriteLines): RecordSink {
  return { add: (lines) => write(lines), endPage: () => Promise.resolve() }
}
