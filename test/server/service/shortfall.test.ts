// The wording of a missed quorum, over HTTP and on the Redis port.

import { expect, test } from 'vitest'
import { emptyReceipt } from '../../../src/dynamo/coordinator/plan.ts'
import { problemOfBucket, problemOfFailure } from '../../../src/server/http/errors/failures.ts'
import { problemOfNoSnapshot } from '../../../src/server/http/errors/snapshot-failures.ts'
import { errorOf } from '../../../src/server/resp/failures.ts'

function failureOf(acknowledged: number, ...answers: string[]) {
  const replicas = answers.map((answer, at) => ({ node: `node-${at}`, answer }))
  const counts = { required: 2, acknowledged, replicas, receipt: emptyReceipt(3, 'node-0', 1) }
  return { type: 'quorum-not-met', operation: 'write', outcome: 'not-applied', ...counts } as const
}

test.each([2, 3])('an error does not say that %i of 2 required replicas answered', (acknowledged) => {
  const failure = failureOf(acknowledged, 'answered', 'answered', 'not-asked')
  expect(errorOf(failure).message).toMatch(/^TRYAGAIN no quorum: .*, but they did not agree/)
  expect(problemOfFailure(failure, {})).toMatchObject({
    detail: expect.stringMatching(/they did not agree.*; nothing was written/) as string,
    fields: { required: 2, acknowledged: 1 },
  })
})

test.each([
  [['stored', 'failed', 'failed'], 'and 1 is available: node-1 and node-2 did not answer;'],
  [['answered', 'unreachable', 'filling'], 'and 1 is available: node-1 is unreachable, and node-2 is still rebuilding'],
  [['stored', 'refused:higher-ballot', 'refused:higher-ballot'], 'but they did not agree'],
  [['stored', 'refused:higher-ballot', 'unreachable'], 'and this attempt did not get them: node-2 is unreachable;'],
])('the answers %o have one explanation on both ports', (answers, cause) => {
  const failure = failureOf(1, ...answers)
  for (const message of [errorOf(failure).message, problemOfFailure(failure, {}).detail])
    expect(message).toContain(`the write needs 2 of 3 primary replicas, ${cause}`)
})

test('a refusal tells a dead member from one that is rebuilding, and waits for the dead one', () => {
  const refusal = { type: 'no-cover', members: ['a', 'b'], rebuilding: ['b'] } as const
  const faults = 'but a is unreachable, and b is still rebuilding its data'
  expect(problemOfBucket(refusal).detail).toContain(`${faults}. Repeat the request when a is back`)
  expect(problemOfNoSnapshot({ type: 'no-snapshot', obstacle: 'rebuilding', members: ['b'] }, ['a']).detail).toContain(
    faults,
  )
  expect(errorOf(refusal).message).toMatch(new RegExp(`^TRYAGAIN .* ${faults}; nothing was written$`))
})
