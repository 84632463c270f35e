// The spellings of sizes, durations and booleans.

import { describe, expect, it } from 'vitest'
import { parseBoolean, parseDuration, parseSize } from '../../../src/support/config/units.ts'

describe('parseSize', () => {
  it.each([
    [4 * 2 ** 30, ['4G', '4g', '4Gi', '4GiB', '4 gib', '"4GiB"', '4096M', '4294967296', '4294967296 bytes']],
    [4e9, ['4GB', '4gb', '4 GB', "'4GB'", '4000MB']],
    [1536, ['1.5K', '1.5Ki']],
  ])('reads %d bytes', (bytes, texts) => {
    for (const text of texts) expect(parseSize(text), text).toBe(bytes)
  })

  it.each(['', 'GB', '-1', '4 G B', '4Gbit', '1,5G', '4s', '"4G', '4constructor'])('rejects %j', (text) => {
    expect(parseSize(text)).toBeNull()
  })
})

describe('parseDuration', () => {
  it.each([
    ['500', 500],
    ['500ms', 500],
    ['60s', 60_000],
    ['1.5 S', 1500],
    ['5m', 300_000],
    ['5min', 300_000],
    ['1h', 3_600_000],
    ['7d', 604_800_000],
    ['"2 seconds"', 2000],
  ])('reads %s', (text, ms) => expect(parseDuration(text)).toBe(ms))

  it("counts only a bare number in the option's unit", () => {
    expect([parseDuration('60', 1000), parseDuration('60ms', 1000)]).toEqual([60_000, 60])
  })

  it.each(['', 's', '-5s', '5 months', '5MB'])('rejects %j', (text) => expect(parseDuration(text)).toBeNull())
})

it('parseBoolean reads every spelling in any case and rejects the rest', () => {
  for (const text of ['true', 'TRUE', '1', '?1', 'yes', 'On', '"true"']) expect(parseBoolean(text), text).toBe(true)
  for (const text of ['false', 'False', '0', '?0', 'no', 'off', "'0'"]) expect(parseBoolean(text), text).toBe(false)
  for (const text of ['', '2', 'maybe']) expect(parseBoolean(text), text).toBeNull()
})
