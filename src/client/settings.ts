// Bucket settings as callers write them. The client imports nothing of the server, so a test pins these tables to its own.

import { invalid, millisecondsOf, shown } from './arguments.ts'
import { ConflictError } from './errors.ts'
import { type Fields, isRecord } from './operations.ts'

const FIXED = ['n', 'conflict', 'durability', 'eviction']
export const SETTING_NAMES: readonly string[] = [
  ...FIXED,
  ...['r', 'w', 'sloppy', 'ttlSeconds', 'ttlJitter', 'maxBytes'],
  ...[
    'staleWhileRevalidateSeconds',
    'negativeTtlSeconds',
    'localCacheMs',
    'values',
    'ordered',
    'changesSeconds',
    'preset',
  ],
]
export const FIXED_BY_PRESET: ReadonlyMap<unknown, Fields> = new Map([
  ['sessions', { conflict: 'siblings', durability: 'durable' }],
  ['cache', { conflict: 'lww', durability: 'memory', eviction: true }],
  ['locks', { conflict: 'atomic', durability: 'durable' }],
])

/** Converts the spellings of `quorate bucket` to those that every release reads. Nodes refuse what remains invalid. */
export function canonicalSettings(given: unknown): Fields {
  if (!isRecord(given)) throw invalid(`the settings must be an object (got ${shown(given)})`)
  const entries = Object.entries(given).filter(([, value]) => value !== undefined)
  return Object.fromEntries(
    entries.map(([spelling, value]) => {
      const plain = spelling.toLowerCase().replaceAll(/[-_ ]/g, '')
      const name = plain === 'ttl' ? 'ttlSeconds' : SETTING_NAMES.find((known) => known.toLowerCase() === plain)
      if (name === undefined) return [spelling, value]
      return [name, typeof value === 'string' ? valueOf(name, value.trim().toLowerCase()) : value]
    }),
  )
}

function valueOf(name: string, text: string): unknown {
  if (name === 'sloppy' || name === 'eviction' || name === 'ordered')
    return /^(true|\??1|yes|on)$/.test(text) || (/^(false|\??0|no|off)$/.test(text) ? false : text)
  if (/^(\d+|\d*\.\d+)$/.test(text)) return Number(text)
  const isNone = text === 'none' || text === 'null'
  if (isNone && (name === 'ttlSeconds' || name === 'maxBytes')) return null
  if (!/(Seconds|Ms)$/.test(name)) return text
  const ms = isNone ? 0 : Math.round(millisecondsOf(text, 1))
  if (Number.isNaN(ms)) return text
  return name.endsWith('Ms') ? ms : ms / 1000
}

/** Validates settings as a node would. They are not sent, because the bucket already exists. */
export function checkAgainstExisting(bucket: string, settings: Fields, existing: Fields): void {
  const unknown = Object.keys(settings).find((name) => !SETTING_NAMES.includes(name) && !(name in existing))
  if (unknown !== undefined)
    throw invalid(`unknown setting ${shown(unknown)}; use any of: ttl, ${SETTING_NAMES.join(', ')}`, 'unknown-property')
  const { preset } = settings
  if (preset !== undefined && !FIXED_BY_PRESET.has(preset))
    throw invalid(`preset must be one of: ${[...FIXED_BY_PRESET.keys()].join(', ')} (got ${shown(preset)})`, 'bad-body')
  const wanted = { ...FIXED_BY_PRESET.get(preset), ...settings }
  // A node leaves `eviction` out while it is false.
  const actual: Fields = { eviction: false, ...existing }
  const name = FIXED.find((one) => one in wanted && wanted[one] !== actual[one])
  if (name === undefined) return
  const found = `bucket ${shown(bucket)} has ${name}=${String(actual[name])}, not ${String(wanted[name])}`
  const message = `${found}; that setting is fixed, so use another bucket or delete this one first`
  throw new ConflictError('bucket-fixed', message, { outcome: 'not-applied' })
}
