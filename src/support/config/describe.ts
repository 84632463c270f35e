// Lists the effective settings and their sources for display, with secrets masked.

import { MASK } from './messages.ts'
import type { Configuration } from './resolve.ts'
import { SETTINGS, type Setting } from './settings.ts'
import type { Provenance } from './sources.ts'

export interface DescribedSetting extends Provenance {
  readonly name: string
  readonly value: unknown
}

export function describeConfig({ settings, provenance }: Configuration): DescribedSetting[] {
  return SETTINGS.map((setting) => ({
    name: setting.name,
    value: masked(setting, settings[setting.name]),
    ...provenance[setting.name],
  }))
}

/** The number of secrets stays visible, because it shows how far a rotation has come. */
function masked(setting: Setting, value: unknown): unknown {
  if (!setting.secret) return value
  return Array.isArray(value) ? value.map(() => MASK) : MASK
}
