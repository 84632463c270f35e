// Harnesses for data that is read back from disk: single records and the entries of a WAL batch. They start behind the
// checksums, so the decoders see arbitrary bytes.

import * as fc from 'fast-check'
import { MalformedBytes, whole } from '../../../src/core/bytes.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { type KeyRecord, keyStateOf } from '../../../src/core/causality/record.ts'
import { decodeRecord, encodeRecord, ownDotOf } from '../../../src/core/causality/record-encoding.ts'
import { expiryOf } from '../../../src/core/causality/steady-record.ts'
import { encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { isReferenced } from '../../../src/core/causality/value-ref.ts'
import { CODE, encodeRecordEntry, type Entry, RECORD } from '../../../src/dynamo/storage/format/entries.ts'
import { EntryReader } from '../../../src/dynamo/storage/format/entry-reader.ts'
import { FRAME_HEADER_BYTES, FrameBuilder } from '../../../src/dynamo/storage/format/frames.ts'
import { HintStore } from '../../../src/dynamo/storage/hint-store.ts'
import { PackedMemtable } from '../../../src/dynamo/storage/memtable/packed-memtable.ts'
import { StorageState } from '../../../src/dynamo/storage/storage-state.ts'
import { about, type Harness, harness, assertProperty, PropertyViolation } from '../harness.ts'
import { type Draft, InputBuilder } from '../input-builder.ts'
import { keyStateHarness } from './core-harnesses.ts'
import {
  shapeOfDots,
  shapeOfVersion,
  keyStateDraft,
  keyStateGrammar,
  writeDots,
  writeTokens,
  writeVersions,
} from './core-drafts.ts'

const SPAN = 1
const PAST = 2
const TOKEN_TOMBSTONES = 4

const general: fc.Arbitrary<Draft> = fc
  .tuple(keyStateDraft, keyStateDraft, fc.nat(7))
  .map(([draft, past, flags]): Draft => (builder) => {
    builder.u8(flags)
    builder.varint(draft.actors.length)
    for (const { actor } of draft.actors) builder.hex(actor)
    if (flags & SPAN) for (const { intervals } of draft.actors) builder.varint((intervals[0]?.[0] ?? 0) + 1)
    if (flags & PAST) writeDots(builder, past.actors)
    if (flags & TOKEN_TOMBSTONES) writeTokens(builder, draft)
    writeVersions(builder, draft)
  })

const steady: fc.Arbitrary<Draft> = fc
  .record({
    flags: fc.constantFrom(8, 8, 24, 40, 56, 9, 15, 57),
    actor: fc.uint8Array({ minLength: 8, maxLength: 8 }),
    counter: fc.oneof(fc.nat(300), fc.maxSafeNat()),
    timestamp: fc.oneof(fc.nat(), fc.maxSafeNat()),
    after: fc.oneof(fc.nat(), fc.maxSafeNat()),
    type: fc.nat(12),
    value: fc.uint8Array({ maxLength: 20 }),
  })
  .map((draft): Draft => (builder) => {
    builder.u8(draft.flags)
    builder.raw(draft.actor)
    builder.varint(draft.counter)
    builder.fixed(draft.timestamp, 7)
    if (draft.flags & 32) builder.varint(draft.after)
    if (draft.flags & 16) return
    builder.u8(draft.type)
    builder.raw(draft.value)
  })

const recordGrammar: fc.Arbitrary<Draft> = fc.oneof(general, steady)

const memtable = new PackedMemtable()

const recordHarness: Harness = harness<KeyRecord>({
  name: 'record',
  weight: 6,
  grammar: recordGrammar,
  read: (bytes) => {
    // Storage calls `ownDotOf` and `expiryOf` on bytes that have not been validated, so neither may throw.
    try {
      ownDotOf(bytes)
    } catch (error) {
      throw new PropertyViolation(`ownDotOf threw: ${String(error)}`)
    }
    if (bytes.length > 0) expiryOf(bytes, 0)
    return decodeRecord(bytes)
  },
  check: (record, bytes) => {
    const again = encodeRecord(record)
    assertProperty(encodeRecord(decodeRecord(again)).equals(again), 'a record changes in a round trip')
    const expiry = expiryOf(again, 0)
    const [only] = record.versions
    assertProperty(
      expiry < 0 || expiry === (only?.expiresAtMs ?? Infinity),
      'expiryOf disagrees with the decoded record',
    )
    // A replica loads the values that are in files before it sends a key state.
    if (!record.versions.some(isReferenced)) encodeKeyState(keyStateOf(record, DotSet.empty()))
    memtable.put(3, 'b', 'key', bytes, 1)
    const kept = memtable.get(3, 'b', 'key')
    assertProperty(kept !== undefined && whole(kept.bytes).equals(bytes), 'the memtable returned a different record')
    memtable.remove(3, 'b', 'key')
  },
  kindOf: ({ versions, past, span, tokenTombstones }) =>
    `${versions.map(shapeOfVersion).join('')} ${shapeOfDots(past)} ${span?.size ?? '-'}s ${tokenTombstones.length}t`.slice(
      0,
      60,
    ),
})

interface DecodedBatch {
  readonly records: readonly {
    readonly partition: number
    readonly bucket: string
    readonly key: string
    readonly record: Buffer | null
    readonly received: readonly Dot[]
  }[]
  readonly entries: readonly Entry[]
}

/** On disk the entry count is in the frame header. In these inputs it takes the two bytes before the body. */
const COUNT_BYTES = 2

function decodeBatch(bytes: Buffer): DecodedBatch {
  if (bytes.length < COUNT_BYTES) throw new MalformedBytes('no count')
  const records: DecodedBatch['records'][number][] = []
  const entries: Entry[] = []
  new EntryReader().read(bytes.subarray(COUNT_BYTES), bytes.readUInt16LE(0), 7, false, {
    record: (partition, bucket, key, record, received) =>
      records.push({
        partition,
        bucket,
        key: Buffer.from(key).toString(),
        record: record && Buffer.from(record),
        received,
      }),
    entry: (entry) => entries.push(entry),
  })
  return { records, entries }
}

const partition = fc.constantFrom(0, 5, 300, 1_048_575)
const bucket = fc.constantFrom('b', 'a bucket', 'ключ')
const anyEntry: fc.Arbitrary<Draft> = fc.oneof(
  fc
    .tuple(fc.constantFrom(CODE.clockJoin, CODE.clockReplace), partition, keyStateDraft)
    .map(([code, where, { actors }]): Draft => (builder) => {
      builder.u8(code)
      builder.varint(where)
      writeDots(builder, actors)
    }),
  fc.tuple(fc.boolean(), fc.string(), fc.uint8Array()).map(([removed, name, bytes]): Draft => (builder) => {
    builder.u8(removed ? CODE.catalogRemoved : CODE.catalog)
    builder.text(name)
    if (!removed) builder.bytes(bytes)
  }),
  fc
    .tuple(fc.nat(3), partition, bucket, fc.string(), keyStateGrammar, fc.nat(1), keyStateDraft)
    .map(([kind, where, name, key, keyState, conflict, { actors }]): Draft => (builder) => {
      builder.u8([CODE.hint, CODE.hintRemoved, CODE.hintsDropped, CODE.mergedHint][kind] as number)
      builder.text('n2')
      if (kind === 2) return
      builder.varint(where)
      builder.text(name)
      builder.text(key)
      if (kind === 1) return
      builder.u8(conflict)
      for (const number of [7, 1000, 1]) builder.varint(number)
      if (kind === 3) writeDots(builder, actors)
      builder.bytes(InputBuilder.render(keyState, []).bytes)
    }),
  fc.constant<Draft>((builder) => builder.u8(CODE.cleanShutdown)),
  fc.array(fc.nat(), { minLength: 6, maxLength: 6 }).map((numbers): Draft => (builder) => {
    builder.u8(CODE.footer)
    for (const number of numbers) builder.varint(number)
  }),
)

const recordEntry: fc.Arbitrary<Draft> = fc
  .tuple(fc.nat(RECORD.all), partition, bucket, fc.string({ unit: 'grapheme' }), recordGrammar, keyStateDraft)
  .map(([flags, where, name, key, record, { actors }]): Draft => (builder) => {
    // Keep the flags valid: a removed record has no dot of its own.
    const validFlags = flags & RECORD.removed ? flags & ~RECORD.ownDot : flags
    builder.u8(CODE.record | validFlags)
    if (!(validFlags & RECORD.samePartition)) builder.varint(where)
    if (!(validFlags & RECORD.sameBucket)) builder.text(name)
    builder.text(`${key}0`)
    if (validFlags & RECORD.received) {
      builder.varint(actors.length)
      for (const { actor, intervals } of actors) {
        builder.hex(actor)
        builder.varint(intervals[0]?.[0] ?? 1)
      }
    }
    if (!(validFlags & RECORD.removed)) builder.bytes(InputBuilder.render(record, []).bytes)
    if (validFlags & RECORD.seen)
      builder.bytes(encodeDotSet(DotSet.of(...actors.map(({ actor }) => ({ actor, counter: 1 })))))
  })

const batchGrammar: fc.Arbitrary<Draft> = fc
  .array(fc.oneof(recordEntry, recordEntry, anyEntry), { maxLength: 5 })
  .map((drafts): Draft => (builder) => {
    builder.fixed(drafts.length, COUNT_BYTES)
    for (const draft of drafts) draft(builder)
  })

const batchHarness: Harness = harness<DecodedBatch>({
  name: 'batch',
  weight: 5,
  grammar: batchGrammar,
  read: decodeBatch,
  check: ({ records, entries }) => {
    // Records that were decoded must survive a round trip.
    const frame = new FrameBuilder(7)
    for (const one of records) {
      encodeRecordEntry(frame, one.partition, one.bucket, one.key, one.record, one.received)
      frame.count++
    }
    const body = Buffer.concat(frame.seal('batch', 1, 1)).subarray(FRAME_HEADER_BYTES)
    const count = Buffer.alloc(COUNT_BYTES)
    count.writeUInt16LE(records.length)
    assertProperty(
      JSON.stringify(decodeBatch(Buffer.concat([count, body])).records) === JSON.stringify(records),
      'records change in a round trip',
    )
    // The entries must also apply to a storage state, whose clocks must then be encodable.
    const state = new StorageState(new HintStore(1 << 20, () => 0))
    for (const one of records)
      state.record(one.partition, one.bucket, Buffer.from(one.key), one.record, one.received, 7, null)
    for (const entry of entries) state.entry(entry)
    for (const where of state.partitions()) {
      encodeDotSet(state.clockOf(where))
      for (const { bytes } of state.memtable.scan(where, null)) whole(bytes)
    }
  },
  kindOf: ({ records, entries }) =>
    `${about(records.length)} records, ${entries.map(({ type }) => type).join(' ')}`.slice(0, 70),
})

export const RECORD_HARNESSES: readonly Harness[] = [recordHarness, batchHarness, keyStateHarness]
