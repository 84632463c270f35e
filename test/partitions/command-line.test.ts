// A longer run of the properties through `npm run test:partitions`, and tests of its report, options and mutants.

import { expect, test } from 'vitest'
import { type Ended, runScript } from '../simulator/run-script.ts'
import { IS_RELEASE } from '../suites.ts'
import { PROPERTIES } from './properties.ts'

const SLOW = { timeout: 600_000 }

const partitions = (args: string): Promise<Ended> => runScript('test/partitions/run.ts', ...args.split(' '))

if (IS_RELEASE)
  test('every property holds, and at least half of its schedules write on both sides', SLOW, async () => {
    const { status, stdout } = await partitions('--runs 10')
    expect(status, stdout).toBe(0)
    const onBothSides = [...stdout.matchAll(/^10 schedules passed; (\d+) of them/gm)].map(([, count]) => Number(count))
    expect(onBothSides).toHaveLength(PROPERTIES.filter((property) => !property.expectsCounterexample).length)
    expect(Math.min(...onBothSides)).toBeGreaterThanOrEqual(5)
  })

test('a failure prints its shrunk schedule and its replay', SLOW, async () => {
  const found = await partitions('--mutant last-write-wins --property siblings')
  const report = found.stdout.slice(found.stdout.indexOf('FAILED'))
  expect(report).toMatch(/^\d nodes, N=\d.*siblings.*\n {2}\S[^]*^violation of siblings: /m)
  expect(report.match(/^ {2}[a-z]/gm)?.length).toBeLessThan(Number(/of (\d+) steps/.exec(found.stdout)?.[1]) / 2)
  const again = await partitions(/^replay: npm run test:partitions -- (.+)$/m.exec(report)?.[1] ?? '')
  expect(again.stdout).toContain(report)
  expect([found.status, again.status]).toEqual([1, 1])
})

if (IS_RELEASE)
  test('the property of each repair catches a mutant of that repair', SLOW, async () => {
    const mutants = ['read-repair-off', 'hinted-handoff-off', 'anti-entropy-off']
    const { status, stdout } = await runScript('scripts/mutants/run.ts', '--partitions', '--jobs', '1', ...mutants)
    expect(stdout.match(/(?<=caught by )[\w-]+/g)).toEqual(['read-repair', 'hinted-handoff', 'anti-entropy'])
    expect(status).toBe(0)
  })

test.for([
  ['--runs 0', '--runs takes a whole number, 1 or more'],
  ['--seed x', '--seed takes a whole number'],
  ['--property x', 'there is no property "x"'],
  ['--path 1:2', '--path needs --seed'],
  ['--seed 1 --path 0:9999:1', 'has no schedule at'],
] as const)('%s is a usage error', async ([args, why]) => {
  const { status, stderr } = await partitions(args)
  expect([stderr, status]).toEqual([expect.stringContaining(why), 2])
})
