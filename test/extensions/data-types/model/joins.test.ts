// A history with joins ends as the same history without them does.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { DELETED_AT_MS } from '../../../../src/core/causality/expiry.ts'
import { expiryMarkerOf } from '../../../../src/core/causality/expiry-marker.ts'
import { asJoinOf } from '../../../../src/core/causality/joins.ts'
import {
  EMPTY_KEY_STATE,
  type KeyState,
  mergeKeyStates,
  writeKeyState,
} from '../../../../src/core/causality/key-state.ts'
import { isLive } from '../../../../src/core/causality/version.ts'
import { change, SET } from '../../../../src/extensions/data-types/model/collection.ts'
import { contentOf, stateOf } from '../../../../src/extensions/data-types/model/data-type.ts'

const NOW_MS = 1000
const REPLICAS = [0, 1, 2]

interface Step {
  readonly type: 'add' | 'delete' | 'join' | 'pull'
  readonly at: number
  readonly from: number
}

const replica = fc.constantFrom(...REPLICAS)
const types = fc.constantFrom('add', 'add', 'delete', 'join', 'join', 'pull', 'pull', 'pull')
const histories = fc.array(fc.record({ type: types, at: replica, from: replica }), { maxLength: 24, size: 'max' })

const merged = (a: KeyState, b: KeyState): KeyState => mergeKeyStates(a, b, 'siblings')
const exists = ({ versions }: KeyState): boolean => versions.some((version) => isLive(version, NOW_MS))
const elementsOf = ({ versions }: KeyState): string[] =>
  [...stateOf(SET, versions, NOW_MS).elements].map(([name]) => name)

function written(known: KeyState, { type, at }: Step, number: number): KeyState {
  const dot = { actor: `00001${'abc'[at]!.repeat(11)}`, counter: number }
  let state = stateOf(SET, known.versions, NOW_MS)
  if (type === 'add') state = change(state, { put: [[`${number}`, '']], remove: [] }, { dot, timestamp: number }, null)
  if (type === 'delete') state = SET.clear(state, null)
  const plain = contentOf(SET.encode(state), 1)
  const content = type === 'join' ? asJoinOf(known.versions, plain) : plain
  const expiresAtMs = type === 'delete' ? DELETED_AT_MS : null
  return writeKeyState({ dot, timestamp: number, expiresAtMs, token: null, content }, known.seen, [])
}

/** The state on which the replicas agree in the end. */
function play(steps: readonly Step[], hasJoins: boolean): KeyState {
  const states = REPLICAS.map(() => EMPTY_KEY_STATE)
  for (const [index, step] of steps.entries()) {
    const known = states[step.at]!
    if (step.type === 'pull') states[step.at] = merged(known, states[step.from]!)
    else if (step.type !== 'join' || (hasJoins && exists(known))) states[step.at] = written(known, step, index + 1)
  }
  return states.reduce(merged)
}

test('joins neither add nor lose an element, and keep no key alive against a DELETE', async () => {
  let deletedDespiteJoins = 0
  await fc.assert(
    fc.property(histories, (steps) => {
      const withJoins = play(steps, true)
      const without = play(steps, false)
      expect(elementsOf(withJoins)).toEqual(elementsOf(without))
      const counts = Object.groupBy(steps, ({ type }) => type)
      // Two concurrent DELETEs may each have seen only a part of what a join stands for.
      if (exists(without) || (counts.delete?.length ?? 0) <= 1) expect(exists(withJoins)).toBe(exists(without))
      if (!exists(withJoins) && !withJoins.seen.equals(without.seen)) deletedDespiteJoins++
    }),
    { numRuns: 1500 },
  )
  expect(deletedDespiteJoins).toBeGreaterThan(20)
})

test('two joins of the same siblings do not remove each other, even after one has become an expiry marker', () => {
  const step = (type: Step['type'], at: number): Step => ({ type, at, from: at })
  const siblings = merged(written(EMPTY_KEY_STATE, step('add', 0), 1), written(EMPTY_KEY_STATE, step('add', 1), 2))
  const first = written(siblings, step('join', 0), 3)
  const second = written(siblings, step('join', 1), 4)
  expect(merged(first, second).versions).toHaveLength(2)
  const expired = { ...first, versions: first.versions.map((version) => expiryMarkerOf(version)) }
  expect(merged(expired, second).versions).toHaveLength(2)
})
