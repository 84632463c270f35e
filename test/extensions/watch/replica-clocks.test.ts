// A node's copy of one member's partition clocks.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { ClockTable } from '../../../src/extensions/watch/replica-clocks.ts'

test('a table names the partitions that have changed, and ignores a reply that was overtaken', () => {
  const table = new ClockTable('run')
  const apply = (sequence: number, partition: number, clock: Uint8Array | null): void =>
    table.apply({ type: 'clocks', series: 'run', sequence, changed: [{ partition, clock }], runs: [] })
  const clock = encodeDotSet(DotSet.empty())
  apply(1, 7, clock)
  apply(3, 8, null)
  apply(2, 8, clock)
  expect(table.clockOf(8)).toBeNull()
  expect([0, 1, 3].map((sequence) => table.changedSince(sequence))).toEqual([[7, 8], [8], []])
})

test('a table keeps the ended runs, and the furthest position of the current one', () => {
  const table = new ClockTable('series')
  const ended = { number: 1, run: 'a', lsn: 30 }
  const current = (lsn: number) => ({ number: 2, run: 'b', lsn })
  for (const runs of [[ended], [current(50)], [ended, current(40)], []])
    table.apply({ type: 'clocks', series: 'series', sequence: 1, changed: [], runs })
  expect(table.runs).toEqual([ended, current(50)])
})
