// What follows each event in the life of a request. The simulator checks the consequences for the data.

import { expect, test } from 'vitest'
import { type Failure, failureOf, NO_RESPONSE, NOT_SENT } from '../../../src/clients/client/operations.ts'
import { Attempts } from '../../../src/clients/client/retries/attempts.ts'

const TIMEOUT_MS = 3000
const problem = (status: number, code: string, fields = {}): Failure => failureOf(status, { code, ...fields })
const UNKNOWN = problem(503, 'quorum-not-met', { outcome: 'unknown' })
const FULL = problem(507, 'storage-full', { outcome: 'not-applied' })

/** A write whose first attempt has left for the first of the addresses. */
function sentWrite({ now = 0, names = ['a', 'b'], rules = {} } = {}): Attempts<string, string> {
  const call = {
    timeoutMs: TIMEOUT_MS,
    deadline: TIMEOUT_MS,
    failsFast: false,
    isInDoubt: false,
    stopped: null,
    refused: ({ code }: Failure) => new Error(code),
    exhausted: () => new Error('exhausted'),
    timedOut: () => new Error('timed out'),
  }
  const addresses = {
    endpoints: names,
    choose: (_route: unknown, except: readonly string[]) => names.find((name) => !except.includes(name)) ?? null,
    aliasesOf: () => [],
    areDown: () => false,
  }
  const attempts = new Attempts<string, string>(call, { route: null, isWrite: true, ...rules }, addresses, () => 1)
  expect(attempts.onReady(now)).toMatchObject({ type: 'send', address: 'a' })
  expect(attempts.outcome).toBe('not-applied')
  attempts.onSent(now)
  expect(attempts.outcome).toBe('unknown')
  return attempts
}

const sendTo = (address: string): object => ({ type: 'send', address })
const failWith = (message: string): object => ({ type: 'fail', error: { message } })
const LAST = { now: 2500 }

// The breaker is not part of this, so a step that leaves the choice to it returns to the same address.
test.for<[string, Failure, Parameters<typeof sentWrite>[0], object, boolean, string]>([
  ['a withdrawn attempt', NOT_SENT, LAST, sendTo('a'), false, 'not-applied'],
  ['a timeout', NO_RESPONSE, {}, sendTo('a'), true, 'unknown'],
  ['the last timeout', NO_RESPONSE, LAST, failWith('timed out'), true, 'unknown'],
  ['a very short last timeout', NO_RESPONSE, { now: 2995 }, failWith('timed out'), false, 'unknown'],
  ['a timeout of the only address', NO_RESPONSE, { names: ['a'] }, failWith('timed out'), false, 'unknown'],
  ['a node that sheds load', problem(429, 'overloaded'), {}, sendTo('a'), true, 'not-applied'],
  ['a node that is not ready', problem(503, 'not-ready'), {}, sendTo('a'), true, 'not-applied'],
  ['a failed quorum', UNKNOWN, LAST, sendTo('b'), false, 'unknown'],
  ['a failed quorum at the only address', UNKNOWN, { names: ['a'] }, { type: 'pause', ms: 20 }, false, 'unknown'],
  [
    'a passed deadline',
    problem(503, 'deadline-passed', { nowMs: 1, outcome: 'not-applied' }),
    {},
    { type: 'pause' },
    false,
    'not-applied',
  ],
  ['a bad request', problem(400, 'bad-key'), {}, failWith('bad-key'), false, 'not-applied'],
])('the step after %s', ([, failure, setting, action, opensBreaker, outcome]) => {
  const attempts = sentWrite(setting)
  expect(attempts.opensBreaker(failure)).toBe(opensBreaker)
  expect(attempts.onFailure('a', failure, setting?.now ?? 0)).toMatchObject(action)
  expect(attempts.outcome).toBe(outcome)
})

