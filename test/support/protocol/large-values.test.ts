// The messages of atomic buckets refer to a large value in place, however deep in the frame it lies.

import { expect, test } from 'vitest'
import { GET, type Step } from '../../../src/extensions/key-commands/model/steps.ts'
import type {
  AcceptRequest,
  CommandReply,
  CommandRequest,
  PrepareReply,
} from '../../../src/extensions/atomic/model/messages.ts'
import { ELEMENTS_MAX } from '../../../src/support/protocol/bounds.ts'
import { frameTypeOf } from '../../../src/support/protocol/codec.ts'
import { decodeFrame, encodeFrame, packFrame } from '../../../src/server/node/peer-protocol.ts'
import type { Frame, Reply, Request } from '../../../src/support/protocol/messages.ts'
import { seededBytes } from '../../helpers/seeded-bytes.ts'

const large = seededBytes(70_000)
const content = { contentType: 'text/plain', meta: [['name', 'ключ'] as const], bytes: large }
const address = { bucket: 'b', key: 'k', partition: 3, membersDigest: 'm', settingsVersion: 1 }
const put: Step = { ...GET, op: 'put', content }

const accept: AcceptRequest = {
  type: 'accept',
  ...address,
  ballot: 2 ** 40,
  after: null,
  actor: '0123456789abcdef',
  counter: 1,
  addsData: true,
  register: large,
}
const prepared: PrepareReply = {
  type: 'prepare',
  isGranted: true,
  highest: 9,
  ballot: 7,
  isVote: true,
  register: large,
}
const found = { status: 'done', existed: true, revision: 2, version: 2, writtenAtMs: 1, expiresAtMs: null } as const
const done: CommandReply = {
  type: 'command',
  verdict: 'done',
  mayApply: false,
  results: [{ ...found, content, sum: null }],
  answers: [],
  granted: 2,
  durable: 2,
}

const commandOf = (steps: Step[]): CommandRequest => ({ type: 'command', ...address, steps, token: null, ageMs: 0 })
const asked = (request: Request): Frame => ({ type: 'request', id: 1, budgetMs: 5, time: 1, trace: null, request })
const answered = (reply: Reply): Frame => ({ type: 'reply', id: 1, time: 1, reply })

test.each([
  ['an accept', asked(accept), 1],
  ['a promise', answered(prepared), 1],
  ['a forwarded command', asked(commandOf([GET, put, GET, put])), 2],
  ["a command's results", answered(done), 1],
  ['a batch of replies', answered({ type: 'atomic-batch', results: [prepared, null, done] }), 2],
])('%s refers to its large values, and arrives whole', (_name, frame, count) => {
  expect([packFrame(frame)].flat().filter((piece) => piece === large)).toHaveLength(count)
  const body = encodeFrame(frame)
  expect(frameTypeOf(body)).toBe(frame.type)
  expect(decodeFrame(body)).toEqual(frame)
})

test('a large value may be among more steps than a 16-bit length can count', () => {
  const frame = decodeFrame(encodeFrame(asked(commandOf([...Array<Step>(0x10000).fill(GET), put]))))
  const { steps } = (frame as { request: CommandRequest }).request
  expect([steps.length, large.equals(steps.at(-1)?.content?.bytes ?? Buffer.of())]).toEqual([0x10001, true])
})

test('a frame with a large value is not sent if the receiver would refuse its number of elements', () => {
  const versions = Array<number>(ELEMENTS_MAX).fill(1)
  expect(() => packFrame(asked(commandOf([{ ...put, versions }])))).toThrow('array exceeds its bounds')
})
