// Bucket settings as callers write them.

import {
  DEFAULT_BUCKET,
  FIXED_SETTINGS,
  FREE_SETTINGS,
  PRESETS,
  type SettingName,
  settingNamed,
} from '../../../core/membership/bucket-settings.ts'
import { BUCKET_SETTING_SEPARATORS, plainName } from '../../../support/spelling/match.ts'
import { invalid, isTemporalDuration, millisecondsOf, shown } from '../arguments.ts'
import { ConflictError } from '../errors/errors.ts'
import { type Fields, isRecord } from '../operations.ts'
import type { BucketSettings } from '../api/types.ts'

/** A node leaves some settings out of its answer. This fails to compile if the public type and the table disagree. */
const DEFAULTS: Fields = DEFAULT_BUCKET satisfies Required<BucketSettings> & Pick<BucketSettings, SettingName>
const SETTING_NAMES: readonly string[] = [...FIXED_SETTINGS, ...FREE_SETTINGS, 'preset']
export const SETTINGS_BY_PRESET: ReadonlyMap<unknown, Fields> = new Map(Object.entries(PRESETS))

/** Converts the spellings of `quorate bucket` to those of a node's answer, so that they can be compared. */
export function canonicalSettings(given: unknown): Fields {
  if (!isRecord(given)) throw invalid(`the settings must be an object (got ${shown(given)})`)
  const entries = Object.entries(given).filter(([, value]) => value !== undefined)
  return Object.fromEntries(
    entries.map(([spelling, raw]) => {
      const plain = plainName(spelling, BUCKET_SETTING_SEPARATORS)
      const name = plain === 'ttl' ? 'ttlSeconds' : SETTING_NAMES.find((known) => known.toLowerCase() === plain)
      const value = isTemporalDuration(raw) ? `${Math.round(millisecondsOf(raw, 1))}ms` : raw
      // JSON would drop a function, and turn NaN into null, which means no limit.
      if (Number.isNaN(value) || (value !== null && !['string', 'number', 'boolean'].includes(typeof value)))
        throw invalid(`the setting ${shown(spelling)} cannot be ${shown(value)}`)
      if (name === undefined) return [spelling, value]
      return [name, typeof value === 'string' ? valueOf(name, value.trim().toLowerCase()) : value]
    }),
  )
}

function valueOf(name: string, text: string): unknown {
  const type = settingNamed(name)?.type
  if (type?.kind === 'flag')
    return /^(true|\??1|yes|on)$/.test(text) || (/^(false|\??0|no|off)$/.test(text) ? false : text)
  if (/^(\d+|\d*\.\d+)$/.test(text)) return Number(text)
  const isNone = text === 'none' || text === 'null'
  if (isNone && type?.accepts(null)) return null
  if (type?.unitMs === undefined) return text
  const ms = isNone ? 0 : Math.round(millisecondsOf(text, 1))
  return Number.isNaN(ms) ? text : ms / type.unitMs
}

/** Validates settings as a node would. They are not sent, because the bucket already exists. */
export function checkSettingNames(settings: Fields, existing: Fields): void {
  const unknown = Object.keys(settings).find((name) => !SETTING_NAMES.includes(name) && !(name in existing))
  if (unknown !== undefined)
    throw invalid(`unknown setting ${shown(unknown)}; use any of: ttl, ${SETTING_NAMES.join(', ')}`, 'unknown-property')
  const { preset } = settings
  if (preset !== undefined && !SETTINGS_BY_PRESET.has(preset))
    throw invalid(
      `preset must be one of: ${[...SETTINGS_BY_PRESET.keys()].join(', ')} (got ${shown(preset)})`,
      'bad-body',
    )
}

/** Validates the settings, and throws if a fixed one differs from the existing bucket's. */
export function checkAgainstExisting(bucket: string, settings: Fields, existing: Fields): void {
  checkSettingNames(settings, existing)
  const { preset } = settings
  const wanted = { ...SETTINGS_BY_PRESET.get(preset), ...settings }
  const actual = { ...DEFAULTS, ...existing }
  const name = FIXED_SETTINGS.find((one) => one in wanted && wanted[one] !== actual[one])
  if (name === undefined) return
  const found = `bucket ${shown(bucket)} has ${name}=${String(actual[name])}, not ${String(wanted[name])}`
  const message = `${found}; that setting is fixed, so use another bucket or delete this one first`
  throw new ConflictError('bucket-fixed', message, { outcome: 'not-applied' })
}

/** Describes each requested setting that the existing bucket does not have. */
export function unappliedSettings({ preset, ...settings }: Fields, existing: Fields): string[] {
  const actual = { ...DEFAULTS, ...existing }
  return Object.entries({ ...SETTINGS_BY_PRESET.get(preset), ...settings })
    .filter(([name, wanted]) => comparable(wanted) !== comparable(actual[name]))
    .map(([name, wanted]) => `${name} at ${shown(actual[name])} instead of ${shown(wanted)}`)
}

/** Converts the level `one` or a size to a number. `4G` and `4GiB` are binary, and `4GB` is decimal. */
function comparable(value: unknown): unknown {
  if (value === 'one') return 1
  const size = typeof value === 'string' ? /^([\d.]+) ?(?:([kmgtp])(i?b?)|b|bytes?)$/.exec(value) : null
  if (size === null) return value
  const [, amount, prefix, suffix] = size
  return Math.round(Number(amount) * (suffix === 'b' ? 1000 : 1024) ** ' kmgtp'.indexOf(prefix ?? ' '))
}
