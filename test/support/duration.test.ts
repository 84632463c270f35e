// Every reader of a duration takes the same spellings.

import { expect, test } from 'vitest'
import { ttlMsOf } from '../../src/clients/client/arguments.ts'
import { canonicalSettings } from '../../src/clients/client/buckets/settings.ts'
import { parseDurationMs } from '../../src/server/http/option-values.ts'
import { parseDuration } from '../../src/support/config/units.ts'
import { ttl } from '../../src/tools/cli/arguments/flag-values.ts'
import { time } from '../../src/tools/cli/arguments/quantities.ts'

test.for([
  ['2w', 1_209_600],
  ['1.5 Weeks', 907_200],
  ['1h30m', 5400],
  ['1 hour 30 minutes', 5400],
  ['1w1d1h1m1s500ms', 694_861.5],
] as const)('%s is %d seconds, and clients send it as a number', ([text, seconds]) => {
  expect(parseDuration(text)).toBe(seconds * 1000)
  expect(parseDurationMs(text)).toBe(seconds * 1000)
  expect(time(text)).toBe(seconds)
  expect(ttl(text)).toBe(String(seconds))
  expect(ttlMsOf(text)).toBe(seconds * 1000)
  expect(canonicalSettings({ ttl: text })).toEqual({ ttlSeconds: seconds })
})

test.for(['', 'w', '1h30', '1 30m', '1h-30m', '1h, 30m', '1,5h', '1hm', '1y', '1s'.repeat(51)])(
  '%j is refused',
  (text) => {
    expect(parseDuration(text)).toBeNull()
    expect(parseDurationMs(text, 1000)).toBeUndefined()
    expect(() => time(text)).toThrow('Not a time')
    expect(() => ttlMsOf(text)).toThrow('ttl must be')
  },
)
