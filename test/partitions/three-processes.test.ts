// One short schedule on the usual cluster: three real processes with N=3 and R=W=2, split two against one.

import { expect, onTestFinished, test } from 'vitest'
import { KEY } from './generator.ts'
import { PROPERTIES } from './properties.ts'
import { RealCluster, startProcesses } from './real.ts'
import type { Request, Schedule } from './schedule.ts'
import { Trial } from './trial.ts'

const put = (through: string): Request => ({ do: 'put', client: 'careful', key: KEY, through })
const get = (through: string): Request => ({ ...put(through), do: 'get' })

const SCHEDULE: Schedule = {
  nodes: 3,
  n: 3,
  r: 2,
  w: 2,
  conflict: 'siblings',
  sloppy: false,
  // Without the background repairs, node-2 is still stale when it coordinates the last read.
  repairs: ['readRepair'],
  seed: 0,
  steps: [
    put('node-2'),
    { do: 'split', sides: [['node-0', 'node-1'], ['node-2']] },
    put('node-0'),
    put('node-2'),
    get('node-1'),
    get('node-2'),
    { do: 'heal' },
    get('node-2'),
  ],
}

const { name, statement, check } = PROPERTIES.find((property) => property.name === 'quorums')!

test(`${name}: ${statement}`, async () => {
  const processes = await startProcesses(SCHEDULE.nodes)
  onTestFinished(() => processes.stop())
  const log: string[] = []
  const trial = new Trial(SCHEDULE, await RealCluster.prepare(processes, name, SCHEDULE), (line) => log.push(line))
  await trial.play()
  // Only the two requests through the lone node fail.
  const succeeded = [...trial.acknowledged, ...trial.reads].map((operation) => operation.name)
  expect(succeeded, log.join('\n')).toEqual(['#1', '#2', '#4', '#6'])
  await check!(trial)
  expect(trial.judged).toBe(4)
})
