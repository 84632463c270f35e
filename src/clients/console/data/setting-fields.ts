// Converts between the values of bucket settings and the texts of their fields. Errors name a field by its label.

import { type SettingName, SETTINGS } from '../../../core/membership/bucket-settings.ts'
import { SETTING_TEXTS } from '../../../core/membership/setting-texts.ts'
import { parseDuration, parseSize } from '../../../support/config/units.ts'

/** Largest first. */
const SIZES = { TiB: 2 ** 40, TB: 1e12, GiB: 2 ** 30, GB: 1e9, MiB: 2 ** 20, MB: 1e6, KiB: 2 ** 10, kB: 1e3 }
const SECONDS = { d: 86_400, h: 3600, m: 60 }

export function labelOf(name: SettingName): string {
  return `“${SETTING_TEXTS[name].field?.label ?? name}”`
}

/** An amount gets the largest unit in which it is a whole number, so the text is exact. */
export function fieldText(name: SettingName, value: string | number | boolean | null): string {
  if (typeof value !== 'number' || value === 0) return String(value ?? '')
  const { kind, unitMs } = SETTINGS[name].type
  const units: Readonly<Record<string, number>> = kind === 'size' ? SIZES : unitMs === 1000 ? SECONDS : {}
  const [unit, size] = Object.entries(units).find(([, one]) => value % one === 0) ?? ['', 1]
  return `${value / size}${unit}`
}

/** An empty field stands for the default. Throws if the text is not a value of the setting. */
export function fieldValue(name: SettingName, typed: string): unknown {
  const { type, default: byDefault } = SETTINGS[name]
  const { kind, words, range, isWhole, unitMs = 1 } = type
  const text = typed.trim()
  if (text === '') return byDefault
  if (kind === 'flag') return text === 'true'
  if (range === undefined || words?.includes(text)) return text
  if (type.accepts(null) && text.toLowerCase() === 'none') return null

  const parsers = { size: () => parseSize(text) ?? NaN, duration: () => (parseDuration(text, unitMs) ?? NaN) / unitMs }
  const amount = kind === 'size' || kind === 'duration' ? parsers[kind]() : Number(text)
  const { minimum = 0, exclusiveMinimum = -1, maximum } = range
  const isInRange = amount >= minimum && amount > exclusiveMinimum && amount <= maximum
  if (isInRange && (!isWhole || Number.isInteger(amount))) return amount
  const [least, most] = [fieldText(name, minimum), fieldText(name, maximum)]
  const span = exclusiveMinimum === 0 ? `above 0 and up to ${most}` : `from ${least} to ${most}`
  if (kind === 'size') throw new Error(`${labelOf(name)} must be a size of at least ${least}, such as 512MiB.`)
  if (kind === 'duration') throw new Error(`${labelOf(name)} must be a duration ${span}, such as 30s.`)
  throw new Error(`${labelOf(name)} must be a ${isWhole ? 'whole ' : ''}number ${span}.`)
}
