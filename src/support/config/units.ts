// Parses sizes, durations and booleans. Settings and command-line options share these spellings.
// Every parser returns null for text that it does not understand; range checks belong to the caller.

import { durationMsOf } from '../duration.ts'

export type Units = ReadonlyMap<string, number>

/** Bytes per unit, by lower-case name. `4G`, `4Gi` and `4GiB` are binary; `4GB` is decimal. */
export const SIZE_UNITS: Units = new Map([
  ...spellings(1, '', 'b', 'byte', 'bytes'),
  ...['k', 'm', 'g', 't', 'p'].flatMap((prefix, index) => [
    ...spellings(1024 ** (index + 1), prefix, `${prefix}i`, `${prefix}ib`),
    ...spellings(1000 ** (index + 1), `${prefix}b`),
  ]),
])

/** Largest first. */
export const SHOWN_SIZE_UNITS: Readonly<Record<string, number>> = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10 }

const BOOLEANS: ReadonlyMap<string, boolean> = new Map([
  ...spellings(true, 'true', '1', '?1', 'yes', 'on'),
  ...spellings(false, 'false', '0', '?0', 'no', 'off'),
])

/** Returns bytes. A value with a unit is rounded to whole bytes. */
export function parseSize(text: string): number | null {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/.exec(unquote(text).toLowerCase())
  const factor = SIZE_UNITS.get(match?.[2] ?? '')
  if (match === null || factor === undefined) return null
  return factor === 1 ? Number(match[1]) : Math.round(Number(match[1]) * factor)
}

/**
 * Returns milliseconds. A bare number counts in `bareUnitMs`: pass 1000 for an option in seconds.
 * A value in any unit but milliseconds is rounded to whole milliseconds.
 */
export function parseDuration(text: string, bareUnitMs = 1): number | null {
  const plain = unquote(text)
  const ms = durationMsOf(plain, bareUnitMs)
  if (ms === null) return null
  const isInMilliseconds = ms === Number.parseFloat(plain)
  return isInMilliseconds ? ms : Math.round(ms)
}

export function parseBoolean(text: string): boolean | null {
  return BOOLEANS.get(unquote(text).toLowerCase()) ?? null
}

/** Trims `text` and removes one pair of surrounding quotes, which `docker run --env-file` and cmd.exe pass through. */
export function unquote(text: string): string {
  const trimmed = text.trim()
  const match = /^"([^"]*)"$|^'([^']*)'$/.exec(trimmed)
  return match === null ? trimmed : (match[1] ?? match[2] ?? '').trim()
}

/** Formats a size exactly: `1.5 MiB`, `64 KiB`, `17 bytes`. */
export function formatBytes(count: number): string {
  for (const [unit, size] of Object.entries(SHOWN_SIZE_UNITS)) {
    if (count >= size && (count * 2) % size === 0) return `${count / size} ${unit}`
  }
  return `${count} bytes`
}

function spellings<T>(value: T, ...names: readonly string[]): [string, T][] {
  return names.map((name) => [name, value])
}
