// Without its native addon, msgpackr decodes strings in JavaScript. Every decoder must still return them unchanged.

import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { isNativeAccelerationEnabled, Packr } from 'msgpackr'
import { expect, test, vi } from 'vitest'
import { codecOf } from '../../src/clients/client/values/codecs.ts'
import { requestFormat } from '../../src/server/http/batch/formats.ts'
import { unpack } from '../../src/support/message-pack.ts'
import { decodeFrame, encodeFrame } from '../../src/server/node/peer-protocol.ts'
import { decodeProgram, decodeReply, packReply, programStep } from '../../src/server/resp/program-codec.ts'

vi.hoisted(() => vi.stubEnv('MSGPACKR_NATIVE_ACCELERATION_DISABLED', 'true'))

const packr = new Packr({ useRecords: false, mapsAsObjects: true })
const marked = `\ufeff${'a'.repeat(100)}`

test('a string of any length keeps its byte order marks, and the values around it are unchanged', async () => {
  expect(isNativeAccelerationEnabled).toBe(false)
  const length = fc.oneof(fc.nat(80), fc.integer({ min: 245, max: 260 }), fc.integer({ min: 65_525, max: 65_540 }))
  const text = fc.tuple(fc.nat(2), length).map(([marks, rest]) => '\ufeff'.repeat(marks) + 'a'.repeat(rest))
  const lookalike = text.map((one) => Buffer.from(packr.pack(one)))
  const number = fc.oneof(fc.integer(), fc.double({ min: 0.1, max: 1e9, noNaN: true }), fc.bigInt(-(2n ** 63n), -1n))
  const leaf = fc.oneof(
    text,
    lookalike,
    number,
    fc.date({ noInvalidDate: true }),
    fc.constantFrom(null, undefined, true),
  )
  const value = fc.array(
    fc.oneof(leaf, fc.array(leaf, { size: 'medium' }), fc.dictionary(text, leaf, { noNullPrototype: true })),
  )
  await fc.assert(fc.property(value, (one) => isDeepStrictEqual(unpack(packr, packr.pack(one)), one)))
})

test('a truncated string is still an error', () => {
  const bytes = packr.pack([marked, marked])
  for (let length = 0; length < bytes.length; length++)
    expect(() => unpack(packr, bytes.subarray(0, length))).toThrow('Unexpected end')
})

test('peer frames, batches, Redis commands and the client keep the mark', () => {
  const goodbye = { type: 'goodbye', reason: 'closing', detail: marked } as const
  expect(decodeFrame(encodeFrame(goodbye))).toEqual(goodbye)
  for (const batch of [{ key: marked }, JSON.parse(`{"__proto__":"${marked}"}`) as object])
    expect(requestFormat('application/msgpack').decode(packr.pack(batch))).toEqual(batch)
  const program = { key: marked, words: [], mayWrite: true, mayAddKeys: false }
  expect(decodeProgram(programStep(program).content?.bytes ?? Buffer.of())).toEqual(program)
  expect(decodeReply(packReply(marked))).toBe(marked)
  expect(codecOf('msgpack').decode(packr.pack(marked), { contentType: 'application/msgpack' })).toBe(marked)
})
