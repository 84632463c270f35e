import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MalformedBytes } from '../../../src/core/bytes.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { encodeRecordEntry, type Entry } from '../../../src/dynamo/storage/format/entries.ts'
import { EntryReader } from '../../../src/dynamo/storage/format/entry-reader.ts'
import { FRAME_HEADER_BYTES, FrameBuilder } from '../../../src/dynamo/storage/format/frames.ts'
import { ACTOR, OTHER_ACTOR } from './fixture.ts'

/** A record with a single version, whose dot `ownDotOf` can read. */
function steady(dot: Dot): Buffer {
  const version = { dot, timestamp: 1, expiresAtMs: null, token: null, content: null }
  return encodeRecord({ versions: [version], past: DotSet.empty(), span: null, tokenTombstones: [] })
}

interface Put {
  readonly partition: number
  readonly bucket: string
  readonly key: string
  readonly record: Buffer | null
  readonly received: readonly Dot[]
  readonly seen?: readonly Dot[] | null | undefined
}

const DOT = fc.record({ actor: fc.constantFrom(ACTOR, OTHER_ACTOR), counter: fc.constantFrom(1, 2, 200, 2 ** 40) })
const PUT: fc.Arbitrary<Put> = fc.record({
  partition: fc.constantFrom(0, 5, 300, 1_048_575),
  bucket: fc.constantFrom('b', 'a bucket', ''),
  key: fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('', 'k', 'clé\0🔑', '\ufffd')),
  record: fc.option(
    fc
      .oneof(fc.uint8Array({ maxLength: 12 }), fc.constant(new Uint8Array(17_000)), DOT.map(steady))
      .map((b) => Buffer.from(b)),
  ),
  received: fc.array(DOT, { maxLength: 3 }),
  seen: fc.option(fc.array(DOT, { maxLength: 3 })),
})

function encoded(puts: readonly Put[]): Buffer {
  const frame = new FrameBuilder(7)
  for (const { partition, bucket, key, record, received, seen } of puts) {
    encodeRecordEntry(frame, partition, bucket, key, record, received, seen && DotSet.of(...seen))
    frame.count++
  }
  return Buffer.concat(frame.seal('batch', 1, 1)).subarray(FRAME_HEADER_BYTES)
}

function decoded(body: Buffer, count: number): object[] {
  const found: object[] = []
  new EntryReader().read(body, count, 7, false, {
    record: (partition, bucket, key, record, received, lsn, seen) =>
      found.push({
        ...{ partition, bucket, received, lsn },
        key: Buffer.from(key).toString(),
        record: record && Buffer.from(record),
        seen: seen && String(decodeDotSet(seen)),
      }),
    entry: (entry: Entry) => expect.unreachable(entry.type),
  })
  return found
}

describe('record entries', () => {
  it('round-trip, whatever precedes them in the frame', async () => {
    await fc.assert(
      fc.property(fc.array(PUT, { maxLength: 12 }), (puts) => {
        const wanted = puts.map((put, i) => ({
          ...put,
          key: Buffer.from(put.key).toString(),
          seen: put.seen && String(DotSet.of(...put.seen)),
          lsn: 7 + i,
        }))
        expect(decoded(encoded(puts), puts.length)).toEqual(wanted)
      }),
    )
  })

  it('are rejected if a dot has counter 0, which a clock could not encode', () => {
    const put = { partition: 5, bucket: 'b', key: 'k', record: null, received: [{ actor: ACTOR, counter: 0 }] }
    expect(() => decoded(encoded([put]), 1)).toThrow(MalformedBytes)
  })

  it('throw only MalformedBytes when truncated or corrupted', async () => {
    await fc.assert(
      fc.property(fc.array(PUT, { minLength: 1, maxLength: 4 }), fc.nat(), fc.nat(255), (puts, at, mask) => {
        const body = encoded(puts)
        const affected = Buffer.from(body)
        affected[at % body.length] = (affected[at % body.length] as number) ^ mask
        for (const bytes of [affected, body.subarray(0, at % body.length)]) {
          try {
            decoded(bytes, puts.length)
          } catch (error) {
            // The only other allowed error is this test's own assertion, when the corruption yields a valid entry of
            // another type.
            if (!(error instanceof MalformedBytes)) expect(String(error)).toContain('AssertionError')
          }
        }
      }),
    )
  })

  it('add few bytes to the key and the record', () => {
    const put = (counter: number, received: readonly Dot[]): Put => ({
      ...{ partition: 16_000, bucket: 'a long name of a bucket', key: 'k0000000000', received },
      record: steady({ actor: ACTOR, counter }),
    })
    const record = steady({ actor: ACTOR, counter: 6 }).length
    const alone = encoded([put(5, [])]).length
    expect(encoded([put(5, []), put(6, [])]).length - alone).toBe(11 + record + 3)
    expect(encoded([put(5, []), put(6, [{ actor: ACTOR, counter: 6 }])]).length - alone).toBe(11 + record + 3)
    expect(encoded([put(5, []), put(6, [{ actor: ACTOR, counter: 7 }])]).length - alone).toBe(11 + record + 3 + 10)
  })
})
