// Compares two sets of a bucket's settings, and describes the differences.

import { isDeepStrictEqual } from 'node:util'
import { escapeText } from '../command/text.ts'
import { DEFAULT_BUCKET, settingNamed } from '../../core/membership/bucket-settings.ts'
import { type Settings, withoutStandby } from './buckets.ts'

export interface SettingChange {
  readonly setting: string
  readonly from: unknown
  readonly to: unknown
}

/** A node omits some settings while they have their default values. */
const DEFAULTS: Settings = { ...DEFAULT_BUCKET }

/** It leaves out `standby`, which only a request that names it may change. */
export function changesBetween(before: Settings, after: Settings): SettingChange[] {
  const valueIn = (settings: Settings, name: string): unknown => settings[name] ?? DEFAULTS[name]
  return Object.keys(withoutStandby({ ...after, ...before }))
    .map((setting) => ({ setting, from: valueIn(before, setting), to: valueIn(after, setting) }))
    .filter(({ from, to }) => !isDeepStrictEqual(from, to))
}

export const isFixed = ({ setting }: SettingChange): boolean => settingNamed(setting)?.isFixed === true

/** Spells a value as `quorate bucket` takes it. */
export function textOf(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value ?? undefined) ?? 'none')
}

/**
 * Describes the changes of settings. A new bucket has no earlier values, so only its differences from the defaults are
 * named.
 */
export function describeChanges(bucket: {
  readonly isNew: boolean
  readonly changes: readonly SettingChange[]
}): string {
  const each = bucket.changes.map(({ setting, from, to }) =>
    bucket.isNew ? `${setting}=${textOf(to)}` : `${setting} from ${textOf(from)} to ${textOf(to)}`,
  )
  return escapeText(each.join(', '))
}
