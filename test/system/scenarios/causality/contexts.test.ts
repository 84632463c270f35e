// Scenarios T1–T6: what contexts and clocks must and must not cover. Each runs with the real rules and with a simpler
// rule that fails.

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

function three(rules: Rules): [ModelReplica, ModelReplica, ModelReplica] {
  const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
  return [r0!, r1!, r2!]
}

describe('T1 a context covers superseded versions as well as visible ones', () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1, r2] = three(rules)
    const first = put(version(A, 1, 'd0'))
    r0.receive('k', first)
    r1.receive('k', first)
    r2.receive('k', put(version(A, 2, 'd1'), DotSet.of({ actor: A, counter: 1 })))
    const seen = readFrom([r2], 'k').seen
    r0.receive('k', put(version(A, 3, 'd3'), seen))
    return texts(r0.check('k'))
  }
  test('d3 supersedes d0, because its writer read d1, which superseded d0', () =>
    expect(scenario(RULES)).toEqual(['d3']))
  test('without the rule, d0 remains as a sibling of d3', () =>
    expect(scenario(naive.visibleDotsOnly)).toEqual(['d0', 'd3']))
})

describe('T2 a record keeps the superseded dots that the partition clock lacks', () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1] = three(rules)
    const late = put(version(A, 1, 'd0'))
    r0.receive('k', late)
    const seen = readFrom([r0], 'k').seen
    r1.receive('k', put(version(A, 2, 'd1'), seen))
    r1.receive('k', late)
    return texts(r1.check('k'))
  }
  test('a replica that holds the successor of d0 ignores a late d0', () => expect(scenario(RULES)).toEqual(['d1']))
  test('without the rule, d0 is resurrected', () => expect(scenario(naive.pastForgotten)).toEqual(['d0', 'd1']))
})

describe('T3 a partition clock tracks gaps', () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1] = three(rules)
    r1.receive('k', put(version(A, 1, 'a1')))
    r0.receive('k', put(version(A, 2, 'a2')))
    r1.repair('k', readFrom([r0], 'k'))
    return texts(r1.check('k'))
  }
  test('a1, which the writer of a2 did not see, remains a sibling', () => expect(scenario(RULES)).toEqual(['a1', 'a2']))
  test('with a plain version vector, a1 is dropped', () => expect(scenario(naive.plainVectors)).toEqual(['a2']))
})

describe("T4 a client's context never enters the clock", () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1] = three(rules)
    const d0 = put(version(A, 1, 'd0'))
    r0.receive('key 0', d0)
    const base = r0.clock
    r1.receive('key 1', put(version(A, 2, 'd1'), base))
    r1.receive('key 0', d0)
    return texts(r1.check('key 0'))
  }
  test('a write to another key is accepted although a context already named its dot', () =>
    expect(scenario(RULES)).toEqual(['d0']))
  test('without the rule, the write counts as already received and is lost', () =>
    expect(scenario(naive.contextIntoClock)).toEqual([]))
})

describe('T5 read repair sends the whole key state', () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1, r2] = three(rules)
    const d0 = put(version(A, 1, 'd0'))
    r1.receive('k', d0)
    r2.receive('k', d0)
    r0.receive('k', put(version(A, 2, 'd1')))
    r0.receive('k', put(version(A, 3, 'd2'), DotSet.of({ actor: A, counter: 1 })))
    // After a read at R=1, the coordinator repairs r2, and the link breaks after the first message.
    const [piece] = rules.pieces(r0.check('k')!)
    r2.receive('k', piece!)
    r2.receive('k', piece!)
    return texts(readFrom([r1, r2], 'k'))
  }
  test('a strict read returns the successor of d0', () => expect(scenario(RULES)).toEqual(['d1', 'd2']))
  test('if siblings are sent separately, d0 is dropped without its successor arriving', () =>
    expect(scenario(naive.siblingAlone)).toEqual(['d1']))
})

describe('T6 the context that a PUT returns covers only what the client has seen', () => {
  const scenario = (rules: Rules): string[] => {
    const [, r1] = three(rules)
    r1.receive('k', put(version(B, 1, 'unseen')))
    const mine = version(A, 1, 'mine')
    r1.receive('k', put(mine))
    const reported = rules.answer(DotSet.empty(), mine, r1, 'k')
    r1.receive('k', put(version(A, 2, 'mine again'), reported))
    return texts(r1.check('k'))
  }
  test("the client's next PUT keeps the sibling that it has not seen", () =>
    expect(scenario(RULES)).toEqual(['mine again', 'unseen']))
  test('without the rule, the unseen sibling is dropped', () =>
    expect(scenario(naive.wholeContextInAnswer)).toEqual(['mine again']))
  test('a replica that holds only the new version returns a context for the whole chain of PUTs', () => {
    const [r0] = three(RULES)
    const first = version(A, 1, '1')
    r0.receive('k', put(first))
    const second = version(A, 2, '2')
    const asked = DotSet.of(first.dot)
    r0.receive('k', put(second, asked))
    expect(RULES.answer(asked, second, r0, 'k').equals(DotSet.of(first.dot, second.dot))).toBe(true)
  })
})
