// A bucket's generation in stored names, key hashes, the bucket table and context tokens.

import { expect, test } from 'vitest'
import { GENERATION_MAX, parseStoredName, storedNameOf } from '../../src/core/bucket-generation.ts'
import { EMPTY_CONTEXT, openContext, sealContext, uniteContexts } from '../../src/core/causality/context-token.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import { type BucketTable, decodeBucketTable, encodeBucketTable } from '../../src/core/membership/bucket-entries.ts'
import { mergeBucketTables } from '../../src/core/membership/bucket-merge.ts'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { keyHash } from '../../src/core/ring/key-hash.ts'
import { createSealer } from '../../src/server/node/sealer.ts'

const GENERATIONS = [0, 1, 10, GENERATION_MAX]

const tableOf = (generation: number, revision: number): BucketTable =>
  new Map([['b', { settings: DEFAULT_BUCKET, generation, revision }]])

test.each(['b', '漢', 'b\0', 'b\0gen:', 'b\0gen:01', 'b\0gen:1x', '\0gen:1'])(
  'every generation of %j has its own stored name, and the same key hashes',
  (bucket) => {
    expect(storedNameOf(bucket, 0)).toBe(bucket)
    for (const generation of GENERATIONS) {
      const stored = storedNameOf(bucket, generation)
      expect(parseStoredName(stored)).toEqual({ bucket, generation })
      expect(keyHash(stored, 'k')).toEqual(keyHash(bucket, 'k'))
    }
  },
)

test('a deletion wins over any revision of the generation before it', () => {
  for (const generation of GENERATIONS.slice(1)) {
    const [changed, deleted] = [tableOf(generation - 1, 2 ** 28 - 1), tableOf(generation, 0)]
    for (const table of [changed, deleted]) expect(decodeBucketTable(encodeBucketTable(table))).toEqual(table)
    expect([mergeBucketTables(changed, deleted), mergeBucketTables(deleted, changed)]).toEqual([deleted, deleted])
  }
})

test('a context keeps its generation in a token, and replaces one of an earlier generation in a union', () => {
  const sealer = createSealer(() => 'cluster', [])
  const old = { ...EMPTY_CONTEXT, seen: DotSet.of({ actor: 'aaaaaaaaaaaaaaaa', counter: 1 }) }
  expect(openContext(sealContext(old, 'b', 'k', sealer)!, 'b', 'k', sealer)).not.toHaveProperty('generation')
  for (const generation of GENERATIONS.slice(1)) {
    const context = { ...EMPTY_CONTEXT, timestamp: 5, generation }
    expect(openContext(sealContext(context, 'b', 'k', sealer)!, 'b', 'k', sealer)).toMatchObject({
      timestamp: 5,
      generation,
    })
    expect([uniteContexts(old, context), uniteContexts(context, old)]).toEqual([context, context])
    expect(uniteContexts(context, context).generation).toBe(generation)
  }
})
