// Scenario T19: an anti-entropy sync that sends only the records that the requester lacks. Each case runs with the real
// rule and with a simpler rule that fails.

import { describe, expect, test } from 'vitest'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import {
  primariesNamed,
  put,
  putOver,
  readFrom,
  type Rules,
  texts,
  version,
} from '../../../core/causality/model-replica.ts'
import * as variants from '../../../core/causality/variants.ts'
import { keyedToken } from '../../../core/at-most-once/keyed-token.ts'

const A = 'aaaaaaaaaaaaaaaa'
const B = 'bbbbbbbbbbbbbbbb'

describe('T19 a partial sync is valid only for the clock that requested it', () => {
  const scenario = (rules: Rules): string[] => {
    const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
    for (const primary of [r0!, r1!, r2!]) primary.receive('k', put(version(A, 1, 'v')))
    const part = r0!.snapshotFor(r2!) // empty, because r2 is up to date
    r2!.corruption(['k'])
    r2!.takeSnapshot(part)
    for (const primary of [r0!, r1!]) r2!.takeSnapshot(primary.snapshotFor(r2!))
    return texts(readFrom([r1!, r2!], 'k'))
  }
  test('a replica that was corrupted since its request discards the reply', () =>
    expect(scenario(variants.travelsByContext)).toEqual(['v']))
  test('without the rule, its clock covers the lost write and a strict read misses it', () =>
    expect(scenario(variants.partForAnybody)).toEqual([]))
})

describe('T19 a record is sent if its context has new dots, even if its versions do not', () => {
  const token = keyedToken('7777777777777777')
  const scenario = (rules: Rules): string[] => {
    const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
    const first = version(A, 1, 'first', { token })
    for (const primary of [r0!, r1!, r2!]) {
      primary.receive('k', put(first))
      primary.receive('k', putOver(version(A, 2, 'successor'), first))
    }
    r1!.receive('k', put(version(B, 1, 'gone')))
    // The token tombstone discards this attempt, but the version in its context is still superseded.
    r0!.receive('k', put(version(B, 2, 'again', { token }), DotSet.of({ actor: B, counter: 1 })))
    r1!.takeSnapshot(r0!.snapshotFor(r1!))
    return texts(r1!.check('k'))
  }
  test('the requester also drops what a discarded attempt superseded', () =>
    expect(scenario(variants.travelsByContext)).toEqual(['successor']))
  test('without the rule, the clocks become equal while the records still differ', () =>
    expect(scenario(variants.travelsByVersions)).toEqual(['successor', 'gone']))
})
