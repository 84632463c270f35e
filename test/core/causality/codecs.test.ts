// The encodings of versions, records and key states: they round-trip, and corrupt or hostile input can cause nothing
// worse than `MalformedBytes`.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter, MalformedBytes } from '../../../src/core/bytes.ts'
import { EMPTY_RECORD, type KeyRecord } from '../../../src/core/causality/record.ts'
import { decodeRecord, encodeRecord, ownDotOf } from '../../../src/core/causality/record-encoding.ts'
import { expiryOf } from '../../../src/core/causality/steady-record.ts'
import { decodeKeyState, encodeKeyState } from '../../../src/core/causality/key-state.ts'
import { NOTHING_DIGEST, sameVersions, keyStateDigest } from '../../../src/core/causality/key-state-digest.ts'
import { anyTokenTombstones, anyDotSet, anyVersions, anyKeyState, ACTORS, spanFrom } from './arbitraries.ts'

const anyRecord: fc.Arbitrary<KeyRecord> = fc
  .record({
    versions: anyVersions,
    past: anyDotSet,
    span: fc.option(fc.dictionary(fc.constantFrom(...ACTORS), fc.integer({ min: 1, max: 99 }))),
    tokenTombstones: anyTokenTombstones,
  })
  .map((record) => ({ ...record, span: record.span && spanFrom(record.span) }))

/** Yields every truncation, one extension, and several bit flips of each byte. */
function* corruptions(bytes: Buffer): Generator<Buffer> {
  for (let length = 0; length < bytes.length; length++) yield bytes.subarray(0, length)
  yield Buffer.concat([bytes, Buffer.of(0)])
  for (let at = 0; at < bytes.length; at++) {
    for (const flip of [0x01, 0x80, 0xff]) {
      const corrupted = Buffer.from(bytes)
      corrupted[at]! ^= flip
      yield corrupted
    }
  }
}

/** Expects the bytes either to decode to a value that encodes again, or to throw `MalformedBytes`. */
function expectHarmless<T>(bytes: Buffer, decode: (bytes: Buffer) => T, encode: (value: T) => Buffer): void {
  let value: T
  try {
    value = decode(bytes)
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error
    return
  }
  const again = encode(value)
  expect(encode(decode(again)).equals(again)).toBe(true)
}

