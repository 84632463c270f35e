// Tests the simulator's command line: usage errors, trace output, and replaying a violation.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { isDetail } from '../../scripts/simulate/one-seed.ts'
import { IS_RELEASE } from '../suites.ts'
import { type Ended, runScript } from './run-script.ts'

const simulate = (...args: readonly string[]): Promise<Ended> => runScript('scripts/simulate/run.ts', ...args)

test.for([
  [['--seed', 'abc'], 'a whole number'],
  [['--seed', '1.5'], 'a whole number'],
  [['--seeds', '5..1'], 'A..B'],
  [['--seeds', 'x'], 'A..B'],
  [['--jobs', '0'], 'a whole number'],
  [['--no-such-option'], '--no-such-option'],
  [['--shrink'], '--shrink needs --seed'],
  [['--on-disk', '--atomic'], '--on-disk does not go with --atomic'],
  [['--hours', '0'], '--hours takes'],
  [['--hours', '1', '--seeds', '1..2'], '--seeds does not go with --hours'],
  [['--seed', '1', '--seeds', '1..2'], '--seeds does not go with --seed'],
  [['--trace'], '--trace needs --seed'],
  [['--seed', '1', '--trace', '--html', 'x.html'], '--trace does not go with --html'],
  [['--guarantee', 'G4'], '--guarantee needs --shrink'],
  [['--seed', '1', '--shrink', '--guarantee', 'G99'], 'no guarantee "G99"'],
  [['--stop-at', 'G1,g2'], 'no guarantee "g2"'],
  [['--sample', '5'], '--sample needs --crash-points'],
  [['--merge', 'scripts/simulate-merge/cart-union.ts', '--json'], '--json does not go with --merge'],
  [['--seed', '1', '--html', 'no-such-folder/x.html'], 'there is no '],
  [['--mutant', 'x'], 'last-write-wins'],
  [['--crash-points', '--workload', 'x'], 'records'],
  [['--crash-points', '--sample', '0'], 'a whole number'],
  [['--crash-points', '--point', 'records:x'], 'records:17:before:killed'],
] as const)('%j is a usage error', async ([args, why]) => {
  const { status, stdout, stderr } = await simulate(...args)
  expect([status, stdout]).toEqual([2, ''])
  expect(stderr).toContain(why)
  expect(stderr).toContain('--seeds A..B')
  expect(stderr).not.toContain('    at ')
})

test.for([
  ['net data #3 node-0>node-1 120 1234', true],
  ['node-0 disk node-0#2 sync log-00000003', true],
  ['net cut node-0>node-1', false],
  ['net heal node-0>node-1', false],
  ['crash node-0 reset power', false],
  ['fatal node-3#1 the disk failed; this node stops (EIO: log-00000005)', false],
  ['node-4 warn the storage is full {"why":"the disk has no space for the WAL"}', false],
] as const)('"%s" is left out of a trace: %s', ([event, isLeftOut]) => expect(isDetail(event)).toBe(isLeftOut))

test("the printed replay command traces a mutant's violation", async () => {
  const found = await simulate('--mutant', 'last-write-wins', '--seeds', '7..30', '--stop-first', '--jobs', '1')
  const [, again = ''] = /replay: npm run simulate -- (.+) --trace$/m.exec(found.stdout) ?? []
  const { status, stdout } = await simulate(...again.split(' '), '--trace')
  expect([again, status]).toEqual([expect.stringContaining('--mutant last-write-wins --seed'), 1])
  expect(stdout).toContain(`${again} --trace`)
  // A trace shows peer messages with their route and timing, but no raw frames.
  expect(stdout).toMatch(/^ +\d+\.\d\d node-\d → node-\d write \S+ c\d+-\d+ .*\(sent \d+\.\d ms ago\)$/m)
  expect(stdout).toMatch(/^ +\d+\.\d\d node-\d → node-\d read \S+ \(sent/m)
  expect(stdout).not.toMatch(/ net data | → node-\d (compare|gossip) /)
})

if (IS_RELEASE)
  test('the seed in the documented shrink example violates the guarantee that it names', async () => {
    const line = /^npm run simulate -- (--mutant .+) --shrink --guarantee (\w+)/m
    const [, args = '', guarantee = ''] = line.exec(readFileSync('test/README.md', 'utf8')) ?? []
    const { status, stdout } = await simulate(...args.split(' '))
    expect([stdout, status]).toEqual([expect.stringContaining(guarantee), 1])
  })
