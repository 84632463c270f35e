// The one parser of times takes the standard forms with a zone, and guesses at nothing.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { dateTimeMsOf } from '../../src/support/date-time.ts'

test.for([
  ['2030-01-02t03:04:05z', '2030-01-02T03:04:05Z'],
  ['2030-01-02 03:04:05.6+01:30', '2030-01-02T01:34:05.600Z'],
  ['2030-01-02T03:04:05,123999999-23:59', '2030-01-03T03:03:05.123Z'],
  ['2030-01-02T03:04+02', '2030-01-02T01:04:00Z'],
  ['2030-01-02T03Z', '2030-01-02T03:00:00Z'],
  ['20300102T030405-0100', '2030-01-02T04:04:05Z'],
  ['2030-01-02T03:04:05+01:00[Europe/Paris]', '2030-01-02T02:04:05Z'],
  ['2016-12-31T23:59:60Z', '2016-12-31T23:59:59Z'],
  ['2028-02-29T00:00:00Z', '2028-02-29T00:00:00Z'],
  ['0030-01-02T03:04:05Z', '0030-01-02T03:04:05Z'],
] as const)('%s is %s', ([text, utc]) => {
  expect(dateTimeMsOf(text)).toBe(new Date(utc).getTime())
})

test.for([
  '',
  '2030-01-02',
  '2030-01-02T03:04:05',
  '2030-01-02T03:04:05[Europe/Paris]',
  '2030-02-29T00:00:00Z',
  '2030-04-31T00:00:00Z',
  '2030-01-00T00:00:00Z',
  '2030-13-01T00:00:00Z',
  '2030-01-02T24:00:00Z',
  '2030-01-02T03:60:00Z',
  '2030-01-02T03:04:05+24:00',
  '2030-01-02T03:04:05Z\n',
  '+275760-09-13T00:00:00.001Z',
  'Jan 2 2030 03:04:05 GMT',
])('%j is refused', (text) => {
  expect(dateTimeMsOf(text)).toBeNull()
})

test('every time that a Date prints is read back', async () => {
  await fc.assert(
    fc.property(fc.date({ noInvalidDate: true }), (date) => dateTimeMsOf(date.toISOString()) === date.getTime()),
  )
})
