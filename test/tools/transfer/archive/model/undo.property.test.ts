// Plays random histories of writes and of `archive`, `history`, `undo` and `restore`, and judges them by a model.
//
// Read `histories.ts` and `model.ts` first. `player.ts` plays a history in `world.ts`, and the three oracles judge it.
// UNDO_MODEL_RUNS sets the number of histories of each kind.
// UNDO_MODEL_RULES, such as "1,points", checks only those of `RULES`.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { runDetailsOf } from '../../../../run-details.ts'
import { IS_RELEASE, TEST_MS_MAX } from '../../../../suites.ts'
import { DAY_MS, HISTORIES, type History, HOUR_MS, type Step, type UndoStep } from './histories.ts'
import type { Mode } from './model.ts'
import { Player } from './player.ts'
import { type Rule, RULES } from './violation.ts'
import { World } from './world.ts'

const KINDS = [
  { kind: 'undos', runs: 50 },
  { kind: 'outages', runs: 14 },
  { kind: 'schedules', runs: 8 },
] as const
/** The number of smaller histories that are tried after a failure. */
const SHRINKS_MAX = Number(process.env['UNDO_MODEL_SHRINKS'] ?? 150)
const CHECKED = process.env['UNDO_MODEL_RULES']?.split(',') ?? Object.keys(RULES)
const HISTORY_MS_MAX = 5000

for (const { kind, runs } of KINDS) {
  const numRuns = Number(process.env['UNDO_MODEL_RUNS'] ?? (IS_RELEASE ? 10 * runs : runs))
  const timeout = TEST_MS_MAX + numRuns * HISTORY_MS_MAX
  test(`the commands of an archive keep their rules in histories of ${kind}`, { timeout }, () =>
    check(HISTORIES[kind], numRuns),
  )
}

async function check(anyHistory: fc.Arbitrary<History>, runs: number): Promise<void> {
  const unknown = CHECKED.find((name) => !(name in RULES))
  if (unknown !== undefined)
    throw new Error(`UNDO_MODEL_RULES takes ${Object.keys(RULES).join(', ')} (got "${unknown}")`)
  const world = await World.start()
  let broken: Rule | undefined
  const property = fc.property(fc.limitShrink(fc.noBias(anyHistory), SHRINKS_MAX), async (history) => {
    // A smaller history must break the same rule.
    const player = new Player(world, ([rule]) => (broken === undefined ? CHECKED.includes(rule) : rule === broken))
    const violation = await player.play(history)
    if (violation === undefined) return
    const [rule, message] = violation
    broken = rule
    throw new Error(`Rule ${rule} (${RULES[rule]}) is broken: ${message}\n\n${world.log.join('\n')}`)
  })
  const { failed, numRuns, seed, errorInstance } = await runDetailsOf(property, { numRuns: runs })
  if (failed) throw new Error(`History ${numRuns} of seed ${seed} fails.`, { cause: errorInstance })
}

const POINT: Step = { type: 'point' }
const UNDO: UndoStep = {
  type: 'undo',
  buckets: ['b'],
  to: 0,
  span: 0,
  slackMs: 0,
  prune: false,
  skipChanged: false,
  dryRun: false,
  stops: [],
}

function write(type: 'put' | 'add-sibling', value: number, livesMs: number | null = null): Step {
  return { type, bucket: 'b', key: 'k', value, livesMs }
}

/** Returns the outcome of the first undo. */
async function play(conflict: Mode, steps: readonly Step[]): Promise<string | undefined> {
  const world = await World.start()
  const history = { buckets: [{ name: 'b', settings: { conflict } }], beforeMidnightMs: 12 * HOUR_MS, steps }
  expect(await new Player(world, () => true).play(history)).toBeUndefined()
  return world.log
    .slice(world.log.findIndex((line) => line.includes('quorate undo')))
    .find((line) => line.includes(' status '))
}

test('undo puts back the other siblings if the first expires after its write', async () => {
  const meanwhile = { before: { kind: 'post', count: 5 }, steps: [{ type: 'wait', ms: 2 * HOUR_MS }] } as const
  const siblings = [write('add-sibling', 1, HOUR_MS), write('add-sibling', 2)]
  const steps = [...siblings, POINT, write('put', 3), POINT, { ...UNDO, meanwhile }]
  expect(await play('siblings', steps)).toMatch(/status 0 .*"restored":1/)
})

test.for([
  { cause: 'its values have expired', before: 'answer' },
  { cause: 'its values have expired', before: { kind: 'write', count: 1 } },
  { cause: 'an earlier undo has put it back', before: { kind: 'write', count: 1 } },
] as const)('a write to an atomic key that needs none stops the undo: %j', async ({ cause, before }) => {
  const expires = cause.includes('expired')
  const both = (value: number): Step[] => [
    write('put', value, expires ? HOUR_MS : null),
    { type: 'put', bucket: 'b', key: 'other', value, livesMs: null },
    POINT,
  ]
  const between: Step = expires ? { type: 'wait', ms: 2 * HOUR_MS } : { ...UNDO, keysFrom: ['k'], skipChanged: true }
  const steps = [...both(1), ...both(2), between, { ...UNDO, meanwhile: { before, steps: [write('put', 3)] } }]
  await play('atomic', steps)
})

test('1,000 atomic keys are undone in one transaction', async () => {
  const keys = Array.from({ length: 1000 }, (_, at) => `k${at}`)
  const setAll = (value: number): Step => ({ type: 'put-all', bucket: 'b', keys, value })
  expect(await play('atomic', [setAll(1), POINT, setAll(2), POINT, UNDO])).toMatch(/status 0 .*"restored":1000/)
})

test('an empty list is not refused for an atomic key that has changed again', async () => {
  const steps = [write('put', 1), POINT, write('put', 2), POINT, write('put', 3), { ...UNDO, keysFrom: [] }]
  expect(await play('atomic', steps)).toMatch(/status 0 .*"unlisted":1/)
})

test('undo does not write into a bucket that is deleted while it asks', async () => {
  const meanwhile = { before: 'answer', steps: [{ type: 'delete-bucket', bucket: 'b' }] } as const
  const steps = [write('put', 1), POINT, { type: 'clear-bucket', bucket: 'b' } as const, POINT, { ...UNDO, meanwhile }]
  expect(await play('lww', steps)).toMatch(/status 4 .*has been deleted meanwhile/)
})

test('a point halfway between two scheduled ones does not slow the ageing of the others', async () => {
  const schedule = { everyMs: 3 * DAY_MS, keepAllMs: DAY_MS, keepMs: 10 * DAY_MS }
  const after = (days: number): Step[] => [{ type: 'wait', ms: days * DAY_MS }, POINT]
  const steps = [POINT, ...[3, 1.5, 1.5, 3, 3, 3].flatMap(after)]
  const buckets = [{ name: 'b', settings: { conflict: 'lww' } }] as const
  const player = new Player(await World.start(), () => true)
  expect(await player.play({ buckets, beforeMidnightMs: HOUR_MS, schedule, steps })).toBeUndefined()
})
