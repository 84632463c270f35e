// How a failed write is reported: as `storage-full` if that is its only cause, and otherwise as `quorum-not-met`.

import { expect, test } from 'vitest'
import { beginWrite, tallyWrite, type WriteEvent, writeVerdict } from '../../../src/core/quorum/write-tally.ts'
import { writeFailure } from '../../../src/dynamo/coordinator/answers.ts'
import type { Receipt } from '../../../src/dynamo/coordinator/operations.ts'
import type { KeyPlan } from '../../../src/dynamo/coordinator/plan.ts'
import type { RefusalReason } from '../../../src/support/protocol/messages.ts'

const PARAMS = { primaries: ['a', 'b', 'c'], fallbacks: ['d'], required: 2, sloppy: true }

function named(...events: WriteEvent<RefusalReason>[]): unknown {
  const tally = [...events, { type: 'deadline' } as const].reduce(tallyWrite<RefusalReason>, beginWrite(PARAMS))
  const verdict = writeVerdict(tally)
  if (verdict.state === 'pending') throw new Error('the verdict is still pending')
  // `writeFailure` reads only W from the plan, and passes the receipt through.
  const failure = writeFailure(
    { w: 2 } as KeyPlan,
    { verdict, written: [], hinted: [], tally: () => tally, doubted: [], notAsked: [] },
    { receipt: {} as Receipt },
  )
  return 'outcome' in failure ? `${failure.type} ${failure.outcome}` : failure.type
}

function refused(replica: string, reason: RefusalReason): WriteEvent<RefusalReason> {
  return { type: 'refused', replica, reason, absent: reason !== 'storage-full' }
}

test('full primaries and a fallback with a full hint store are reported as storage-full', () => {
  const full = [refused('a', 'storage-full'), refused('b', 'storage-full')]
  expect(named(...full, refused('c', 'storage-full'))).toBe('storage-full not-applied')
  expect(named(...full, { type: 'unreachable', replica: 'c' }, refused('d', 'hints-full'))).toBe(
    'storage-full not-applied',
  )
  expect(named(...full, { type: 'acknowledged', replica: 'c', durable: true })).toBe('storage-full unknown')
})

test('any additional cause is reported as quorum-not-met', () => {
  const full = [refused('a', 'storage-full'), refused('b', 'storage-full')]
  expect(named(...full, refused('c', 'not-serving'))).toBe('quorum-not-met not-applied')
  expect(named(...full, { type: 'failed', replica: 'c' })).toBe('quorum-not-met unknown')
  const away = ['a', 'b', 'c'].map((replica) => ({ type: 'unreachable', replica }) as const)
  expect(named(...away, refused('d', 'hints-full'))).toBe('quorum-not-met not-applied')
})
