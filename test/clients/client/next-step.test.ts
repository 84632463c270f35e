// What follows each kind of failed attempt.

import { expect, test } from 'vitest'
import { type Failure, failureOf } from '../../../src/clients/client/operations.ts'
import { NO_RESPONSE } from '../../../src/clients/client/routing/call.ts'
import { decide, type FailedAttempt, NOT_SENT } from '../../../src/clients/client/routing/next-step.ts'

const problem = (status: number, code: string, fields = {}): Failure => failureOf(status, { code, ...fields })
const LAST = { isLast: true }

test.for<[string, Failure, Partial<FailedAttempt>, string, boolean, boolean]>([
  ['a withdrawn attempt', NOT_SENT, LAST, 'choose', false, false],
  ['a timeout', NO_RESPONSE, {}, 'choose', true, true],
  ['the last timeout', NO_RESPONSE, LAST, 'time-out', true, false],
  ['a very short last timeout', NO_RESPONSE, { ...LAST, timeoutMs: 5 }, 'time-out', false, false],
  ['a timeout of the only address', NO_RESPONSE, { ...LAST, isOnlyAddress: true }, 'time-out', false, false],
  ['a node that sheds load', problem(429, 'overloaded'), {}, 'choose', true, true],
  ['a node that is not ready', problem(503, 'not-ready'), {}, 'choose', true, true],
  ['a failed quorum', problem(503, 'quorum-not-met'), LAST, 'elsewhere', false, true],
  ['a passed deadline', problem(503, 'deadline-passed', { nowMs: 1 }), {}, 'later', false, false],
  ['a bad request', problem(400, 'bad-key'), {}, 'fail', false, true],
])('the step after %s', ([, failure, facts, step, opensBreaker, asksCaller]) => {
  const attempt = { failure, timeoutMs: 1000, isLast: false, isOnlyAddress: false, ...facts }
  expect(decide(attempt)).toEqual({ step, opensBreaker, asksCaller })
})
