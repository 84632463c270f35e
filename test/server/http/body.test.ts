import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { readBody } from '../../../src/server/http/requests/body.ts'

const BYTES_MAX = 3_000_000

/** The body, or the code of the refusal. */
function read(
  chunks: readonly Buffer[],
  announced: number | 'chunked',
  reserve: ((bytes: number) => boolean) | null = null,
): Promise<Buffer | string | undefined> {
  const request = new IncomingMessage(new Socket())
  request.headers = announced === 'chunked' ? { 'transfer-encoding': announced } : { 'content-length': `${announced}` }
  request.complete = true
  for (const chunk of [...chunks, null]) request.push(chunk)
  return new Promise((resolve) =>
    readBody(request, BYTES_MAX, reserve, (refusal, body) => resolve(refusal?.code ?? body)),
  )
}

test('a body is a copy of its chunks, however it is split, and reserves exactly its length', async () => {
  const length = fc.oneof(fc.integer({ min: 0, max: 300 }), fc.constantFrom(65_535, 65_536, 65_537, BYTES_MAX))
  const sizes = fc.array(fc.integer({ min: 1, max: 70_000 }), { maxLength: 20 })
  await fc.assert(
    fc.property(length, sizes, fc.boolean(), async (bytes, steps, isChunked) => {
      const all = Buffer.alloc(bytes, 'a body, again and again')
      const chunks: Buffer[] = []
      for (let at = 0, i = 0; at < bytes; i++) {
        const size = steps[i] ?? 65_536
        chunks.push(Buffer.from(all.subarray(at, at + size)))
        at += size
      }
      let reserved = 0
      const body = await read(chunks, isChunked ? 'chunked' : bytes, (more) => (reserved += more) > 0)
      for (const chunk of chunks) chunk.fill(0)
      expect(Buffer.isBuffer(body) && body.equals(all)).toBe(true)
      expect(reserved).toBe(bytes)
    }),
    { numRuns: 100 },
  )
})

test('a body is refused if it is too large, over the budget, or not as long as announced', async () => {
  const abc = Buffer.from('abc')
  expect(await read([], BYTES_MAX + 1)).toBe('value-too-large')
  expect(await read([Buffer.alloc(BYTES_MAX), abc], 'chunked')).toBe('value-too-large')
  expect(await read([abc], 3, () => false)).toBe('overloaded')
  expect(await read([abc], 'chunked', () => false)).toBe('overloaded')
  expect(await read([abc], 2)).toBe('bad-body')
  expect(await read([abc], 4)).toBe('bad-body')
})
