// A property is only as good as its schedules, so these tests assert what the generator produces.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Model, writesOnBothSides } from './model.ts'
import { PROPERTIES } from './properties.ts'
import type { Schedule, Step } from './schedule.ts'

const split: Step = {
  do: 'split',
  sides: [
    ['node-0', 'node-1'],
    ['node-2', 'node-3'],
  ],
}
const heal: Step = { do: 'heal' }
const kill: Step = { do: 'kill', node: 'node-1' }
const put = (node: number, key = 'k') => ({ do: 'put', client: 'blind', key, through: `node-${node}` }) as const

function firstIdleStep({ nodes, steps }: Pick<Schedule, 'nodes' | 'steps'>): Step | undefined {
  const model = new Model(nodes)
  for (const step of steps) {
    if (!model.applies(step)) return step
    model.apply(step)
  }
  return undefined
}

test.for(PROPERTIES)('most schedules of $name write on both sides, and every step applies', async ({ schedules }) => {
  const sample = await fc.sample(schedules, { numRuns: 100 })
  expect(sample.filter(writesOnBothSides).length).toBeGreaterThan(60)
  const shrunk = [...schedules.shrink(sample[0]!, undefined)].map(({ value }) => value)
  expect([...sample, ...shrunk].flatMap((schedule) => firstIdleStep(schedule) ?? [])).toEqual([])
})

test.for(PROPERTIES)(
  'some schedules of $name split three nodes two against one, and some split more',
  async ({ schedules }) => {
    const sample = await fc.sample(schedules, { numRuns: 200 })
    const sizes = sample.filter(writesOnBothSides).map(({ nodes }) => nodes)
    expect(sizes).toEqual(expect.arrayContaining([3, 4]))
  },
)

test('the schedules have every kind of step, and every node coordinates', async () => {
  const samples = await Array.fromAsync(PROPERTIES, ({ schedules }) => fc.sample(schedules, { numRuns: 100 }))
  const steps = samples.flat().flatMap((schedule) => schedule.steps)
  expect([...new Set(steps.map((step) => step.do))].sort().join(' ')).toBe(
    'burst cut delete get heal increment isolate kill power-cut put race restart retry split wait',
  )
  expect(new Set(steps.flatMap((step) => ('through' in step ? [step.through] : []))).size).toBe(7)
})

test.for<[string, boolean, Step[]]>([
  ['on each side', true, [split, put(0), put(2)]],
  ['on one side', false, [split, put(0), put(1)]],
  ['of different keys', false, [split, put(0), put(2, 'other')]],
  ['with healing between them', false, [split, put(0), heal, put(2)]],
  ['in different splits', false, [split, put(0), heal, split, put(2)]],
  ['with one node left on a side', false, [split, kill, put(0), put(2)]],
])('two writes %s count as writes on both sides: %s', ([, expected, steps]) => {
  expect(writesOnBothSides({ nodes: 4, steps })).toBe(expected)
})

test.for<[string, Step[]]>([
  ['the restart of a running node', [{ do: 'restart', node: 'node-0' }]],
  ['a cut between a node and itself', [{ do: 'cut', from: 'node-0', to: 'node-0', bothWays: false }]],
  ['a cut across a split', [split, { do: 'cut', from: 'node-0', to: 'node-2', bothWays: true }]],
  ['healing a whole network', [heal]],
  ['a request through a dead node', [kill, put(1)]],
  ['a split with one running node on a side', [kill, split]],
  ['a retry without a first attempt', [{ ...put(0), do: 'retry' }]],
])('%s does not apply', ([, steps]) => {
  expect(firstIdleStep({ nodes: 4, steps })).toBe(steps.at(-1))
})
