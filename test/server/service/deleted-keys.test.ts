// How many keys an operation counts as deleted if it has failed.

import { expect, test } from 'vitest'
import { keysDeletedBy } from '../../../src/server/service/deleted-keys.ts'

const [DELETE, GET] = [{ op: 'delete' }, { op: 'get' }]

test.for([
  ['delete', {}, 1],
  ['execute', { steps: [GET, DELETE] }, 1],
  ['execute', { steps: [GET] }, 0],
  ['transact', { ops: [DELETE, GET, DELETE] }, 2],
  ['transact', { program: { deleted: 7 } }, 7],
  ['put', {}, 0],
] as const)('a failed %s with %j counts %i keys, unless it was not applied', ([method, options, keys]) => {
  const counted = (outcome: string): number =>
    keysDeletedBy(method, options as never, { type: 'quorum-not-met', outcome } as never, { nowMs: () => 0 })
  expect([counted('unknown'), counted('not-applied')]).toEqual([keys, 0])
})
