// The commands on a key's lock, as a proposal applies them.

import { expect, test } from 'vitest'
import {
  DECISION_BYTES_MAX,
  DECISIONS_MAX,
  type Lock,
  type Locking,
  NO_WRITES,
  type Write,
} from '../../../../src/extensions/atomic/model/lock.ts'
import { type Command, propose } from '../../../../src/extensions/atomic/model/proposal.ts'
import {
  decodeLock,
  decodeRegister,
  encodeLock,
  encodeRegister,
  isLocked,
  type Register,
  storedExpiryOf,
} from '../../../../src/extensions/atomic/model/register.ts'
import { EMPTY, GET, STAT } from '../../../../src/extensions/key-commands/model/steps.ts'
import { MalformedBytes } from '../../../../src/core/bytes.ts'
import { decodeFrame, encodeFrame } from '../../../../src/server/node/peer-protocol.ts'

const contentOf = (text: string) => ({
  contentType: 'text/x-own',
  meta: [['a', 'b'] as const],
  bytes: Buffer.from(text),
})
const writeOf = (text: string): Write => ({
  revision: 500,
  value: { content: contentOf(text), version: 499, writtenAtMs: 7, expiresAtMs: 9000 },
  keepsContent: false,
})
const lockOf = (attempt: number, writes: Record<string, Write> = {}): Lock => ({
  attempt: String(attempt).padStart(24, '0'),
  anchor: 'a',
  owner: 'n1',
  lockedAtMs: 0,
  patienceMs: 1000,
  writes: Object.keys(writes).length > 0 ? new Map(Object.entries(writes)) : NO_WRITES,
})
const on = (key: string, action: Locking['action'], lock: Lock): Command => ({
  steps: [STAT],
  token: null,
  ageMs: 0,
  locking: { action, key, lock, needsSpace: false, verdict: 0 },
})
const READ: Command = { steps: [GET], token: null, ageMs: 0 }
const PUT: Command = { ...READ, steps: [{ ...GET, op: 'put', content: contentOf('old'), ttlMs: 100 }] }

/** Every register passes through its encoding. */
function next(base: Register | null, commands: readonly Command[], nowMs = 0) {
  const proposal = propose(base, commands, { run: 1, ballot: 100, nowMs, monotonicMs: 0 })
  const statuses = proposal.results.map((result) => (typeof result === 'string' ? result : result[0]?.status))
  return { ...proposal, statuses, register: decodeRegister(encodeRegister(proposal.register)) }
}

test('a lock keeps others out, leaves the revision alone, and suspends expiry', () => {
  const { register, statuses } = next(null, [
    PUT,
    on('b', 'lock', lockOf(1)),
    READ,
    PUT,
    on('b', 'try-lock', lockOf(2)),
  ])
  expect([statuses, register.revision]).toEqual([['done', 'done', 'locked', 'locked', 'locked'], 101])
  expect(next(register, [on('b', 'release', lockOf(2))], 5000)).toMatchObject({ isChange: false, statuses: ['unmet'] })
  expect(next(register, [on('b', 'release', lockOf(1)), READ], 5000).statuses).toEqual(['done', 'absent'])
})

test('a release stores its write without asking for space, and may keep the content', () => {
  const { register } = next(null, [PUT, on('b', 'lock', lockOf(1))])
  const { value } = writeOf('new')
  expect(next(register, [on('b', 'release', lockOf(1, { b: writeOf('new') }))])).toMatchObject({
    addsData: false,
    register: { revision: 500, value, lock: null },
  })
  const touch = { revision: 500, value: { ...value!, content: EMPTY }, keepsContent: true }
  const touched = next(register, [on('b', 'release', lockOf(1, { b: touch }))]).register
  expect(touched.value).toMatchObject({ content: contentOf('old'), expiresAtMs: 9000 })
})

test('the first of a decision and a resolution settles the attempt', () => {
  const { register } = next(null, [on('a', 'lock', lockOf(1))])
  const decide = on('a', 'decide', lockOf(1, { a: writeOf('own'), b: writeOf('other') }))
  const resolve = on('a', 'resolve', lockOf(1))
  expect(next(register, [resolve, decide])).toMatchObject({ statuses: ['done', 'unmet'], register: { value: null } })
  const { statuses, results } = next(register, [decide, resolve, decide, READ])
  expect(statuses).toEqual(['done', 'decided', 'decided', 'done'])
  const record = encodeLock(lockOf(1, { b: writeOf('other') }))
  expect(results).toMatchObject([{}, [{ content: { bytes: record } }], {}, [{ content: contentOf('own') }]])
})

const commitOf = (attempt: number, text: string = 'other'): Command[] => [
  on('a', 'lock', lockOf(attempt)),
  on('a', 'decide', lockOf(attempt, { b: writeOf(text) })),
]

test('a decision makes way for the next lock, and is reported until its own release', () => {
  const { register, statuses } = next(null, [...commitOf(1), on('a', 'lock', lockOf(2))])
  expect(statuses).toEqual(['done', 'done', 'done'])
  const aborted = next(register, [on('a', 'resolve', lockOf(2)), on('a', 'resolve', lockOf(1)), commitOf(1)[1]!, READ])
  expect(aborted.statuses).toEqual(['done', 'decided', 'decided', 'absent'])
  expect(aborted.results[1]).toMatchObject([{ content: { bytes: encodeLock(lockOf(1, { b: writeOf('other') })) } }])
  const withValue = next(aborted.register, [PUT]).register
  expect([isLocked(encodeRegister(withValue)), storedExpiryOf(withValue)]).toEqual([true, 0])
  expect(next(register, [on('a', 'release', lockOf(1))]).register).toMatchObject({ lock: lockOf(2), decisions: [] })
})

test('a register keeps a limited number and size of decisions, and then the next lock waits', () => {
  const many = Array.from({ length: DECISIONS_MAX + 1 }, (_, at) => commitOf(at)).flat()
  const large = commitOf(1, 'x'.repeat(DECISION_BYTES_MAX))
  const lockAfter = (commands: Command[]) => next(null, [...commands, on('a', 'lock', lockOf(999))]).statuses
  expect(lockAfter(many)).toEqual([...many.map(() => 'done'), 'locked'])
  expect(lockAfter(large)).toEqual(['done', 'done', 'locked'])
})

test('a command on a lock survives the wire, and a truncated lock is refused', () => {
  const lock = lockOf(1, { b: writeOf('x'), ключ: { revision: 3, value: null, keepsContent: false } })
  const address = { bucket: 'b', key: 'a', partition: 3, membersDigest: '', settingsVersion: 0 }
  const request = { type: 'command', ...address, ...on('a', 'decide', lock) } as const
  const frame = { type: 'request', id: 1, budgetMs: 5, time: 7, trace: null, request } as const
  expect(decodeFrame(encodeFrame(frame))).toEqual(frame)
  const bytes = encodeLock(lock)
  for (let length = 0; length < bytes.length; length++)
    expect(() => decodeLock(bytes.subarray(0, length))).toThrow(MalformedBytes)
})
