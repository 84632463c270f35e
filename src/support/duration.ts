// Parses durations such as `90s`, `2w` and `1h30m`. Settings, request options, the command line and the client share
// these spellings.

const UNITS: readonly (readonly [ms: number, names: RegExp])[] = [
  [1, /^(?:ms|msec|milliseconds?)$/],
  [1000, /^(?:s|secs?|seconds?)$/],
  [60_000, /^(?:m|mins?|minutes?)$/],
  [3_600_000, /^(?:h|hrs?|hours?)$/],
  [86_400_000, /^(?:d|days?)$/],
  [604_800_000, /^(?:w|weeks?)$/],
]

const LENGTH_MAX = 100
const BARE_NUMBER = /^\d+(?:\.\d+)? ?$/
const TERM = /^(\d+(?:\.\d+)?)\s*([a-z]+)(?:\s+(?=\d))?/

/**
 * Returns milliseconds, unrounded, or null if the text is not a duration. A lone number counts in `bareUnitMs`, and is
 * refused if that is absent. In a sum every number needs its unit, because `1h30` could mean minutes or seconds.
 */
export function durationMsOf(text: string, bareUnitMs?: number): number | null {
  if (text === '' || text.length > LENGTH_MAX) return null
  if (BARE_NUMBER.test(text)) return bareUnitMs === undefined ? null : Number(text) * bareUnitMs
  let sumMs = 0
  let rest = text.toLowerCase()
  while (rest !== '') {
    const [term = '', amount, unit = ''] = TERM.exec(rest) ?? []
    const unitMs = UNITS.find(([, names]) => names.test(unit))?.[0]
    if (unitMs === undefined) return null
    sumMs += Number(amount) * unitMs
    rest = rest.slice(term.length)
  }
  return sumMs
}
