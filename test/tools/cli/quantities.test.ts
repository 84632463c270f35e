import { describe, expect, it } from 'vitest'
import { bitRate, count, factor, percentage, rate, size, time } from '../../../src/tools/cli/arguments/quantities.ts'

describe('quantities', () => {
  it.each([
    [count, { 3000000: ['3M', '3m', '3,000,000', '3_000_000', '3 million', '3000k', ' 3.0M '], 12: ['12'] }],
    [rate, { 2000: ['2000', '2k', '2,000/s', '2k/s'], 0.5: ['0.5'] }],
    [
      size,
      {
        8000: ['8KB', '8 kb', '8000', '8000B'],
        8192: ['8KiB', '8K', '8k'],
        17179869184: ['16GiB', '16G', '16Gi', '"16G"'],
      },
    ],
    [bitRate, { 1e9: ['1Gbit', '1Gbit/s', '1gbps', '1G', '1000M', '1000000000'] }],
    [time, { 1800: ['30min', '30m', '1800000ms', '1800', '1800s', '0.5h'], 604800: ['7d', '7 days'] }],
    [percentage, { 0.05: ['5%', '5', '5 %'] }],
    [factor, { 2.5: ['2.5', '2.5x'] }],
  ] as const)('are parsed in their common spellings', (parse, expected) => {
    for (const [value, texts] of Object.entries<readonly string[]>(expected))
      for (const text of texts) expect([text, parse(text)]).toEqual([text, Number(value)])
  })

  it('are refused if they are malformed or ambiguous', () => {
    const wrong = [
      '',
      'many',
      '-1',
      '1e6',
      '3,00',
      '1,5',
      '3 M items',
      '0x10',
      'NaN',
      'Infinity',
      '8KB/s',
      '3constructor',
    ]
    for (const text of wrong) expect(() => count(text), text).toThrow('Not a count')
    for (const text of ['1GB/s', '1GBps']) expect(() => bitRate(text), text).toThrow('Not a rate in bits')
    for (const text of ['8X', '5%', '8 KB B', 'toString']) expect(() => size(text), text).toThrow('Not a size')
  })
})
