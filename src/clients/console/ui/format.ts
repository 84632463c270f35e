// Numbers, sizes, times and lists as short English text.

export function formatCount(count: number): string {
  return Math.round(count).toLocaleString('en')
}

const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })

export function formatCompact(count: number): string {
  return COMPACT.format(count)
}

export function formatRate(rate: number): string {
  return COMPACT.format(rate < 10 ? Math.round(rate * 10) / 10 : Math.round(rate))
}

export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10))
  const scaled = bytes / 1024 ** power
  return `${Number(scaled.toFixed(scaled < 10 ? 1 : 0))} ${units[power]}`
}

export function formatLatency(ms: number): string {
  return ms >= 1000 ? `${Number((ms / 1000).toPrecision(2))} s` : `${Number(ms.toPrecision(2))} ms`
}

export function formatSpan(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000))
  if (seconds < 120) return `${seconds} s`
  if (seconds < 3600) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${Number((seconds / 3600).toFixed(1))} h` : `${formatCount(seconds / 86_400)} days`
}

export function formatTime(ms: number): string {
  return new Date(ms).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'medium' })
}

export function formatShare(part: number, whole: number): string {
  const percent = whole === 0 ? 0 : (100 * part) / whole
  return percent > 0 && percent < 1 ? '<1%' : `${Math.round(percent)}%`
}

export function counted(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`
}

/** Names at most four. */
export function listed(names: readonly string[]): string {
  const shown = names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names
  return new Intl.ListFormat('en-GB').format(shown)
}

/** The names, then the verb in the form that agrees with them. */
export function subject(names: readonly string[], singular: string, plural: string): string {
  return `${listed(names)} ${names.length === 1 ? singular : plural}`
}

/** The API's messages start in lower case and have no full stop. A name at the start keeps its case. */
export function sentence(text: string): string {
  const start = text.replace(
    /^(?:the|an?|for|this|these|its|no|only|partition|deleting)(?= )/,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  )
  return /[.!?]$/.test(start) ? start : `${start}.`
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}

export const byName: (a: string, b: string) => number = new Intl.Collator('en', { numeric: true }).compare
