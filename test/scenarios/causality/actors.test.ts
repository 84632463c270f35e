// Stories T9 and T11: what it takes for the lives that are over to be one word in every clock and context.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { lastActorOf, actorOf } from '../../../src/core/causality/actor.ts'
import { contextOf } from '../../../src/core/causality/record.ts'
import {
  type ModelReplica,
  primariesNamed,
  put,
  readFrom,
  RULES,
  type Rules,
  texts,
  version,
} from '../../core/causality/model-replica.ts'

const OLD = actorOf(1, Buffer.alloc(8, 0xa1))
const NEW = actorOf(5, Buffer.alloc(8, 0xb2))
const RETIRED = DotSet.retiredUpTo(lastActorOf(1))
const d0 = version(OLD, 1, 'd0')

function three(rules: Rules = RULES): [ModelReplica, ModelReplica, ModelReplica] {
  const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
  return [r0!, r1!, r2!]
}

function syncAll(primaries: readonly ModelReplica[]): void {
  for (const primary of primaries)
    for (const other of primaries) if (other !== primary) primary.takeSnapshot(other.snapshotFor(primary))
}

describe('T9 a life is closed only after all homes have exchanged', () => {
  const scenario = (syncedBefore: boolean): string[][] => {
    const primaries = three()
    primaries[1].receive('k', put(d0)) // acknowledged together with a hint, perhaps
    if (syncedBefore) syncAll(primaries)
    for (const primary of primaries) primary.clock.addAll(RETIRED)
    syncAll(primaries)
    return primaries.map((primary) => texts(primary.check('k')))
  }
  test('then every home has all that came of it', () => expect(scenario(true)).toEqual([['d0'], ['d0'], ['d0']]))
  test('else the others take for over what one of them alone had', () => expect(scenario(false)).toEqual([[], [], []]))
  test('what was nobody’s is over as well, and a late copy finds it so', () => {
    const [r0] = three()
    r0.clock.addAll(RETIRED)
    r0.receive('k', put(d0))
    expect(texts(r0.check('k'))).toEqual([])
  })
})

describe('T11 a context says of closed lives that all of them was seen', () => {
  const silent: Rules = { ...RULES, contextOf: (record, clock) => contextOf(record, clock).open() }
  const scenario = (rules: Rules): string[] => {
    const primaries = three(rules)
    for (const primary of primaries) {
      primary.receive('k', put(d0))
      primary.clock.addAll(RETIRED)
    }
    const { seen } = readFrom(primaries, 'k')
    for (const primary of primaries) primary.receive('k', put(version(NEW, 1, 'd1'), seen))
    return texts(readFrom(primaries, 'k'))
  }
  test('a write over d0 takes its place', () => expect(scenario(RULES)).toEqual(['d1']))
  test('else d0 stands beside its successor', () => expect(scenario(silent)).toEqual(['d0', 'd1']))

  test('a context from before the closing still names what it saw, and no more', () => {
    const primaries = three()
    const other = version(OLD, 2, 'unseen')
    for (const primary of primaries) for (const written of [d0, other]) primary.receive('k', put(written))
    for (const primary of primaries) primary.clock.addAll(RETIRED)
    for (const primary of primaries) primary.receive('k', put(version(NEW, 1, 'd1'), DotSet.of(d0.dot)))
    expect(texts(readFrom(primaries, 'k'))).toEqual(['unseen', 'd1'])
  })

  test('what a home keeps of a key whose writers are all over is its version, and no more', () => {
    const primaries = three()
    for (const primary of primaries) {
      primary.receive('k', put(version(OLD, 1, 'first')))
      primary.receive('k', put(version(actorOf(1, Buffer.alloc(8, 0xc3)), 1, 'last'), DotSet.of(d0.dot)))
      primary.clock.addAll(RETIRED)
    }
    const reports = primaries.map((primary) => primary.report()!)
    for (const primary of primaries) {
      primary.prune('k', reports)
      const record = primary.records.get('k')!
      expect([record.span, record.past.isEmpty, primary.clock.actorCount]).toEqual([null, true, 0])
      expect(primary.check('k')!.seen.equals(RETIRED)).toBe(true)
    }
  })

  test('a new disk learns it with the records, from those who have them', () => {
    const primaries = three()
    const [r0, r1, r2] = primaries
    for (const primary of primaries) primary.receive('k', put(d0))
    for (const primary of primaries) primary.clock.addAll(RETIRED)
    r0.wipe()
    expect(r0.clock.isEmpty).toBe(true)
    for (const primary of [r1, r2]) r0.takeSnapshot(primary.snapshotFor(r0))
    expect([texts(r0.check('k')), r0.clock.equals(RETIRED)]).toEqual([['d0'], true])
  })
})
