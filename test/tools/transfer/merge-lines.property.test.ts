// The merge of sorted series must give what collecting their lines in a Map gives, however they are cut into batches.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { goneLine, positionOf, precedes } from '../../../src/tools/transfer/differential/lines.ts'
import { BatchCursor, mergeLines, type Row } from '../../../src/tools/transfer/differential/merge-lines.ts'

const SEED = 159
/** In the order of a listing. */
const KEYS = ['a', 'ab', 'a"', 'a\\', 'a\n', 'b', 'é', '😀', 'gone', 'key'].sort((a, b) =>
  precedes(positionOf('b', a), positionOf('b', b)) ? -1 : 1,
)

type Series = readonly (readonly { readonly key: string; readonly line: string }[])[]

/** For each key, a series has no line, that of a gone key, or one of two records. A batch may be empty. */
const series = fc
  .array(fc.record({ text: fc.constantFrom(null, 'gone', 'x', 'y'), endsBatch: fc.boolean() }), {
    minLength: KEYS.length,
    maxLength: KEYS.length,
  })
  .map((choices): Series => {
    const batches: Series[number][number][][] = [[]]
    for (const [at, { text, endsBatch }] of choices.entries()) {
      const key = KEYS[at]!
      const line = text === 'gone' ? goneLine(key) : `${JSON.stringify({ key, text })}\n`
      if (text !== null) batches.at(-1)!.push({ key, line })
      if (endsBatch) batches.push([])
    }
    return batches
  })

const cursorOf = (batches: Series): BatchCursor =>
  new BatchCursor(batches.values().map((batch) => batch.map(({ line }) => Buffer.from(line))))

function expectedRows(all: readonly Series[]): unknown[] {
  const maps = all.map((batches) => new Map(batches.flat().map(({ key, line }) => [key, line])))
  return KEYS.map((key) => {
    const lines = maps.map((map) => map.get(key))
    return { key, first: lines.find((line) => line !== undefined), lines }
  }).filter(({ first }) => first !== undefined)
}

async function rowsOf(merge: AsyncIterable<Row[]>): Promise<unknown[]> {
  return (await Array.fromAsync(merge)).flat().map(({ position, line: first, lines }) => ({
    key: position.key,
    first: first.toString(),
    lines: Array.from(lines, (line) => line?.toString()),
  }))
}

test('each key has one row, with the line of each series', async () => {
  const property = fc.asyncProperty(fc.array(series, { maxLength: 5 }), async (all) => {
    expect(await rowsOf(mergeLines('b', all.map(cursorOf)))).toEqual(expectedRows(all))
  })
  await fc.assert(property, { seed: SEED, numRuns: 150 })
})

test('a merge that stops with its first series can be continued by another', async () => {
  const property = fc.asyncProperty(series, fc.array(series, { maxLength: 3 }), async (first, others) => {
    const cursors = others.map(cursorOf)
    const rows: unknown[] = []
    for (const batch of first)
      rows.push(...(await rowsOf(mergeLines('b', [cursorOf([batch]), ...cursors], 'first-ends'))))
    rows.push(...(await rowsOf(mergeLines('b', [cursorOf([]), ...cursors]))))
    expect(rows).toEqual(expectedRows([first, ...others]))
  })
  await fc.assert(property, { seed: SEED, numRuns: 150 })
})

test('equal lines are merged without reading their keys, and without reading ahead', async () => {
  let loaded = 0
  function* endless(): Generator<Buffer[], void> {
    for (;;) yield [Buffer.from(`no key ${loaded++ >> 1}\n`), Buffer.from('no key either\n')]
  }
  await using merge = mergeLines('b', [new BatchCursor(endless()), new BatchCursor(endless())])
  expect((await merge.next()).value).toHaveLength(2)
  expect(loaded).toBe(2)
})
