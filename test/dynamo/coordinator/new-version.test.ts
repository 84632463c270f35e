// When a write has to find out whether it lost to an earlier one.

import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { orderOfWrite } from '../../../src/dynamo/coordinator/write/new-version.ts'
import type { ReadResult } from '../../../src/dynamo/coordinator/read/quorum-read.ts'
import type { PreparedContext } from '../../../src/dynamo/coordinator/write/timestamps.ts'
import type { QuorumWriteResult } from '../../../src/dynamo/coordinator/write/quorum-write.ts'
import { A } from '../replica/memory-primary.ts'

const PLAN = { n: 3, w: 2, bucketR: 2, bucketW: 2, primaries: ['a', 'b', 'c'] }
const STRICT = { guarantee: 'strict' } as ReadResult
const SLOPPY = { guarantee: 'sloppy' } as ReadResult
const SKEW = { mayLeaveDuplicate: false } as PreparedContext
const REJECTS = { refused: [{ actor: A, counter: 1 }] }

test.each([
  ['keeps siblings', 'unordered', 'siblings', 'met', REJECTS, null, null],
  ['missed W', 'failed', 'lww', 'failed', REJECTS, null, null],
  ['W replicas accepted', 'proven-latest', 'lww', 'met', {}, null, null],
  ['a replica rejected', 'may-be-superseded', 'lww', 'met', REJECTS, null, null],
  ['relies on a resyncing replica', 'may-be-superseded', 'lww', 'met', { resyncing: true }, null, null],
  ['follows a strict read', 'follows-strict-read', 'lww', 'met', REJECTS, STRICT, null],
  ['follows a sloppy read', 'may-be-superseded', 'lww', 'met', REJECTS, SLOPPY, null],
  ['follows a timestamp in the future', 'may-be-superseded', 'lww', 'met', REJECTS, STRICT, SKEW],
] as const)('the order of a write that %s: %s', (_, order, conflict, state, secondAnswer, read, skew) => {
  const written = [
    { member: 'a', refused: [] },
    { member: 'b', refused: [], ...secondAnswer },
  ]
  const write = { effectivePlan: PLAN, result: { verdict: { state }, written } } as unknown as QuorumWriteResult
  expect(orderOfWrite({ ...DEFAULT_BUCKET, conflict }, write, read, skew)).toBe(order)
})
