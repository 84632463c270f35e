// A short run of `npm run test:partitions`, and tests of its report and options.

import { expect, test } from 'vitest'
import { IS_RELEASE } from '../suites.ts'
import { type Ended, runScript } from './run-script.ts'

const RUNS = IS_RELEASE ? 250 : 25

const partitions = (args: string): Promise<Ended> => runScript('test/simulator/partitions.ts', ...args.split(' '))

test('no schedule of operations, partitions and crashes breaks a guarantee', { timeout: 300_000 }, async () => {
  const { status, stdout } = await partitions(`--runs ${RUNS}`)
  expect([stdout, status]).toEqual([expect.stringContaining(`${RUNS} schedules passed`), 0])
})

test('a failure prints its shrunk schedule and a command that replays it', { timeout: 300_000 }, async () => {
  const found = await partitions('--mutant last-write-wins --seed 1')
  const report = found.stdout.slice(found.stdout.indexOf('FAILED'))
  expect(report).toMatch(/^\d nodes, N=\d.*siblings.*\n {2}\S[^]* G\d+: /m)
  expect(report.match(/^ {2}[a-z]/gm)?.length).toBeLessThan(Number(/of (\d+) steps/.exec(found.stdout)?.[1]))
  const again = await partitions(/^replay: npm run test:partitions -- (.+)$/m.exec(report)?.[1] ?? '')
  expect(again.stdout).toContain(report)
  expect([found.status, again.status]).toEqual([1, 1])
})

test.for([
  ['--runs 0', '--runs takes a whole number, 1 or more'],
  ['--seed x', '--seed takes a whole number'],
  ['--path 1:2', '--path needs --seed'],
  ['--seed 1 --path 0:9999:1', 'has no schedule at'],
] as const)('%s is a usage error', async ([args, why]) => {
  const { status, stderr } = await partitions(args)
  expect([stderr, status]).toEqual([expect.stringContaining(why), 2])
})
