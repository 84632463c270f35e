// Doubts about durations and sizes that were probably written with another unit in mind.

import { sourceOf } from '../diagnostics.ts'
import type { SettingName } from '../settings.ts'
import type { Candidate } from '../sources.ts'
import { formatBytes, unquote } from '../units.ts'
import type { Doubt, Reading } from './doubt.ts'

const MINUTE_MS = 60_000
/** A node's process needs more than this without any data. */
const MEMORY_BYTES_MIN = 32 * 2 ** 20

/**
 * The least number that is plausible without a unit. The range of any other setting refuses a number that is meant as
 * seconds or MiB.
 */
const BARE_NUMBER_MIN: Partial<Record<SettingName, number>> = {
  heartbeatMs: 20,
  failureTimeoutMs: 100,
  clockBoundMs: 10,
  antiEntropyIntervalMs: 100,
  drainMs: 100,
  valueBytesMax: 17,
  siblingBytesMax: 33,
  hintBytesMax: 16_385,
  snapshotBytesMax: 16_385,
}

export function quantityDoubts({ settings, winners }: Reading): Doubt[] {
  return winners.flatMap((candidate) => {
    const value = settings[candidate.setting.name]
    return typeof value === 'number' && value > 0 ? (doubtOf(candidate, value) ?? []) : []
  })
}

function doubtOf(candidate: Candidate, value: number): Doubt | null {
  const { name, kind } = candidate.setting
  const source = sourceOf(candidate)
  const text = unquote(String(candidate.given))
  const isBare = /^[\d.]+$/.test(text)
  // Whole minutes, such as 1800000, were worked out in milliseconds. `1M` may be meant as a month.
  if (name === 'removeAfter' && (isBare ? value % MINUTE_MS !== 0 : /^1\s*M$/.test(text))) {
    const unit = isBare ? 'has no unit and counts in milliseconds' : 'counts in minutes'
    return {
      message: `${source} ${unit}, so a host that is away for ${value / 1000} s is removed for good.`,
      advice: 'Write it with a unit, such as 30m, 12h or 7d, on every node.',
      isFinding: true,
    }
  }
  if (name === 'memoryBytesMax' && value < MEMORY_BYTES_MIN) {
    const message = `${source} is ${formatBytes(value)}, which is less than the process needs without any data.`
    return { message, advice: 'Write a larger size with its unit, such as 4GiB.', isFinding: false }
  }
  if (!isBare || value >= (BARE_NUMBER_MIN[name] ?? 0)) return null
  const [read, larger, same] = kind === 'bytes' ? ['bytes', 'MiB', 'B'] : ['milliseconds', 's', 'ms']
  return {
    message: `${source} has no unit, so it is read as ${value} ${read}.`,
    advice: `Add the unit, as in ${value}${larger} or ${value}${same}.`,
    isFinding: false,
  }
}
