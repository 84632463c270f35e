// Formats times like `Date.toISOString`, which takes several times as long, and which every value in a response needs.

const DAY_MS = 86_400_000
const TWO_DIGITS = Array.from({ length: 100 }, (_, number) => String(number).padStart(2, '0'))

/** The date of the latest call, up to the `T`. */
const latest = { day: NaN, text: '' }

export function isoTime(timeMs: number): string {
  const day = Math.floor(Math.trunc(timeMs) / DAY_MS)
  if (day !== latest.day) {
    latest.text = new Date(timeMs).toISOString().slice(0, -'00:00:00.000Z'.length)
    latest.day = day
  }
  const ms = Math.trunc(timeMs) - day * DAY_MS
  const digits = (unitMs: number, base: number): string | undefined => TWO_DIGITS[Math.floor(ms / unitMs) % base]
  return `${latest.text}${digits(3_600_000, 24)}:${digits(60_000, 60)}:${digits(1000, 60)}.${digits(10, 100)}${ms % 10}Z`
}
