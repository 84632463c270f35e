// The requests benchmark turns its measurements into the right tables, and replaces only its own parts of the manual.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { figuresOf, withoutUnsteadyFigures } from '../../../scripts/bench/parts/figures.ts'
import { PAGES, withBlock } from '../../../scripts/bench/parts/manual.ts'
import { warmUntilSteady } from '../../../scripts/bench/parts/rounds.ts'
import type { Side, Trial } from '../../../scripts/bench/requests/measure.ts'
import { excerptsOf } from '../../../scripts/bench/requests/publish.ts'
import { type Row, selected, STAGES } from '../../../scripts/bench/requests/rows.ts'
import { loadedStore } from '../../../scripts/bench/requests/store.ts'
import {
  headlineTable,
  rivalsTable,
  rowsTable,
  sharingTable,
  sizesTable,
  tlsTable,
} from '../../../scripts/bench/requests/tables.ts'
import { PROJECT_ROOT } from '../../../scripts/release/checkout.ts'
import { MEASURED_ROWS } from '../../../src/tools/capacity/measured.ts'

const rowsNamed = (name: string): Row[] => STAGES.flatMap((stage) => selected(stage, [name]))
const TRIAL: Trial = {
  cpuMicroseconds: 100,
  perSecond: 1000,
  p50Ms: 1,
  p99Ms: 10,
  clientBytes: 0,
  peerBytes: 0,
  writeCalls: 0,
}

function sideOf(name: string, ...trials: Partial<Trial>[]): Side {
  const store = { name, pids: [], run: () => Promise.reject(new Error('this store does not run')) }
  return { store, trials: trials.map((trial) => ({ ...TRIAL, ...trial })), failures: [] }
}

test('a table has spreads, gains over the release, and the clearly better figure in bold', () => {
  const cpu = (...all: number[]): Partial<Trial>[] => all.map((cpuMicroseconds) => ({ cpuMicroseconds }))
  const etcd = { cpuMicroseconds: 50, perSecond: 500, p50Ms: 1.05 }
  const sides = [
    sideOf('Quorate', ...cpu(80, 100, 120)),
    sideOf('0.3.0', ...cpu(160, 200, 240).map((trial) => ({ ...trial, perSecond: 800 }))),
    sideOf('etcd', etcd, etcd, etcd),
  ]
  const table = rowsTable([{ row: rowsNamed('resp-put-1')[0]!, sides }], '0.3.0')
  expect(table.split('\n').slice(2, 4)).toEqual([
    '| `resp-put-1` | 100 ±10% | **1,000 ±0%** | 1.00 ±0% | 10.0 ±0% | 2.00 ±0% | 1.25 ±0% |',
    '| ↳ etcd | **50.0 ±0%** | 500 ±0% | 1.05 ±0% | 10.0 ±0% |  |  |',
  ])
})

test('the manual gets no figure whose spread is over a third of it', () => {
  const own = sideOf('Quorate', { cpuMicroseconds: 10 }, { cpuMicroseconds: 50 }, { cpuMicroseconds: 90 })
  const results = [{ row: rowsNamed('resp-put-1')[0]!, sides: [own, sideOf('etcd', {}, {}, {})] }]
  expect(rowsTable(results, 'none')).toContain('| **50.0 ±40%** |')
  expect(withoutUnsteadyFigures(rowsTable(results, 'none'))).toContain('| `resp-put-1` | varies | 1,000 ±0% |')
})

test('the headline has the HTTP rows, with a range in place of an unsteady figure', () => {
  const sides = [sideOf('Quorate', { p99Ms: 10 }, { p99Ms: 50 }, { p99Ms: 123 })]
  const results = ['http-put', 'client', 'size-6'].flatMap(rowsNamed).map((row) => ({ row, sides }))
  expect(headlineTable(results).split('\n').slice(2)).toEqual([
    '| Writes, 1 in flight | 1,000 | 1 | 10–120 | 100 |',
    '| Writes, 96 in flight | 1,000 | 1 | 10–120 | 100 |',
  ])
})

test('a row in which an operation failed is marked', () => {
  const sides = [{ ...sideOf('Quorate', {}), failures: ['refused'] }]
  expect(rowsTable([{ row: rowsNamed('hot-get')[0]!, sides }], 'none')).toContain('| `hot-get` FAILED |')
})

test('the tables of sizes and of TLS take each line from its own rows', () => {
  const results = ['http', 'size', 'tls'].flatMap(rowsNamed).map((row) => {
    const cpuMicroseconds = row.callers + (row.operation === 'put' ? 1000 : 0) + (row.scenario.name === 'tls' ? 10 : 0)
    return { row, sides: [sideOf('Quorate', { cpuMicroseconds })] }
  })
  expect(sizesTable(results).split('\n').slice(2)).toEqual([
    '| 3 | 380 | 1,400 |',
    '| 12 | 1,500 | 2,500 |',
    '| 12, one caller each | 12 | 1,000 |',
  ])
  expect(tlsTable(results).split('\n').slice(2)).toEqual(['| Plain | 96 | 1,100 |', '| With TLS | 110 | 1,100 |'])
})