describe('the encoding of records and key states', () => {
  test('a record round-trips', async () => {
    await fc.assert(
      fc.property(anyRecord, (record) => {
        const back = decodeRecord(encodeRecord(record))
        expect(back.versions).toEqual(record.versions)
        expect(back.past.equals(record.past)).toBe(true)
        expect(back.span).toEqual(record.span)
        expect(back.tokenTombstones).toEqual(record.tokenTombstones)
      }),
      { numRuns: 500 },
    )
  })

  test('the dot and expiry read from raw bytes match the decoded record', async () => {
    // Few arbitrary records have the steady form, which is the only one that these functions read.
    const plainRecord = anyVersions.map((versions) => ({ ...EMPTY_RECORD, versions: versions.slice(0, 1) }))
    let steady = 0
    await fc.assert(
      fc.property(fc.oneof(anyRecord, plainRecord), fc.nat(9), (record, offset) => {
        const bytes = encodeRecord(record)
        const [only] = record.versions
        const isPlain = record.past.isEmpty && record.span === null && record.tokenTombstones.length === 0
        const alone = isPlain && record.versions.length === 1 ? only : undefined
        const dot = ownDotOf(bytes)
        if (dot !== null) {
          steady++
          expect(dot).toEqual(alone?.dot)
        }
        const expiry = expiryOf(Buffer.concat([Buffer.alloc(offset), bytes]), offset)
        if (expiry === Infinity) expect(alone?.expiresAtMs).toBeNull()
        else if (expiry >= 0) expect(expiry).toBe(alone?.expiresAtMs)
        else expect(dot === null || alone?.content === null).toBe(true)
      }),
      { numRuns: 2000 },
    )
    expect(steady).toBeGreaterThan(0)
  })

  test('a key state round-trips, and equal key states have equal bytes and digests', async () => {
    await fc.assert(
      fc.property(anyKeyState, (keyState) => {
        const bytes = encodeKeyState(keyState)
        const back = decodeKeyState(bytes)
        expect(back.versions).toEqual(keyState.versions)
        expect(back.seen.equals(keyState.seen)).toBe(true)
        expect(back.tokenTombstones).toEqual(keyState.tokenTombstones)
        expect(encodeKeyState(back)).toEqual(bytes)
        expect(keyStateDigest(back)).toBe(keyStateDigest(keyState))
        expect(sameVersions(back, keyState)).toBe(true)
      }),
      { numRuns: 500 },
    )
  })

  test('digests distinguish key states by versions, token tombstones and seen dots', async () => {
    await fc.assert(
      fc.property(anyKeyState, anyKeyState, (a, b) => {
        const isSame = sameVersions(a, b) && a.seen.equals(b.seen)
        expect(keyStateDigest(a) === keyStateDigest(b)).toBe(isSame)
      }),
    )
    await fc.assert(
      fc.property(anyKeyState, (keyState) => {
        fc.pre(keyState.tokenTombstones.length > 0)
        const tokenTombstones = keyState.tokenTombstones.map((token, i) =>
          i === 0 ? { ...token, supersedesDuplicates: !token.supersedesDuplicates } : token,
        )
        expect(keyStateDigest({ ...keyState, tokenTombstones })).not.toBe(keyStateDigest(keyState))
      }),
    )
    expect(keyStateDigest(null)).toBe(NOTHING_DIGEST)
  })

  test('truncated or altered bytes throw MalformedBytes or decode to a well-formed value', async () => {
    await fc.assert(
      fc.property(anyRecord, anyKeyState, (record, keyState) => {
        for (const bytes of corruptions(encodeRecord(record))) expectHarmless(bytes, decodeRecord, encodeRecord)
        for (const bytes of corruptions(encodeKeyState(keyState))) expectHarmless(bytes, decodeKeyState, encodeKeyState)
      }),
      { numRuns: 15 },
    )
  })

  test('a record with unsorted or duplicate actors is rejected', () => {
    const table = (...actors: string[]): Buffer => Buffer.from(`000${actors.length}${actors.join('')}00`, 'hex')
    expect(decodeRecord(table(ACTORS[0], ACTORS[1])).versions).toEqual([])
    expect(() => decodeRecord(table(ACTORS[1], ACTORS[0]))).toThrow(MalformedBytes)
    expect(() => decodeRecord(table(ACTORS[0], ACTORS[0]))).toThrow(MalformedBytes)
  })

  test('random bytes throw MalformedBytes or decode to a well-formed value', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (noise) => {
        expectHarmless(Buffer.from(noise), decodeRecord, encodeRecord)
        expectHarmless(Buffer.from(noise), decodeKeyState, encodeKeyState)
      }),
      { numRuns: 3000 },
    )
  })

  test('a key state with a version outside its seen dots is rejected', async () => {
    await fc.assert(
      fc.property(anyKeyState, (keyState) => {
        const last = keyState.versions.at(-1)
        if (!last) return
        keyState.seen.remove(last.dot)
        const isActorKnown = keyState.seen.of(last.dot.actor).length > 0
        if (isActorKnown) expect(() => decodeKeyState(encodeKeyState(keyState))).toThrow(MalformedBytes)
        else expect(() => encodeKeyState(keyState)).toThrow(RangeError)
      }),
    )
  })
})

