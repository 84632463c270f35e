// Plays random histories of writes and of `archive`, `history`, `undo` and `restore`, and judges them by a model.
//
// Read `histories.ts` and `model.ts` first. `player.ts` plays a history in `world.ts`, and the two oracles judge it.
// UNDO_MODEL_RUNS sets the number of histories. UNDO_MODEL_RULES, such as "1,points", checks only those of `RULES`.

import * as fc from 'fast-check'
import { test } from 'vitest'
import { runDetailsOf } from '../../../../run-details.ts'
import { IS_RELEASE, TEST_MS_MAX } from '../../../../suites.ts'
import { anyHistory } from './histories.ts'
import { Player } from './player.ts'
import { type Rule, RULES } from './violation.ts'
import { World } from './world.ts'

const RUNS = Number(process.env['UNDO_MODEL_RUNS'] ?? (IS_RELEASE ? 500 : 50))
/** The number of smaller histories that are tried after a failure. */
const SHRINKS_MAX = Number(process.env['UNDO_MODEL_SHRINKS'] ?? 150)
const CHECKED = process.env['UNDO_MODEL_RULES']?.split(',') ?? Object.keys(RULES)
const HISTORY_MS_MAX = 5000

test('the commands of an archive keep their rules', { timeout: TEST_MS_MAX + RUNS * HISTORY_MS_MAX }, async () => {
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
  const { failed, numRuns, seed, errorInstance } = await runDetailsOf(property, { numRuns: RUNS })
  if (failed) throw new Error(`History ${numRuns} of seed ${seed} fails.`, { cause: errorInstance })
})
