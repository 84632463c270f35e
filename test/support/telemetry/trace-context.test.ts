// The rules of W3C Trace Context for its two headers.

import { expect, test } from 'vitest'
import { stateOf, traceOf } from '../../../src/support/telemetry/trace-context.ts'

const IDS = '4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7'
const PARENT = `00-${IDS}-01`

test.each([
  `${PARENT}-more`,
  `${PARENT}-`,
  `${PARENT}.`,
  `${PARENT}, ${PARENT}`,
  `01-${IDS}-01-more, ${PARENT}`,
  `01-${IDS}-01more`,
  `ff-${IDS}-01`,
  PARENT.toUpperCase(),
  `00-${'0'.repeat(32)}-00f067aa0ba902b7-01`,
  `00-${'1'.repeat(32)}-${'0'.repeat(16)}-01`,
  undefined,
])('the traceparent %s is ignored, and its tracestate with it', (header) => {
  expect(traceOf(header, 'a=1')).toBeNull()
})

test('a later version may have more fields, of any length, which are not passed on', () => {
  expect(traceOf(`cc-${IDS}-01-${'x'.repeat(1000)}`)).toBe(`cc-${IDS}-01`)
})

const members = (count: number, chars = 1): string[] =>
  Array.from({ length: count }, (_, index) => `k${index}=${'v'.repeat(chars)}`)

test.each([
  ['keeps its order', 'rojo=00f067,t@congo=t6-1 r/+', 'rojo=00f067,t@congo=t6-1 r/+'],
  ['loses white space and empty members', ' a=1 ,\t, b= 2,', 'a=1,b= 2'],
  ['keeps the first of two members with one key', 'a=1,b=2,a=3', 'a=1,b=2'],
  ['may have 32 members', members(32).join(), members(32).join()],
  ['is dropped with 33', members(33).join(), ''],
  ['is dropped for a bad key', 'a=1,B=2', ''],
  ['is dropped for a bad value', 'a=1,b=2=3', ''],
  ['is dropped for an empty value', 'a=', ''],
  ['is dropped for text that is not ASCII', 'a=é', ''],
  ['loses its last members beyond 512 characters', members(6, 100).join(), members(4, 100).join()],
  ['loses long members first', [`long=${'v'.repeat(200)}`, ...members(4, 100)].join(), members(4, 100).join()],
])('a tracestate %s', (_, header, kept) => {
  const trace = traceOf(PARENT, header) ?? ''
  expect([trace.slice(0, 55), stateOf(trace)]).toEqual([PARENT, kept])
})
