// The planner and the manual use one set of figures. `npm run bench -- requests all --write` changes both.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  type Cost,
  MEASURED,
  MEASURED_ROWS,
  MEASURED_TRAFFIC,
  requestCost,
} from '../../../src/tools/capacity/measured.ts'
import type { CapacityPlan } from '../../../src/tools/capacity/plan.ts'
import { runCli } from '../cli/fake-node.ts'

const page = (name: string): string => readFileSync(new URL(`../../../docs/${name}.md`, import.meta.url), 'utf8')
const performance = page('reference/performance') + page('../scripts/bench/results')
const numbersIn = (text = ''): number[] =>
  (text.match(/\d[\d,]*(?:\.\d+)?/g) ?? []).map((digits) => Number(digits.replaceAll(',', '')))
/** The cells of a table's row after its label, without their spreads. */
const cellsOf = (label: string): string[] =>
  (performance.split(`\n| ${label} | `)[1]?.split(' |\n')[0] ?? '').replace(/ ±\d+%/g, '').split(' | ')
const row = (label: string): number[] => numbersIn(cellsOf(label).join(' '))
const planned = async (options: string): Promise<string> =>
  (await runCli(['plan-capacity', ...options.trim().split(/[\s\\]+/)])).stdout

/** The label of each row in its table, and the column of its CPU time. */
const CELLS: Record<keyof typeof MEASURED_ROWS, readonly [label: string, column: number]> = {
  'http-get-96': ['Plain', 0],
  'http-put-96': ['Plain', 1],
  'size-3-get': ['3', 0],
  'size-3-put': ['3', 1],
  'size-12-get-1536': ['12', 0],
  'size-12-put-1536': ['12', 1],
  'size-12-get-12': ['12, one caller each', 0],
  'size-12-put-12': ['12, one caller each', 1],
  'pipelined-lww-get': ['Redis | Reads, 1,024 in flight', 0],
  'pipelined-lww-put': ['Redis | Writes, 1,024 in flight', 0],
  'large-get': ['`large-get`', 0],
  'large-put': ['`large-put`', 0],
  'hot-get': ['`hot-get`', 0],
  'hot-cached-get': ['`hot-cached-get`', 0],
}

test.each(Object.entries(MEASURED_ROWS))('the planner has the CPU time of the row %s', (name, cpuMicroseconds) => {
  const [label, column] = CELLS[name as keyof typeof CELLS]
  const cell = cellsOf(label)[column] ?? ''
  // The performance page has two digits and shows an unsteady figure as a range. The other page says "varies".
  const expected = label.startsWith('`') ? cpuMicroseconds : Number(cpuMicroseconds.toPrecision(2))
  const [least = NaN, most = least] = cell === 'varies' ? [0, Infinity] : numbersIn(cell)
  expect(expected).toBeGreaterThanOrEqual(least)
  expect(expected).toBeLessThanOrEqual(most)
})

test.each(Object.entries(MEASURED_TRAFFIC))('the planner has the traffic of the row %s', (name, traffic) => {
  expect(row(`Bytes of \`${name}\``)).toEqual([traffic.clientBytes, traffic.peerBytes])
})

test.each([
  ['http-get-96', MEASURED.readCpu, 2],
  ['http-put-96', MEASURED.writeCpu, 3],
] as const)("the coordinator's and the replicas' costs add up to the row %s", (name, cost, copies) => {
  expect(Math.min(cost.once.each, cost.copy.each)).toBeGreaterThan(0)
  expect(requestCost(cost, copies, 0) * 1e6).toBeCloseTo(MEASURED_ROWS[name])
})

test('the manual states the margin', async () => {
  const { plan } = JSON.parse(await planned('--items 1000 --value-size 100 --reads 1 --writes 1 --json')) as {
    plan: CapacityPlan
  }
  expect(page('operations/capacity')).toContain(`load a node to ${plan.limits.cores} cores`)
})

test('the planner has the process overhead of a node after long use', () => {
  const megabytes = MEASURED.processBytes / 1e6
  expect(performance).toContain(`The planner assumes ${megabytes} MB`)
  expect(page('operations/capacity')).toContain(`about ${megabytes} MB besides`)
  expect(row('Process overhead when busy, MB')[0]).toBeLessThanOrEqual(megabytes)
})

const microsAndNanos = ({ each, perByte }: Cost): number[] => [each * 1e6, perByte * 1e9]

test.each([
  [
    'Memory per replica, including the index and space not yet compacted',
    [MEASURED.memory.each, MEASURED.memory.perByte],
  ],
  ['Peak size of the data directory', [MEASURED.diskFactor]],
  ['Disk writes', [MEASURED.diskWriteFactor]],
  ['CPU to load one record at startup', microsAndNanos(MEASURED.restart)],
  ['CPU to receive one record in a rebuild', microsAndNanos(MEASURED.rebuild)],
])('the table of costs has those of the planner: %s', (label, costs) => {
  expect(row(label)).toEqual(costs.map((cost) => Number(cost.toFixed(6))))
})

test.each([
  ['hot-get', ''],
  ['hot-cached-get', '--r 1 --local-cache 100ms'],
] as const)('the planned CPU time of a hot read is one to two times that of the row %s', async (name, options) => {
  const hotKey = '--items 1000 --value-size 100 --writes 0 --peak 1 --lose-nodes 0 --n 3 --hot-reads 100% --nodes 3'
  const { plan } = JSON.parse(await planned(`${hotKey} --reads 30000 --json ${options}`)) as { plan: CapacityPlan }
  const ratio = (3 * plan.load.cores * 1e6) / 30_000 / MEASURED_ROWS[name]
  expect(ratio).toBeGreaterThanOrEqual(1)
  expect(ratio).toBeLessThanOrEqual(2)
})

test('the examples print what the manual shows', async () => {
  const examples = [...page('operations/capacity').matchAll(/^\$ .* plan-capacity ((?:.*\\\n)*.*)\n([^`]+)```/gm)]
  expect(examples).toHaveLength(3)
  for (const [, options = '', shown = ''] of examples) {
    const report = await planned(options)
    for (const part of shown.split('…\n')) expect(report).toContain(part)
  }
})
