// Groups values that lie close together in a file, so that one read serves them all. A read's trip through the thread
// pool costs more than copying many kilobytes. Restores, streaming and the sweeper write values in about the order in
// which a scan asks for them; the values of ordinary writes are scattered, and mostly stay alone.

import type { ValueRef } from '../../../core/causality/value-ref.ts'

/**
 * The most unwanted bytes between two values of a run, and the most that a run of several values spans. From 128 KiB on,
 * a node's allocator maps fresh pages for each buffer.
 */
export const RUN = { gapBytesMax: 16 << 10, bytesMax: 120 << 10 } as const

export interface Stored {
  readonly ref: ValueRef
}

/** The items of each run are in one file, in the order of their offsets. */
export function runsOf<T extends Stored>(items: readonly T[]): T[][] {
  const runs: T[][] = []
  for (const item of items.toSorted((a, b) => a.ref.file - b.ref.file || a.ref.offset - b.ref.offset)) {
    const run = runs.at(-1)
    if (run !== undefined && continues(run, item.ref)) run.push(item)
    else runs.push([item])
  }
  return runs
}

function continues(run: readonly Stored[], next: ValueRef): boolean {
  const { file, offset, length } = spanOf(run)
  const isNear = next.file === file && next.offset - (offset + length) <= RUN.gapBytesMax
  return isNear && next.offset + next.length - offset <= RUN.bytesMax
}

/** The part of a file that holds a run, which must not be empty. */
export function spanOf(run: readonly Stored[]): Omit<ValueRef, 'checksum'> {
  const { file, offset } = (run[0] as Stored).ref
  const { ref: last } = run.at(-1) as Stored
  return { file, offset, length: last.offset + last.length - offset }
}
