import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { joinFrames } from '../../../scripts/harness/peer-frames.ts'
import { FrameReader, writeLength } from '../../../src/dynamo/link/framing.ts'
import { CHECK_BYTES, LENGTH_BYTES, PART } from '../../../src/support/protocol/messages.ts'

function readAll(reader: FrameReader): string[] {
  const bodies: string[] = []
  while (reader.advance()) bodies.push(Buffer.from(reader.body).toString('hex'))
  return bodies
}

describe('framing', () => {
  test('gives the same frames however the stream is cut', async () => {
    const bodies = fc.array(fc.uint8Array({ minLength: 1, maxLength: 300 }), { minLength: 1, maxLength: 20 })
    await fc.assert(
      fc.property(bodies, fc.array(fc.nat(6000), { maxLength: 30 }), (frames, cuts) => {
        const stream = joinFrames(frames)
        const reader = new FrameReader()
        const read: string[] = []
        let from = 0
        for (const cut of [...cuts.filter((at) => at < stream.length).sort((a, b) => a - b), stream.length]) {
          reader.push(stream.slice(from, cut))
          from = cut
          read.push(...readAll(reader))
        }
        expect(read).toEqual(frames.map((body) => Buffer.from(body).toString('hex')))
        expect(reader.bufferedBytes).toBe(0)
      }),
      { numRuns: 500 },
    )
  })

  test('reads a frame that arrives byte by byte, between large chunks', () => {
    const large = new Uint8Array(200_000).fill(1)
    const small = new Uint8Array(30_000).fill(2)
    const stream = joinFrames([large, small, large])
    const reader = new FrameReader()
    const lengths: number[] = []
    for (let at = 0; at < stream.length;) {
      const size = at > 150_000 && at < 220_000 ? 1 : 65_536
      reader.push(stream.slice(at, at + size))
      at += size
      while (reader.advance()) {
        expect(new Set(reader.body).size).toBe(1)
        lengths.push(reader.body.length)
      }
    }
    expect(lengths).toEqual([large.length, small.length, large.length])
  })

  test('reassembles a frame from parts that are interleaved with other frames', async () => {
    const prefixed = (length: number, ...bytes: Uint8Array[]): Buffer => {
      const prefix = Buffer.alloc(LENGTH_BYTES)
      writeLength(prefix, 0, length)
      return Buffer.concat([prefix, ...bytes])
    }
    const size = fc.integer({ min: 1, max: 5000 })
    await fc.assert(
      fc.property(size, fc.array(size, { maxLength: 8 }), size, (length, partSizes, step) => {
        const large = Uint8Array.from({ length }, (_, i) => i)
        const whole = joinFrames([large]).subarray(LENGTH_BYTES)
        const small = Uint8Array.from([1, 2, 3])
        const stream: Uint8Array[] = []
        let at = 0
        for (const part of [...partSizes, whole.length]) {
          const bytes = whole.subarray(at, at + part)
          if (bytes.length === 0) break
          stream.push(
            at === 0
              ? prefixed(PART + bytes.length + LENGTH_BYTES, prefixed(whole.length), bytes)
              : prefixed(PART + bytes.length, bytes),
          )
          stream.push(joinFrames([small]))
          at += part
        }
        const all = Buffer.concat(stream)
        const reader = new FrameReader()
        const read: string[] = []
        for (let from = 0; from < all.length; from += step) {
          reader.push(all.subarray(from, from + step))
          read.push(...readAll(reader))
        }
        const text = Buffer.from(large).toString('hex')
        expect(read.filter((one) => one !== '010203' || text === one)).toContain(text)
        expect(read.length).toBe(stream.length / 2 + 1)
        expect(reader.bufferedBytes).toBe(0)
      }),
    )
  })

  test('rejects parts with invalid lengths', () => {
    const lengths = (...values: number[]): Buffer => {
      const bytes = Buffer.alloc(LENGTH_BYTES * values.length)
      values.forEach((value, i) => writeLength(bytes, LENGTH_BYTES * i, value))
      return bytes
    }
    const nothing = Buffer.alloc(LENGTH_BYTES)
    for (const bytes of [
      lengths(PART),
      lengths(PART + 1001 + CHECK_BYTES),
      lengths(PART + LENGTH_BYTES - 1, 100),
      lengths(PART + LENGTH_BYTES, 0),
      lengths(PART + LENGTH_BYTES, 1001 + CHECK_BYTES),
      Buffer.concat([lengths(PART + LENGTH_BYTES + 5, 4), nothing]),
      Buffer.concat([lengths(PART + LENGTH_BYTES + 4, 8), nothing.subarray(4), lengths(PART + 5), nothing]),
    ]) {
      const reader = new FrameReader(1000)
      reader.push(bytes)
      expect(() => readAll(reader), bytes.toString('hex')).toThrowError(expect.objectContaining({ code: 'protocol' }))
    }
  })

  test('never delivers a frame with a flipped bit', async () => {
    const bodies = fc.array(fc.uint8Array({ minLength: 1, maxLength: 60 }), { minLength: 1, maxLength: 4 })
    await fc.assert(
      fc.property(bodies, fc.nat(), fc.nat(7), (frames, place, bit) => {
        const stream = joinFrames(frames)
        const at = place % stream.length
        stream[at] = (stream[at] as number) ^ (1 << bit)
        const reader = new FrameReader(1000)
        const read: string[] = []
        reader.push(stream)
        try {
          while (reader.advance()) read.push(Buffer.from(reader.body).toString('hex'))
        } catch (error) {
          expect(error).toMatchObject({ code: 'protocol' })
        }
        const sent = frames.map((body) => Buffer.from(body).toString('hex'))
        expect(read).toEqual(sent.slice(0, read.length))
        expect(read.length).toBeLessThan(sent.length)
      }),
      { numRuns: 2000 },
    )
  })

  test('refuses an impossible length as soon as it is read, before any body', () => {
    const reader = new FrameReader(1000)
    const length = Buffer.alloc(LENGTH_BYTES)
    writeLength(length, 0, 1001 + CHECK_BYTES)
    reader.push(length)
    expect(() => reader.advance()).toThrowError(expect.objectContaining({ code: 'protocol' }))
    const empty = new FrameReader()
    writeLength(length, 0, 0)
    empty.push(length)
    expect(() => empty.advance()).toThrowError(expect.objectContaining({ code: 'protocol' }))
  })
})
