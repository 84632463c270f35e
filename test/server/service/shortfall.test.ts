// The wording of a missed quorum, over HTTP and on the Redis port.

import { expect, test } from 'vitest'
import { emptyReceipt } from '../../../src/dynamo/coordinator/plan.ts'
import { problemOfFailure } from '../../../src/server/http/errors/failures.ts'
import { errorOf } from '../../../src/server/resp/failures.ts'

function failureOf(acknowledged: number, ...answers: string[]) {
  const replicas = answers.map((answer, at) => ({ node: `node-${at}`, answer }))
  const counts = { required: 2, acknowledged, replicas, receipt: emptyReceipt(3, 'node-0', 1) }
  return { type: 'quorum-not-met', operation: 'write', outcome: 'not-applied', ...counts } as const
}

test.each([2, 3])('an error does not say that %i of 2 required replicas answered', (acknowledged) => {
  const failure = failureOf(acknowledged, 'answered', 'answered', 'not-asked')
  expect(errorOf(failure).message).toMatch(/^TRYAGAIN no quorum: the replicas did not agree in time/)
  expect(problemOfFailure(failure, {})).toMatchObject({
    detail: expect.stringMatching(/they did not agree.*; nothing was written/) as string,
    fields: { required: 2, acknowledged: 1 },
  })
})

test('an error counts the answers if too few came', () => {
  expect(errorOf(failureOf(1, 'stored', 'failed', 'failed')).message).toContain('1 of 2 required replicas answered')
})

test('an error does not call a replica that refused unreachable', () => {
  const { detail } = problemOfFailure(failureOf(1, 'stored', 'refused:higher-ballot', 'refused:higher-ballot'), {})
  expect(detail).toContain('3 are reachable')
})
