// Scenarios T9 and T11: the rules that let clocks and contexts summarize all retired actors in one entry. Tests that
// start with "without the rule" show what goes wrong otherwise.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import { lastActorOf, actorOf } from '../../../../src/core/causality/actor.ts'
import { contextOf } from '../../../../src/core/causality/record.ts'
import {
  type ModelReplica,
  primariesNamed,
  put,
  readFrom,
  RULES,
  type Rules,
  texts,
  version,
} from '../../../core/causality/model-replica.ts'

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

describe('T9 an actor is retired only after all primary replicas have synced', () => {
  const scenario = (syncedBefore: boolean): string[][] => {
    const primaries = three()
    primaries[1].receive('k', put(d0)) // the second acknowledgement may have come from a fallback
    if (syncedBefore) syncAll(primaries)
    for (const primary of primaries) primary.clock.addAll(RETIRED)
    syncAll(primaries)
    return primaries.map((primary) => texts(primary.check('k')))
  }
  test('every primary replica keeps the writes of the actor', () =>
    expect(scenario(true)).toEqual([['d0'], ['d0'], ['d0']]))
  test('without the rule, a write that only one replica had is treated as superseded', () =>
    expect(scenario(false)).toEqual([[], [], []]))
  test('a write that no replica had at retirement is ignored if it arrives late', () => {
    const [r0] = three()
    r0.clock.addAll(RETIRED)
    r0.receive('k', put(d0))
    expect(texts(r0.check('k'))).toEqual([])
  })
})

describe('T11 a context covers all dots of retired actors', () => {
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
  test('a write with the context replaces d0', () => expect(scenario(RULES)).toEqual(['d1']))
  test('without the rule, d0 remains as a sibling of its successor', () =>
    expect(scenario(silent)).toEqual(['d0', 'd1']))

  test('a context from before the retirement covers only what it saw', () => {
    const primaries = three()
    const other = version(OLD, 2, 'unseen')
    for (const primary of primaries) for (const written of [d0, other]) primary.receive('k', put(written))
    for (const primary of primaries) primary.clock.addAll(RETIRED)
    for (const primary of primaries) primary.receive('k', put(version(NEW, 1, 'd1'), DotSet.of(d0.dot)))
    expect(texts(readFrom(primaries, 'k'))).toEqual(['unseen', 'd1'])
  })

  test('a record whose writers are all retired keeps no causal metadata beyond its version', () => {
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

  test('a wiped replica learns of the retirement when it syncs the records', () => {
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
