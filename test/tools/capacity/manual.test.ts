// The planner and the manual use one set of figures. `npm run bench -- requests all --write` changes both.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  type Cost,
  MEASURED,
  MEASURED_ROWS,
  MEASURED_TRAFFIC,
  REFERENCE_CORE_SHARE,
  requestCost,
} from '../../../src/tools/capacity/measured.ts'
import { runCli } from '../cli/fake-node.ts'

const page = (name: string): string => readFileSync(new URL(`../../../docs/${name}.md`, import.meta.url), 'utf8')
const performance = page('reference/performance') + page('../scripts/bench/results')
const numbersIn = (text = ''): number[] =>
  (text.match(/\d[\d,]*(?:\.\d+)?/g) ?? []).map((digits) => Number(digits.replaceAll(',', '')))
/** The figures of a table's row, without their spreads. */
const row = (label: string): number[] =>
  numbersIn(
    performance
      .split(`\n| ${label} |`)[1]
      ?.split('\n')[0]
      ?.replace(/±\d+%/g, ''),
  )
const planned = async (options: string): Promise<string> =>
  (await runCli(['plan-capacity', ...options.trim().split(/[\s\\]+/)])).stdout

test.each(Object.entries(MEASURED_ROWS))('the planner has the CPU time of the row %s', (name, cpuMicroseconds) => {
  expect(row(`\`${name}\``)[0]).toBe(cpuMicroseconds)
})

test.each(Object.entries(MEASURED_TRAFFIC))('the planner has the traffic of the row %s', (name, traffic) => {
  expect(row(`Bytes of \`${name}\``)).toEqual([traffic.clientBytes, traffic.peerBytes])
})

test.each([
  ['http-get-64', MEASURED.readCpu, 2],
  ['http-put-64', MEASURED.writeCpu, 3],
] as const)("the coordinator's and the replicas' costs add up to the row %s", (name, cost, copies) => {
  expect(Math.min(cost.once.each, cost.copy.each)).toBeGreaterThan(0)
  expect(requestCost(cost, copies, 0) * 1e6).toBeCloseTo(MEASURED_ROWS[name] * REFERENCE_CORE_SHARE)
})

test('the page states the share by which the planner scales those rows', () => {
  expect(performance).toContain(`multiplies these CPU times by ${REFERENCE_CORE_SHARE}`)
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
] as const)('the planner advises as many nodes for a hot key as the row %s needs', async (name, options) => {
  // The load is that of a little over nine nodes at 0.7 cores, which leaves room for their rounds of replica requests.
  const reads = Math.round((9.1 * 0.7 * 1e6) / (MEASURED_ROWS[name] * REFERENCE_CORE_SHARE))
  const hotKey = '--items 1000 --value-size 100 --writes 0 --peak 1 --lose-nodes 0 --n 3 --hot-reads 100%'
  expect(numbersIn(await planned(`${hotKey} --reads ${reads} ${options}`))[0]).toBe(10)
})

test('the examples print what the manual shows', async () => {
  const examples = [...page('operations/capacity').matchAll(/^\$ .* plan-capacity ((?:.*\\\n)*.*)\n([^`]+)```/gm)]
  expect(examples).toHaveLength(3)
  for (const [, options = '', shown = ''] of examples) {
    const report = await planned(options)
    for (const part of shown.split('…\n')) expect(report).toContain(part)
  }
})
