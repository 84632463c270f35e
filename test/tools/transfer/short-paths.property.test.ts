// The short paths for ordinary lines give the same items, records and errors as the plain ones.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteWindow } from '../../../src/tools/transfer/input/byte-window.ts'
import type { Item } from '../../../src/tools/transfer/input/item.ts'
import { readJson } from '../../../src/tools/transfer/input/json-reader.ts'
import { anyRecord, ordinaryRecord, ruleOfFields, toRecord } from '../../../src/tools/transfer/input/to-record.ts'

function mostly<T>(usual: fc.Arbitrary<T>, ...rare: T[]): fc.Arbitrary<T> {
  return fc.oneof({ arbitrary: usual, weight: 4 }, fc.constantFrom(...rare))
}

const text = mostly<unknown>(fc.string({ unit: 'binary' }), '\ud800', '\ufffd', '"}\n', 7, null)
const object = fc
  .tuple(
    mostly(text, undefined, '', '.', '..', true, 'k'.repeat(1025), '€'.repeat(341), '€'.repeat(342)),
    mostly<object>(
      fc.oneof(
        fc.record({ text }),
        fc.record({ base64: mostly<unknown>(fc.base64String(), '!', 'a', 'YQ\n', 1) }),
        fc.record({ value: fc.jsonValue({ maxDepth: 2 }) }),
      ),
      {},
      { siblings: [{ text: 'a' }, { text: 'b' }] },
    ),
    mostly<unknown>(fc.constantFrom(undefined, 'text/plain'), '', ' a', 'é', 'a\n', '\x7f', null, { base64: '/w==' }),
    mostly<unknown>(fc.constantFrom(undefined, null, '2040-01-02T03:04:05.678Z'), '2040-02-30T00:00Z', 5),
    mostly<object>(
      fc.constant({}),
      { meta: { a: 'b' } },
      { contentEncoding: 'gzip' },
      { snapshot: false },
      { value: 1 },
      { base64: '' },
      { ['__proto__']: 1 },
    ),
  )
  .map(([key, value, contentType, expiresAt, more]) =>
    JSON.stringify({ key, ...value, contentType, expiresAt, ...more }),
  )

function outcomeOf(convert: () => unknown): unknown {
  try {
    return convert()
  } catch (error) {
    return error
  }
}

test('an item gives the same record or error on both paths', async () => {
  const origin = mostly<Partial<Item>>(fc.constant({}), { isRow: true }, { key: 'name' })
  const rules = mostly<ReturnType<typeof ruleOfFields>>(fc.constant(null), ruleOfFields(['key']))
  let short = 0
  await fc.assert(
    fc.property(object, origin, rules, (json, more, rule) => {
      const item: Item = { type: 'item', line: 1, bytes: Buffer.from(json), value: JSON.parse(json), ...more }
      if (outcomeOf(() => ordinaryRecord(item, rule)) !== null) short++
      expect(outcomeOf(() => toRecord(item, 3, rule))).toStrictEqual(outcomeOf(() => anyRecord(item, 3, rule, false)))
    }),
    { numRuns: 1500 },
  )
  expect(short).toBeGreaterThan(150)
})

/** Returns the items, and the number that took the short path. */
async function itemsOf(bytes: Buffer, chunkBytes: number): Promise<[unknown[], number]> {
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes)
  }
  let short = 0
  class CountingWindow extends ByteWindow {
    override consumeLine(length: number): void {
      short++
      super.consumeLine(length)
    }
  }
  const items = await Array.fromAsync(readJson(new CountingWindow(chunks()), { isLines: true }))
  return [items.map((item) => (item.type === 'item' ? { ...item, bytes: item.bytes.toString('hex') } : item)), short]
}

test('whole lines give the same items as lines that arrive byte by byte', async () => {
  const line = fc.tuple(
    mostly(fc.constant(''), ' ', '\t\t', ',', '\xef\xbb\xbf'),
    fc.oneof(
      fc.constantFrom('{"key":"a","text":"}\\n"}', '{"a":{"b":[1]}}', '{"a":"\xef\xbf\xbd"}'),
      fc.constantFrom('{"a":"\xff"}', '{"a":\r1}', '{"a":"}', '{"a":{}', '{"a":', '{a}', '{}}', '}', '[1]', '7', 'x'),
    ),
    mostly(fc.constantFrom('\n', '\r\n'), '\r', '', ' ', ',\n', '\n\n', '\r\r\n', ' x\n'),
  )
  const counts = { whole: 0, bytewise: 0 }
  await fc.assert(
    fc.property(fc.array(line), fc.integer({ min: 10, max: 300 }), async (lines, chunkBytes) => {
      const bytes = Buffer.from(lines.flat().join(''), 'latin1')
      const [items, whole] = await itemsOf(bytes, chunkBytes)
      const [expected, bytewise] = await itemsOf(bytes, 1)
      expect(items).toEqual(expected)
      counts.whole += whole
      counts.bytewise += bytewise
    }),
    { numRuns: 1000 },
  )
  // Byte by byte, a whole line is in the window only after the reader has looked for the end of a broken item.
  expect(counts.whole).toBeGreaterThan(500 + 5 * counts.bytewise)
})
