// Reads a time as people type it, or paste it from a log. It only respells the text for the strict parser, which the HTTP
// API and the import share, and it never guesses a zone: the wrong one would undo the writes of another hour.

import { InvalidArgumentError } from 'commander'
import { unquote } from '../../../support/config/units.ts'
import { dateTimeMsOf } from '../../../support/date-time.ts'
import { durationMsOf } from '../../../support/duration.ts'

export const TIME_FORMS =
  "A time has a zone, as in 2027-01-08T14:30:00Z or '2027-01-08 14:30 UTC', or is now or an age, as in 15m or '15m ago'."

const MINUTE_MS = 60_000

/** Returns milliseconds since 1970. An age counts back from `nowMs`. */
export function typedTimeMsOf(given: string, nowMs: number): number {
  const text = unquote(given).replaceAll(/\s+/g, ' ').toUpperCase()
  const ageMs = text === 'NOW' ? 0 : durationMsOf(text.replace(/ AGO$/, ''))
  if (ageMs !== null && ageMs <= nowMs) return nowMs - Math.round(ageMs)
  const strict = respelled(text)
  const ms = dateTimeMsOf(strict)
  if (ms === null) throw new InvalidArgumentError(adviceOn(strict))
  return ms
}

function respelled(text: string): string {
  return text
    .replace(/(?: ?\+00:?00)? ?(?:UTC|GMT)$/, 'Z')
    .replace(/ (?=Z$|[+-]\d)/, '')
    .replace(/(?<=\d) (?=\d)/, 'T')
    .replace(/T(?=\d:)/, 'T0')
}

function adviceOn(text: string): string {
  if (dateTimeMsOf(`${text}Z`) !== null) return `It needs a zone: ${withZones(text)}.`
  const midnight = `${text.replace(/Z$/, '')}T00:00`
  if (dateTimeMsOf(`${midnight}Z`) !== null) return `A date needs a time and a zone: ${withZones(midnight)}.`
  return TIME_FORMS
}

/** The offset is the one that this machine has at that local time, which may differ from today's. */
function withZones(local: string): string {
  const asUtcMs = dateTimeMsOf(`${local}Z`) ?? 0
  const offsetAt = (ms: number): number => Math.round(-new Date(ms).getTimezoneOffset())
  const minutes = offsetAt(asUtcMs - offsetAt(asUtcMs) * MINUTE_MS)
  const digits = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60].map((part) =>
    String(part).padStart(2, '0'),
  )
  return `write ${local}Z for UTC, or ${local}${minutes < 0 ? '-' : '+'}${digits.join(':')} for this machine's time`
}
