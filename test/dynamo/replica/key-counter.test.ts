// When two replicas' counts of a partition are equal.

import { expect, test } from 'vitest'
import { provisionalTokenOf } from '../../../src/core/at-most-once/tokens.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { KeyRecord } from '../../../src/core/causality/record.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { KeyCounter } from '../../../src/dynamo/replica/key-counter.ts'
import type { PartitionCount } from '../../../src/support/protocol/listing-messages.ts'
import { A, version } from './memory-primary.ts'

const EXPIRES_AT_MS = 2e12

/** Every other record has a token, and is therefore stored in the general form. */
function recordOf(counter: number, expiresAtMs = EXPIRES_AT_MS): KeyRecord {
  const token = counter % 2 === 0 ? provisionalTokenOf({ kind: 'fenced', id: '0123456789abcdef' }, false) : null
  const versions = [{ ...version({ actor: A, counter }, 'value'), expiresAtMs, token }]
  return { versions, past: DotSet.empty(), span: null, tokenTombstones: [] }
}

/** Counts the records from their decoded form. */
function countOf(records: readonly KeyRecord[], live: boolean | null = true): PartitionCount {
  const counter = new KeyCounter()
  for (const [hash, record] of records.entries()) counter.add(hash, record, live)
  return counter.finish(3)
}

const RECORDS = Array.from({ length: 100 }, (_, i) => recordOf(i + 1))

test.each([
  [EXPIRES_AT_MS - 1, 100],
  [EXPIRES_AT_MS, 0],
])('at time %i, records of one value count as %i with or without decoding', (nowMs, live) => {
  const counter = new KeyCounter()
  for (const [hash, record] of RECORDS.entries())
    expect(counter.addIfOneValue(hash, Buffer.from(encodeRecord(record)), 0, nowMs)).toBe(true)
  expect(counter.finish(3)).toEqual({ ...countOf(RECORDS, live > 0), live })
})

test('another version of any key gives another digest, and a stub does not', () => {
  const digests = RECORDS.map((_, at) => countOf(RECORDS.with(at, recordOf(1000))).digest)
  expect(new Set(digests).add(countOf(RECORDS).digest).size).toBe(RECORDS.length + 1)
  expect(countOf([...RECORDS, { ...recordOf(1), versions: [] }])).toEqual(countOf(RECORDS))
})

test('a partition with a locked key has no count', () => {
  expect(new KeyCounter().addIfOneValue(0, Buffer.from(encodeRecord(recordOf(2, 0))), 0, 1)).toBe(false)
  expect(countOf(RECORDS, null).live).toBeNull()
})