test('a round ends with a backoff of at least the Retry-After, or fails if that would pass the deadline', () => {
  const attempts = sentWrite({ names: ['a'] })
  const refusal = failureOf(503, { code: 'quorum-not-met' }, '1')
  expect(attempts.onFailure('a', refusal, 0)).toEqual({ type: 'pause', ms: 1000 })
  expect(attempts.onReady(1000)).toMatchObject(sendTo('a'))
  expect(attempts.onFailure('a', refusal, 2000)).toMatchObject(failWith('exhausted'))
})

test.for<[string, Failure, string | null, object]>([
  ['takes its success', FULL, 'stored', { type: 'succeed', result: 'stored' }],
  ['fails if that fails too', FULL, null, failWith('storage-full')],
  ['fails if its retry is in doubt', { ...FULL, outcome: 'unknown' }, 'stored', failWith('storage-full')],
])('a write that has failed waits for its abandoned attempt, and %s', ([, failure, success, action]) => {
  const attempts = sentWrite()
  expect(attempts.onSilent('a', 200)).toMatchObject(sendTo('b'))
  expect(attempts.onFailure('b', failure, 210)).toEqual({ type: 'await-abandoned' })
  expect(attempts.onAbandonedEnd(success)).toMatchObject(action)
  expect(attempts.outcome).toBe('unknown')
})

test('a refusal that is final for all attempts ends the doubt, and the wait', () => {
  const attempts = sentWrite({ rules: { stepAfter: () => 'fail-for-good' } })
  attempts.onSilent('a', 200)
  expect(attempts.onFailure('b', problem(412, 'precondition-failed'), 210)).toMatchObject({ type: 'fail' })
  expect(attempts.outcome).toBe('not-applied')
})

const CONDITIONAL = { guard: { isConditional: true }, stepAfter: () => 'undecided' }

test('a false condition leaves a write unknown only after an attempt in doubt', () => {
  const refusal = problem(412, 'precondition-failed')
  expect(sentWrite({ rules: CONDITIONAL }).onFailure('a', refusal, 10)).toMatchObject(failWith('precondition-failed'))
  const attempts = sentWrite({
    rules: { stepAfter: (failure: Failure) => (failure === refusal ? 'undecided' : undefined) },
  })
  attempts.onFailure('a', UNKNOWN, 10)
  expect(attempts.onFailure('b', refusal, 20)).toMatchObject(failWith('unavailable'))
  expect(attempts.outcome).toBe('unknown')
})

test.for([
  [{ success: 'stored' }, { type: 'succeed', result: 'stored' }, 'unknown'],
  ['not-applied', failWith('precondition-failed'), 'not-applied'],
  ['unknown', failWith('unavailable'), 'unknown'],
] as const)(
  'after a false condition, the late answer %j of the abandoned attempt decides',
  ([late, action, outcome]) => {
    const refusal = problem(412, 'precondition-failed')
    const attempts = sentWrite({ rules: CONDITIONAL })
    attempts.onSilent('a', 1100)
    expect(attempts.onFailure('b', refusal, 1110)).toEqual({ type: 'resolve-doubt', refusal })
    expect(attempts.onLateAnswer(refusal, late)).toMatchObject(action)
    expect(attempts.outcome).toBe(outcome)
  },
)

test('a conditional write keeps time for its last answer, and uses that time only to end a doubt', () => {
  const rules = { guard: CONDITIONAL.guard }
  const withoutTurn = problem(503, 'quorum-not-met', { outcome: 'not-applied' })
  expect(sentWrite({ rules }).onFailure('a', withoutTurn, 2500)).toMatchObject({ type: 'send', timeoutMs: 350 })
  const late = sentWrite({ rules })
  expect(late.onFailure('a', withoutTurn, 2800)).toMatchObject(failWith('exhausted'))
  expect(late.outcome).toBe('not-applied')
  expect(sentWrite({ rules }).onFailure('a', UNKNOWN, 2800)).toMatchObject({ type: 'send', timeoutMs: 200 })
})
