// Parses a date and time with its zone, for request options, command lines and imported files.
//
// `Temporal` would do it, but some builds of Node lack it. `Date.parse` alone would not: it reads a time without a zone
// as local, takes February 30 for a day in March, and guesses at other text.

const DATE = /(?<year>\d{4}|[+-]\d{6})-?(?<month>\d\d)-?(?<day>\d\d)/
const TIME = /(?<hour>[01]\d|2[0-3])(?::?(?<minute>[0-5]\d)(?::?(?<second>[0-5]\d|60)(?:[.,](?<fraction>\d{1,9}))?)?)?/
const ZONE = /Z|(?<sign>[+-])(?<zoneHours>[01]\d|2[0-3])(?::?(?<zoneMinutes>[0-5]\d))?/
/** RFC 9557, as in `[Europe/Paris]`. The offset before it already decides the time. */
const SUFFIXES = /(?:\[[\w!+/:=.-]+\])*/
const DATE_TIME = new RegExp(`^${DATE.source}[T ]${TIME.source}(?:${ZONE.source})${SUFFIXES.source}$`, 'i')

/**
 * Returns the milliseconds since 1970, or null if the text names no time that a `Date` can hold. Besides RFC 3339, it
 * takes ISO 8601's forms without separators, seconds or minutes. A leap second counts as the second before it.
 */
export function dateTimeMsOf(text: string): number | null {
  const parts = DATE_TIME.exec(text)?.groups
  if (parts === undefined) return null
  const numberOf = (name: string): number => Number(parts[name] ?? 0)

  const date = new Date(0)
  // Unlike `Date.UTC`, this does not take the years 0 to 99 for 1900 to 1999.
  date.setUTCFullYear(numberOf('year'), numberOf('month') - 1, numberOf('day'))
  // A day or month that does not exist rolls over into another month.
  if (date.getUTCMonth() !== numberOf('month') - 1) return null

  const offsetMinutes = (parts['sign'] === '-' ? -1 : 1) * (numberOf('zoneHours') * 60 + numberOf('zoneMinutes'))
  const milliseconds = Number((parts['fraction'] ?? '').padEnd(3, '0').slice(0, 3))
  const seconds = Math.min(numberOf('second'), 59)
  const ms = date.setUTCHours(numberOf('hour'), numberOf('minute') - offsetMinutes, seconds, milliseconds)
  return Number.isNaN(ms) ? null : ms
}
