// A command takes a time as people type it, and never guesses its zone.

import { Command } from 'commander'
import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { dateTimeMsOf } from '../../../src/support/date-time.ts'
import { countAgesFrom, time } from '../../../src/tools/cli/arguments/flag-values.ts'
import { TIME_FORMS, typedTimeMsOf } from '../../../src/tools/cli/arguments/typed-time.ts'

const NOW = Date.UTC(2027, 0, 8, 14, 30)
const read = (text: string): number => typedTimeMsOf(text, NOW)

const sloppiness = fc
  .tuple(fc.constantFrom('', ' ', '\t'), fc.constantFrom(' ', '  ', '\u00a0'), fc.boolean())
  .map(([edge, space, isLower]) => (text: string) => {
    return edge + (isLower ? text.toLowerCase() : text).replaceAll(' ', space) + edge
  })

/** A time without a zone, with the milliseconds that it stands for in UTC. */
const wallTime = fc
  .record({
    ms: fc.integer({ min: 0, max: 4e12 }),
    precision: fc.constantFrom([60_000, 16] as const, [1000, 19] as const, [1, 23] as const),
    separator: fc.constantFrom('T', ' '),
    isPadded: fc.boolean(),
  })
  .map(({ ms, precision: [unitMs, length], separator, isPadded }) => {
    const text = new Date(ms).toISOString().slice(0, length)
    return { text: text.replace(isPadded ? 'T' : /T0?/, separator), ms: ms - (ms % unitMs) }
  })

test('every spelling of a time with a zone gives its instant', async () => {
  const utc = ['Z', ' Z', ' UTC', 'UTC', ' GMT', ' +0000 UTC'].map((text) => [text, 0] as const)
  const zone = fc.constantFrom<readonly [string, number]>(...utc, ['+01:00', 60], [' -0330', -210], [' +09', 540])
  await fc.assert(
    fc.property(wallTime, zone, sloppiness, ({ text, ms }, [suffix, minutes], typed) => {
      expect(read(typed(text + suffix))).toBe(ms - minutes * 60_000)
    }),
  )
})

test('every spelling of an age counts back from the present', async () => {
  const unit = fc.constantFrom<[string, number]>(['s', 1000], ['m', 60_000], [' min', 60_000], [' Hours', 3_600_000])
  await fc.assert(
    fc.property(fc.nat(9999), unit, fc.constantFrom('', ' ago'), sloppiness, (count, [name, ms], ago, typed) => {
      expect([read(typed(count + name + ago)), read(typed('Now'))]).toEqual([NOW - count * ms, NOW])
    }),
  )
})

test.for(['UTC', 'America/St_Johns', 'Europe/Berlin'])(
  'in %s, a time without a zone gets advice that works',
  async (zone) => {
    vi.stubEnv('TZ', zone)
    onTestFinished(() => void vi.unstubAllEnvs())
    await fc.assert(
      fc.property(wallTime, sloppiness, ({ text, ms }, typed) => {
        let message = ''
        try {
          read(typed(text))
        } catch (error) {
          message = (error as Error).message
        }
        const [, utc = '', local = ''] = /write (\S+) for UTC, or (\S+) for this machine/.exec(message) ?? []
        expect(read(utc)).toBe(ms)
        const shown = read(local) - new Date(read(local)).getTimezoneOffset() * 60_000
        // The hour that summer time skips is on no clock.
        const exists = new Date(new Date(ms).toISOString().slice(0, -1)).getHours() === new Date(ms).getUTCHours()
        if (exists) expect(shown).toBe(ms)
      }),
    )
  },
)

test.for(['2027-01-08', '2027-01-08 UTC'])('%s is refused as a date alone', (text) => {
  expect(() => read(text)).toThrow('A date needs a time and a zone: write 2027-01-08T00:00Z')
})

test.for([
  '',
  '15',
  'ago',
  'now ago',
  '-5m',
  '9999w',
  '14:30',
  '2027-02-30 10:00Z',
  '2027-01-08 10:00 CET',
  '2027-01-08 10:00 UTC+1',
  '2027-01-08 10:00+01:00 UTC',
  '2027-01-08 2:30 PM UTC',
])('%j is refused', (text) => {
  expect(() => read(text)).toThrow(TIME_FORMS)
})

test('requests and imports take none of the loose spellings', () => {
  for (const text of ['now', '2027-01-08 10:00 UTC', '2027-01-08 9:00Z']) expect(dateTimeMsOf(text)).toBeNull()
})

test('all ages of a command count from its own start', () => {
  const [first, second] = [NOW, NOW + 7].map((startMs) => {
    const command = new Command().option('--from <time>', '', time).option('--to <time>', '', time)
    countAgesFrom(startMs, command)
    return command
  })
  const words = ['--from', '5m', '--to', '5m ago']
  expect(first!.parse(words, { from: 'user' }).opts()).toEqual({ from: NOW - 300_000, to: NOW - 300_000 })
  expect(second!.parse(words, { from: 'user' }).opts()).toEqual({ from: NOW - 299_993, to: NOW - 299_993 })
})
