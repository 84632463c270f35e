// The planner's costs add up to its measurements, and its page shows what it prints.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import {
  CALLERS_PER_BUSY_NODE,
  MEASURED,
  MEASURED_ROWS,
  REFERENCE_MACHINE,
  requestCost,
} from '../../../src/tools/capacity/measured.ts'
import type { CapacityPlan } from '../../../src/tools/capacity/plan.ts'
import { runCli } from '../cli/fake-node.ts'

const page = (name: string): string => readFileSync(new URL(`../../../docs/${name}.md`, import.meta.url), 'utf8')
const planned = async (options: string): Promise<string> =>
  (await runCli(['plan-capacity', ...options.trim().split(/[\s\\]+/)])).stdout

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

test('the manual states the process overhead', () => {
  expect(page('operations/capacity')).toContain(`about ${MEASURED.processBytes / 1e6} MB besides`)
})

test('a plan names the machine that its costs are from', async () => {
  const report = await planned('--items 1000 --value-size 100 --reads 1 --writes 1 --core-speed 0.5')
  expect(report).toContain(`measured on  ${REFERENCE_MACHINE}\nyour cores   0.5 times as fast`)
})

test('a plan names the callers that its costs assume, and the manual has their messages', async () => {
  const report = await planned('--items 1000 --value-size 100 --reads 1 --writes 1')
  expect(report).toContain(`callers      ${CALLERS_PER_BUSY_NODE} over HTTP on each node`)
  expect(page('reference/performance')).toContain(`| 12 nodes, ${CALLERS_PER_BUSY_NODE} each |`)
  expect(page('operations/capacity')).toContain(`with ${CALLERS_PER_BUSY_NODE} HTTP callers on each node`)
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