describe('ByteWriter and ByteReader', () => {
  test('reusing a writer does not change earlier results', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(20_000), fc.boolean()), { maxLength: 30 }), (pieces) => {
        const writer = new ByteWriter(1)
        const taken: [Buffer, Buffer][] = []
        for (const [i, [size, isTaken]] of pieces.entries()) {
          const bytes = Buffer.alloc(size % (i % 3 === 0 ? 20_001 : 200), i)
          writer.begin()
          writer.varint(i)
          writer.raw(bytes)
          expect(writer.length).toBe(bytes.length + 1)
          if (isTaken) taken.push([writer.take(), Buffer.concat([Buffer.of(i), bytes])])
        }
        for (const [bytes, expected] of taken) expect(bytes.equals(expected)).toBe(true)
      }),
    )
  })

  test('small results share a slab, and large results between them do not waste it', () => {
    const writer = new ByteWriter()
    const buffers = new Set<ArrayBufferLike>()
    let bytes = 0
    for (let i = 0; i < 400; i++) {
      writer.begin()
      writer.raw(Buffer.alloc(i % 2 === 0 ? 100 : 9000))
      const taken = writer.take()
      buffers.add(taken.buffer)
      bytes += taken.length
    }
    expect([...buffers].reduce((sum, buffer) => sum + buffer.byteLength, 0)).toBeLessThan(bytes * 1.2)
  })

  test('varints of every length round-trip in their shortest form', () => {
    for (let bits = 0; bits <= 53; bits++) {
      for (const number of [2 ** bits - 1, 2 ** bits, 2 ** bits + 1].filter(Number.isSafeInteger)) {
        const bytes = write((writer) => writer.varint(number))
        expect(bytes.length).toBe(Math.ceil(number.toString(2).length / 7))
        const reader = new ByteReader(bytes)
        expect(reader.varint()).toBe(number)
        reader.end()
        for (let length = 0; length < bytes.length; length++)
          expect(() => new ByteReader(bytes.subarray(0, length)).varint()).toThrow(MalformedBytes)
      }
    }
    for (const hex of ['8000', '808000', '80808000', '8080808000', 'ffffffffffffff7f', 'ffffffffffffffff01'])
      expect(() => new ByteReader(Buffer.from(hex, 'hex')).varint()).toThrow(MalformedBytes)
  })

  test('an actor is written as the bytes of its hex digits', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 8, maxLength: 8 }), (bytes) => {
        expect(write((writer) => writer.actor(Buffer.from(bytes).toString('hex')))).toEqual(Buffer.from(bytes))
      }),
    )
    for (const bad of ['00', 'zz00000000000000', 'A000000000000000', '00000000000000000'])
      expect(() => write((writer) => writer.actor(bad))).toThrow(RangeError)
  })

  const write = (put: (writer: ByteWriter) => void): Buffer => {
    const writer = new ByteWriter(1)
    put(writer)
    return writer.finish()
  }

  test('numbers, text, hex and byte strings round-trip in order', async () => {
    const texts = fc.string({ unit: 'grapheme' }).filter((text) => text.isWellFormed())
    const hexes = fc.uint8Array({ minLength: 8, maxLength: 8 }).map((bytes) => Buffer.from(bytes).toString('hex'))
    await fc.assert(
      fc.property(fc.maxSafeNat(), texts, hexes, fc.uint8Array(), (number, text, hex, bytes) => {
        const written = write((writer) => {
          writer.varint(number)
          writer.text(text)
          writer.hex(hex, 8)
          writer.hex(hex + hex, 16)
          writer.bytes(bytes)
        })
        const reader = new ByteReader(written)
        expect([reader.varint(), reader.text(), reader.hex(8), reader.hex(16)]).toEqual([number, text, hex, hex + hex])
        expect(reader.bytes()).toEqual(Buffer.from(bytes))
        reader.end()
      }),
    )
  })

  test('invalid UTF-8 is rejected, not replaced, so a key cannot turn into another key', () => {
    for (const bytes of [
      [0xff],
      [0xc3],
      [0xc0, 0x80],
      [0xed, 0xa0, 0x80],
      [0xf8, 0x88, 0x80, 0x80, 0x80],
      [0x61, 0xef, 0xbf],
    ]) {
      expect(() => new ByteReader(write((writer) => writer.bytes(Buffer.from(bytes)))).text()).toThrow(MalformedBytes)
    }
    for (const text of ['\ufffd', 'a\ufffdb', '\ufeffbom', '\u{1f600}', '\0']) {
      expect(new ByteReader(write((writer) => writer.text(text))).text()).toBe(text)
    }
  })

  test('invalid numbers and invalid hex cannot be written', () => {
    for (const value of [-1, Number.NaN, 2 ** 53, Infinity])
      expect(() => write((writer) => writer.varint(value))).toThrow(RangeError)
    for (const hex of ['00', 'zz00000000000000', 'A000000000000000'])
      expect(() => write((writer) => writer.hex(hex, 8))).toThrow(RangeError)
  })
})
