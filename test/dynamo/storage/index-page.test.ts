import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PartitionTable } from '../../../src/dynamo/storage/memtable/partition-table.ts'

interface Step {
  readonly hash: number
  readonly isRemoval: boolean
}

/**
 * Hashes in one partition share their upper bits. Some here are also equal or adjacent, as an attacker could make them.
 */
const HASH = fc.oneof(
  fc.integer({ min: 0, max: 2 ** 32 - 1 }),
  fc.integer({ min: 0x1234_0000, max: 0x1234_ffff }),
  fc.integer({ min: 7, max: 12 }),
  fc.constantFrom(0, 2 ** 32 - 1),
)

const STEPS: fc.Arbitrary<Step[]> = fc.array(fc.record({ hash: HASH, isRemoval: fc.boolean() }), { maxLength: 400 })

/** The first entries share a label, so a page gets its second one when it is already in use. */
const labelOf = (ref: number): number => (ref < 4 ? 1 : 1 + (ref % 3))

/** The table's (hash, ref) pairs, in order. */
function entriesOf(table: PartitionTable, label?: number): [number, number][] {
  const entries: [number, number][] = []
  for (const page of table.pages) {
    const next = (slot: number): number => (label === undefined ? page.next(slot) : page.nextLabelled(slot, label))
    for (let slot = next(0); slot < page.size; slot = next(slot + 1)) entries.push([page.hash(slot), page.ref(slot)])
  }
  return entries
}

/** Inserts after all entries with the same hash. The memtable would order those by key. */
function insert(table: PartitionTable, model: [number, number][], hash: number, ref: number): void {
  const behind = model.filter(([other]) => other === hash).length
  table.insert(hash, behind, ref, labelOf(ref))
  const at = model.findIndex(([other]) => other > hash)
  model.splice(at < 0 ? model.length : at, 0, [hash, ref])
}

function removeFirst(table: PartitionTable, model: [number, number][], hash: number): void {
  const at = model.findIndex(([other]) => other === hash)
  const page = table.pageOf(hash)
  const slot = page.seek(hash)
  const isThere = page.ref(slot) !== 0 && page.hash(slot) === hash
  expect(isThere).toBe(at >= 0)
  if (!isThere) return
  expect(page.ref(slot)).toBe(model[at]?.[1])
  table.remove(page, slot)
  model.splice(at, 1)
}

describe('the index of a partition', () => {
  it('matches a sorted list of its entries', async () => {
    await fc.assert(
      fc.property(STEPS, (steps) => {
        const table = new PartitionTable()
        const model: [number, number][] = []
        steps.forEach(({ hash, isRemoval }, i) => {
          if (isRemoval) removeFirst(table, model, hash)
          else insert(table, model, hash, i + 1)
        })
        expect(entriesOf(table)).toEqual(model)
        for (const label of [1, 2, 3])
          expect(entriesOf(table, label)).toEqual(model.filter(([, ref]) => labelOf(ref) === label))
        expect(table.count).toBe(model.length)
        expect(table.indexBytes).toBe(table.pages.reduce((sum, { bytes }) => sum + bytes, 0))
      }),
    )
  })

  it.each([
    ['spread', (i: number) => Math.imul(i, 0x9e37_79b1) >>> 0],
    ['ascending in a narrow range', (i: number) => 0x4000_0000 + i],
    ['descending', (i: number) => 0x7fff_ffff - 3 * i],
  ] as const)('stays dense, with bounded pages, while 20,000 entries are added and removed: %s', (_, hashOf) => {
    const table = new PartitionTable()
    for (let i = 0; i < 20_000; i++) table.insert(hashOf(i), 0, i + 1, 1)
    expect(table.pages.length).toBeGreaterThan(6)
    expect(Math.max(...table.pages.map(({ count }) => count))).toBeLessThan(5000)
    expect(table.indexBytes / table.count).toBeLessThan(14.5)
    const refs = new Set<number>()
    for (let i = 0; i < 20_000; i++) {
      const page = table.pageOf(hashOf(i))
      refs.add(page.ref(page.seek(hashOf(i))))
    }
    expect(refs.size).toBe(20_000)
    const hashes = entriesOf(table).map(([hash]) => hash)
    expect(hashes).toEqual(hashes.toSorted((a, b) => a - b))
    for (let i = 0; i < 19_990; i++) {
      const page = table.pageOf(hashOf(i))
      table.remove(page, page.seek(hashOf(i)))
    }
    expect(entriesOf(table).length).toBe(10)
    expect(table.indexBytes).toBeLessThan(5000)
  })
})
