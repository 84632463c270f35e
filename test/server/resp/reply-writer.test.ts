// Replies reach the socket in order and in one write, and large ones are not copied.

import { Writable } from 'node:stream'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { encodeReply } from '../../../src/server/resp/reply.ts'
import { type Outgoing, sizeOf, writeReplies } from '../../../src/server/resp/reply-writer.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'

const LARGE = seededBytes(1 << 16)
const VIEW = seededBytes(1 << 18).subarray(5, 70_000)

/** The buffers of each write that had reached the socket when the callback ran. */
function writesOf(replies: readonly Outgoing[]): Promise<Buffer[][]> {
  const writes: Buffer[][] = []
  const socket = new Writable({
    writev(chunks, done) {
      writes.push(chunks.map(({ chunk }) => chunk as Buffer))
      done()
    },
  })
  return new Promise((resolve) => writeReplies(socket, replies, () => resolve([...writes])))
}

test('writes any mix of small and large replies in order, at once, and as large as they are charged', async () => {
  const outgoing = fc.record({
    reply: fc.constantFrom(Buffer.from('x'), Buffer.from('+OK\r\n'), LARGE, VIEW),
    isValue: fc.boolean(),
  })
  await fc.assert(
    fc.property(fc.array(outgoing, { minLength: 1, maxLength: 6 }), async (replies) => {
      const writes = await writesOf(replies)
      const expected = Buffer.concat(replies.map(({ reply, isValue }) => (isValue ? encodeReply(reply, 2) : reply)))
      expect(writes).toHaveLength(1)
      expect(Buffer.concat(writes.flat()).equals(expected)).toBe(true)
      expect(replies.reduce((sum, one) => sum + sizeOf(one), 0)).toBe(expected.length)
    }),
  )
})

test('writes a large value in place, unless it would keep a much larger buffer alive', async () => {
  const pieces = (await writesOf([LARGE, VIEW].map((reply) => ({ reply, isValue: true })))).flat()
  expect([LARGE, VIEW].map((value) => pieces.some(({ buffer }) => buffer === value.buffer))).toEqual([true, false])
})
