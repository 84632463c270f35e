// Scenarios T10, T12 and T13: a replica that lost data must not count as if it still had it. Each runs with the real
// rules and with a simpler rule that fails.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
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
import * as naive from '../../../core/causality/variants.ts'

const A = 'aaaaaaaaaaaaaaaa'
const B = 'bbbbbbbbbbbbbbbb'
const d0 = version(A, 1, 'd0')

function three(rules: Rules): [ModelReplica, ModelReplica, ModelReplica] {
  const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
  return [r0!, r1!, r2!]
}

describe('T10 an acknowledgement from a disk that has since been replaced does not count', () => {
  const scenario = (rules: Rules): { acknowledged: boolean; shown: string[] } => {
    const [r0, r1, r2] = three(rules)
    const table = new Map([r0, r1, r2].map((primary) => [primary.name, primary.storage]))
    const acks = new Map([[r1.name, r1.receive('k', put(d0), table)!.storage]])
    r1.wipe()
    const snapshots = [r0.snapshotFor(r1), r2.snapshotFor(r1)]
    // The same write reaches r0 only now.
    const late = r0.receive('k', put(d0), table)
    if (late) acks.set(r0.name, late.storage)
    else for (const [name, storage] of acks) if (r0.table.get(name) !== storage) acks.delete(name)
    for (const snapshot of snapshots) r1.takeSnapshot(snapshot)
    expect(r1.isBootstrapping).toBe(false)
    return { acknowledged: acks.size >= 2, shown: texts(readFrom([r1, r2], 'k')) }
  }
  test('r0 has synced with the new disk and refuses the write, so it is not acknowledged', () =>
    expect(scenario(RULES)).toEqual({ acknowledged: false, shown: [] }))
  test('without the rule, the lost disk counts towards W and a strict read misses the write', () =>
    expect(scenario(naive.acknowledgedByDeadDisk)).toEqual({ acknowledged: true, shown: [] }))
})

describe('T12 a wiped replica is complete only after syncing with every other primary replica since the wipe', () => {
  // d0 is acknowledged by r0 and r1; r1's disk is lost.
  const begin = (rules: Rules): [ModelReplica, ModelReplica, ModelReplica] => {
    const primaries = three(rules)
    primaries[0].receive('k', put(d0))
    primaries[1].receive('k', put(d0))
    return primaries
  }
  const bootstrappedFromOne = (rules: Rules): string[] | 'no answer' => {
    const [, r1, r2] = begin(rules)
    r1.wipe()
    r1.takeSnapshot(r2.snapshotFor(r1))
    return r1.isBootstrapping ? 'no answer' : texts(readFrom([r1, r2], 'k'))
  }
  test('syncing with one peer is not enough', () => expect(bootstrappedFromOne(RULES)).toBe('no answer'))
  test('if one peer were enough, a strict read of the two would miss d0', () =>
    expect(bootstrappedFromOne(naive.bootstrappedFromOne)).toEqual([]))

  const oldSnapshot = (rules: Rules): string[] | 'no answer' => {
    const [r0, r1, r2] = three(rules)
    const old = r0.snapshotFor(r1) // requested before the wipe, delivered after it
    for (const primary of [r0, r1]) primary.receive('k', put(d0))
    r1.wipe()
    for (const snapshot of [old, r2.snapshotFor(r1)]) r1.takeSnapshot(snapshot)
    return r1.isBootstrapping ? 'no answer' : texts(readFrom([r1, r2], 'k'))
  }
  test('a snapshot from before the wipe does not count', () => expect(oldSnapshot(RULES)).toBe('no answer'))
  test('if an old snapshot counted, later writes would be missed', () =>
    expect(oldSnapshot(naive.bootstrappedFromOldSnapshot)).toEqual([]))

  const readWhileBootstrapping = (rules: Rules): string[] | 'no answer' => {
    const [, r1, r2] = begin(rules)
    r1.wipe()
    return r1.check('k') === null ? 'no answer' : texts(readFrom([r1, r2], 'k'))
  }
  test('a bootstrapping replica does not count towards R', () =>
    expect(readWhileBootstrapping(RULES)).toBe('no answer'))
  test('if it counted, an empty replica could complete a read quorum', () =>
    expect(readWhileBootstrapping(naive.readWhileBootstrapping)).toEqual([]))

  test('after syncing with all peers, the replica has d0 again', () => {
    const [r0, r1, r2] = begin(RULES)
    r1.wipe()
    for (const primary of [r0, r2]) r1.takeSnapshot(primary.snapshotFor(r1))
    expect(texts(readFrom([r1, r2], 'k'))).toEqual(['d0'])
  })
})

describe('T13 after corruption, the clock covers only surviving records, and those keep their causal history', () => {
  const lostRecord = (rules: Rules): string[] => {
    const [r0, r1, r2] = three(rules)
    for (const primary of [r0, r1, r2]) primary.receive('k', put(d0))
    r1.corruption(['k'])
    for (const primary of [r0, r2]) r1.takeSnapshot(primary.snapshotFor(r1))
    for (const primary of [r0, r2]) primary.takeSnapshot(r1.snapshotFor(primary))
    return texts(readFrom([r0, r2], 'k'))
  }
  test('the intact copies on other replicas survive', () => expect(lostRecord(RULES)).toEqual(['d0']))
  test('without the rule, peers drop their copies because the clock implies that d0 was superseded', () =>
    expect(lostRecord(naive.corruptedClockKept)).toEqual([]))

  const keptTombstone = (rules: Rules): number => {
    const [r0, r1] = three(rules)
    for (const primary of [r0, r1]) primary.receive('k', put(d0))
    r1.receive('k', put(version(B, 1, null), DotSet.of(d0.dot)))
    r1.corruption([])
    r1.takeSnapshot(r0.snapshotFor(r1))
    return r1.records.get('k')!.versions.length
  }
  test("a surviving tombstone still supersedes a peer's d0", () => expect(keptTombstone(RULES)).toBe(1))
  test('without the rule, d0 becomes a sibling of its tombstone', () =>
    expect(keptTombstone(naive.corruptedWithoutUnstrip)).toBe(2))
})
