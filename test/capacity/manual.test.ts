// The planner and the manual use one set of figures. After a new measurement, change both.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { type Cost, MEASURED, PER_CPU_SECOND } from '../../src/capacity/measured.ts'
import { runCli } from '../cli/fake-node.ts'

const page = (name: string): string => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8')
const performance = page('performance')
const numbersIn = (text = ''): number[] =>
  (text.match(/\d[\d,]*(?:\.\d+)?/g) ?? []).map((digits) => Number(digits.replaceAll(',', '')))
const row = (label: string): number[] => numbersIn(performance.split(`\n| ${label} |`)[1]?.split('\n')[0])
const planned = async (options: string): Promise<string> =>
  (await runCli(['plan-capacity', ...options.trim().split(/[\s\\]+/)])).stdout

test('the rates of requests are those of the benchmarks', () => {
  const [read, write] = row('Quorate, HTTP')
  const [coalesced] = row('One key, strict (coalesced)')
  const [cached] = row('One key, R=1 with `localCacheMs` 100')
  expect({ read, write, coalesced, cached }).toEqual(PER_CPU_SECOND)
})

const { memory, readCpu, writeCpu, frameBytes, clientBytes } = MEASURED
const microsAndNanos = ({ each, perByte }: Cost): number[] => [each * 1e6, perByte * 1e9]

test.each([
  ['Memory per replica, including the index and space not yet compacted', [memory.each, memory.perByte]],
  ['Peak size of the data directory', [MEASURED.diskFactor]],
  ['Disk writes', [MEASURED.diskWriteFactor]],
  ['CPU per durable write', [Math.round(writeCpu.once.each * 1e6), ...microsAndNanos(writeCpu.copy)]],
  ['CPU per read', [Math.round(readCpu.once.each * 1e6), ...microsAndNanos(readCpu.copy)]],
  ['Peer traffic per remote replica', [frameBytes.write, frameBytes.read, 1]],
  ['HTTP traffic', [clientBytes.write, clientBytes.read, 1]],
  ['CPU to load one record at startup', microsAndNanos(MEASURED.restart)],
  ['CPU to receive one record in a rebuild', microsAndNanos(MEASURED.rebuild)],
])('the table of costs has those of the planner: %s', (label, costs) => {
  expect(row(label)).toEqual(costs.map((cost) => Number(cost.toFixed(6))))
})

test('the planner advises as many nodes for a hot key as the benchmark needs', async () => {
  const documented = numbersIn(/utilization that is (\d+ or \d+) nodes/.exec(performance)?.[1])
  const needed = [PER_CPU_SECOND.cached, PER_CPU_SECOND.coalesced].map((rate) => Math.ceil(100_000 / rate / 0.7))
  const options = /`quorate plan-capacity ([^`]+)`/.exec(performance)?.[1]
  const advised = [await planned(`${options} --r 1 --local-cache 100ms`), await planned(`${options}`)]
  expect(documented).toEqual(needed)
  expect(advised.map((report) => numbersIn(report)[0])).toEqual(needed)
})

test('the examples print what the manual shows', async () => {
  const examples = [...page('capacity').matchAll(/^\$ .* plan-capacity ((?:.*\\\n)*.*)\n([^`]+)```/gm)]
  expect(examples).toHaveLength(2)
  for (const [, options = '', shown = ''] of examples) {
    const report = await planned(options)
    for (const part of shown.split('…\n')) expect(report).toContain(part)
  }
})
