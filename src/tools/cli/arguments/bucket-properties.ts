// The `property=value` arguments of `quorate bucket`: their names, spellings and completions.

import type { Command } from 'commander'
import {
  type BucketSettings,
  PRESETS,
  SETTING_NAMES,
  settingNamed,
  SETTINGS,
  settingsWhere,
} from '../../../core/membership/bucket-settings.ts'
import { parseBoolean, parseDuration, parseSize, unquote } from '../../../support/config/units.ts'
import { BUCKET_SETTING_SEPARATORS, meantName, namesFor, plainName } from '../../../support/spelling/match.ts'
import { SYNONYMS } from '../../../support/spelling/synonyms.ts'
import { UsageError } from '../../command/exit-status.ts'
import { quote } from '../../command/text.ts'
import { type CommandIo, warn } from '../terminal/command-io.ts'

export const PROPERTIES: readonly string[] = [...SETTING_NAMES, 'preset']

const MODES: Readonly<Record<BucketSettings['conflict'], string>> = {
  siblings: 'keeps concurrent writes side by side, for you to merge (the default)',
  lww: 'the last write wins; "--preset cache" adds eviction',
  atomic: 'linearizable, with exact conditions, locks and transactions',
  counter: 'numbers, in which every increment counts',
  set: 'sets of strings, which merge element by element',
  map: 'objects, which merge field by field',
}

export const MODES_HELP: string = [
  '\nModes, set with mode= or conflict= before the first write:',
  ...Object.entries(MODES).map(([name, meaning]) => `  ${name.padEnd(9)} ${meaning}`),
  '\nExample: quorate bucket prefs mode=lww ttl=30d',
].join('\n')

const WITH_WORDS = ['choice', 'level', 'flag'].flatMap((kind) => settingsWhere(({ type }) => type.kind === kind))
const CHOICES = {
  conflict: Object.keys(MODES),
  mode: Object.keys(MODES),
  preset: Object.keys(PRESETS),
  ...Object.fromEntries(WITH_WORDS.map((name) => [name, SETTINGS[name].type.words ?? []])),
}

/** Every `property=value` whose value is one of a few words. */
export const PROPERTY_CHOICES: readonly string[] = Object.entries(CHOICES).flatMap(([name, values]) =>
  values.map((value) => `${name}=${value}`),
)

export function propertyOf(spelling: string): string | undefined {
  const plain = plainName(spelling, BUCKET_SETTING_SEPARATORS)
  return namesFor(plain, SYNONYMS.bucketSetting)[0] ?? PROPERTIES.find((known) => known.toLowerCase() === plain)
}

/** Answers an unknown option that names a property, such as `--conflict lww`, with the right spelling. */
export function suggestPropertiesForOptions(command: Command): void {
  const outputError = command.configureOutput().outputError?.bind(null)
  const withSuggestion = (text: string): string => {
    const [error, word = '', name = '', inline] = /^error: unknown option '(--?([\w-]+)(?:=(.*))?)'/.exec(text) ?? []
    const isNearAnOption = text.includes('Did you mean')
    const nearProperty = isNearAnOption ? undefined : meantName(name, PROPERTIES)
    const meant = propertyOf(name) === undefined ? nearProperty : name
    if (meant === undefined) return text
    const next = command.args[command.args.indexOf(word) + 1]
    const value = inline ?? (next === undefined || next.startsWith('-') ? '<value>' : next)
    return `${error}\n(Did you mean ${meant}=${value}? A property takes no dashes.)`
  }
  command.configureOutput({ outputError: (text, write) => outputError?.(withSuggestion(text), write) })
}

export function parseChanges(pairs: readonly string[], io: CommandIo): Record<string, unknown> {
  const changes: Record<string, unknown> = {}
  for (const pair of pairs) {
    const [, given = '', text = ''] = /^([^=]*)=(.*)$/s.exec(pair) ?? []
    const name = propertyOf(given)
    if (name === undefined) {
      const problem = given === '' ? `${quote(pair)} is not property=value` : `there is no property ${quote(given)}`
      const choices = PROPERTY_CHOICES.filter((choice) => choice.endsWith(`=${pair}`))
      const meant = meantName(given, PROPERTIES) ?? choices.join(' or ')
      const advice = meant === '' ? `the properties are ${PROPERTIES.join(', ')}` : `did you mean ${meant}?`
      throw new UsageError(`${problem}; ${advice}`)
    }
    if (name in changes) warn(io, `${name} is given more than once; only the last value is used`)
    changes[name] = parseProperty(name, text)
  }
  return changes
}

/** Converts known spellings. Other text is passed on for the node to validate. */
export function parseProperty(name: string, given: string): unknown {
  const text = unquote(given).toLowerCase()
  const type = settingNamed(name)?.type
  if (type?.kind === 'flag') return parseBoolean(text) ?? text
  if (/^-?(\d+|\d*\.\d+)$/.test(text)) return Number(text)
  const isNone = text === 'none' || text === 'null'
  if (isNone && type?.accepts(null)) return null
  if (type?.kind === 'size') {
    const bytes = isNone ? 0 : parseSize(text)
    if (bytes !== null) return bytes
    throw new UsageError(`${name} must be a size such as 512MiB or 4GB, or none (got ${quote(text)})`)
  }
  if (type?.unitMs === undefined) return text
  const ms = isNone ? 0 : parseDuration(text)
  if (ms !== null) return ms / type.unitMs
  throw new UsageError(`${name} must be a duration such as 90s or 7d, or none (got ${quote(text)})`)
}