test('the table of shared messages has a line for each load of the size rows', () => {
  const results = ['http', 'size'].flatMap(rowsNamed).map((row) => {
    const writeCalls = (row.operation === 'put' ? 192 : 96) / row.callers
    return { row, sides: [sideOf('Quorate', { writeCalls })] }
  })
  expect(sharingTable(results).split('\n').slice(4)).toEqual([
    '| 12 nodes, 8 each | 1 | 2 |',
    '| 12 nodes, 1 each | 8 | 16 |',
    '| 12 nodes, 64 in one Node client | 1.5 | 3 |',
    '| 3 nodes, 128 each | 0.25 | 0.5 |',
  ])
})

test("the table of rivals divides Quorate's CPU time by the other store's", () => {
  const own = sideOf('Quorate', {})
  const results = [
    { row: rowsNamed('hot-get')[0]!, sides: [own] },
    { row: rowsNamed('pipelined-lww-put')[0]!, sides: [own, sideOf('Redis', { cpuMicroseconds: 8 })] },
  ]
  expect(rivalsTable(results).split('\n').slice(2)).toEqual(['| Redis | Writes, 1,024 in flight | 100 | 8 | 13 |'])
})

test.each([
  ['resp-get-1', 3],
  ['resp-get-64', 64],
])('the row %s uses the first %i callers', async (name, count) => {
  const [row] = rowsNamed(name) as [Row]
  const used = new Set<number>()
  const callers = Array.from({ length: 64 }, (_, at) => ({
    depth: 1,
    call: () => Promise.resolve(used.add(at)).then(() => [null]),
  }))
  const store = await loadedStore('Quorate', [1, 2, 3], callers, { ...row.scenario, keys: 100 })
  used.clear()
  expect(await store.run(row, 60, 200)).toMatchObject({ operations: 200 })
  expect([...used]).toEqual([...Array(count).keys()])
})

test('loading repeats a failed write once, and gives up if it fails again', async () => {
  const { scenario } = rowsNamed('resp-put-1')[0]!
  const load = (failures: string[]): Promise<unknown> => {
    const caller = { depth: 1, call: () => Promise.resolve([failures.pop() ?? null]) }
    return loadedStore('Quorate', [1], [caller], { ...scenario, keys: 1 })
  }
  await expect(load(['timeout'])).resolves.toBeDefined()
  await expect(load(['timeout', 'timeout'])).rejects.toThrow('loading the keys into Quorate: 1 of 1 tasks failed')
})

const read = (file: string): string => readFileSync(join(PROJECT_ROOT, file), 'utf8')

test('each block that a benchmark publishes by name is on a page', () => {
  const names = globSync('scripts/bench/**/*.ts', { cwd: PROJECT_ROOT }).flatMap(
    (file) => read(file).match(/(?<=\bpublish(?:Block|WithCaption)\(\s*')[^']+/g) ?? [],
  )
  const pagesWith = (name: string): string[] => PAGES.map(read).filter((page) => withBlock(page, name, 'new') !== page)
  expect(names.length).toBeGreaterThan(10)
  expect(names.filter((name) => pagesWith(name).length === 0)).toEqual([])
})

test.each(['machine', 'rivals', 'headline', 'failures'])(
  'the README repeats the block %s of the performance page',
  (name) => {
    const blockOf = (file: string): string | undefined =>
      read(file).split(`<!-- bench ${name} -->`)[1]?.split('<!--')[0]
    expect(blockOf('README.md')).toMatch(/\d/)
    expect(blockOf('README.md')).toBe(blockOf('docs/reference/performance.md'))
  },
)

test('the benchmark has a row for each cost of the planner', () => {
  expect(rowsNamed('all').map(({ name }) => name)).toEqual(expect.arrayContaining(Object.keys(MEASURED_ROWS)))
})

test('the manual has no figure whose spread is over a third of it', () => {
  const page = PAGES.map(read).join('')
  expect(withoutUnsteadyFigures(page)).toBe(page)
})

test('a figure leaves out the trials that did not measure it', () => {
  const trials = [{ seconds: 8, p99: 2 }, { seconds: 10 }, { seconds: 12, p99: 2 }]
  expect(figuresOf(trials, ['seconds', 'p99', 'p50'])).toEqual(['10.0 ±10%', '2.00 ±0%', ''])
})

test.each([
  ['the cost is steady', [100, 40, 40, 39, 40, 39, 10], 6],
  ['the cost is steady, despite one noisy step', [300, 250, 200, 400, 120, 100, 80, 80, 80, 80, 80, 80], 11],
  ['its last step', Array.from({ length: 30 }, (_, step) => 0.9 ** step), 24],
])('a warm-up goes on until %s', async (_, costs, expected) => {
  let steps = 0
  await warmUntilSteady(() => Promise.resolve(costs[steps++] ?? 0))
  expect(steps).toBe(expected)
})

test('a block is replaced without changing the rest of its page', () => {
  const page = (a: string): string => `<!-- bench a -->\n${a}<!-- end -->\ntext\n<!-- bench b -->\nold\n<!-- end -->\n`
  expect(withBlock(page('old\n'), 'a', 'new $&')).toBe(page('\nnew $&\n\n'))
})

test("a planner's example keeps its excerpts and gets the new figures", () => {
  const report = 'nodes   7\ncopies  3\n\nEviction\nbudget  2 GiB …\nfits    9 %\n'
  expect(excerptsOf(report, 'nodes  5\n…\nEviction\nbudget  1 GiB …\n…\n')).toBe(
    'nodes   7\n…\nEviction\nbudget  2 GiB …\n…\n',
  )
})
