// Decides the effective settings: the source with the highest precedence wins, and all errors are reported together.
// The result is valid, complete and frozen, and records where each value came from.

import Value from 'typebox/value'
import { parseAddress } from './address.ts'
import { invalidValue, sourceOf } from './diagnostics.ts'
import { addressDoubts } from './doubts/addresses.ts'
import type { Doubt } from './doubts/doubt.ts'
import { literalDoubts } from './doubts/literals.ts'
import { quantityDoubts } from './doubts/quantities.ts'
import { unusedDoubts } from './doubts/unused.ts'
import { defaultMemoryBudget } from './memory-default.ts'
import { parseValue } from './parse-value.ts'
import { rulesBroken } from './rules.ts'
import { SETTINGS, SettingsSchema, type Setting, type SettingName, type Settings } from './settings.ts'
import { collect, type Candidate, type ConfigInput, type Provenance, type Violation } from './sources.ts'

export interface Configuration {
  readonly settings: Settings
  readonly provenance: Readonly<Record<SettingName, Provenance>>
  /** The settings that are valid but can hardly be meant. */
  readonly doubts: readonly Doubt[]
  /** The settings of placement that no source gives. Their defaults leave a member's own as it is. */
  readonly omitted: readonly ('weight' | 'zone')[]
}

export type ConfigOutcome =
  | { readonly type: 'ok'; readonly configuration: Configuration }
  | { readonly type: 'violations'; readonly violations: readonly Violation[] }

const DEFAULT: Provenance = { source: 'default', from: 'default' }
const PRECEDENCE = ['flag', 'env', 'file', 'default']
const DOUBT_RULES = [literalDoubts, addressDoubts, quantityDoubts, unusedDoubts]
const PEER_PORT_DEFAULT = 7481
/** The port setting that a listen address sets when it is written as `host:port`. */
const PORT_OF: Partial<Record<SettingName, SettingName>> = { host: 'port', peerHost: 'peerPort' }

export function resolveConfig(input: ConfigInput): ConfigOutcome {
  const { candidates, violations: unknown } = collect(input)
  const violations = [...unknown]
  const values = new Map<SettingName, unknown>()
  const provenance = new Map<SettingName, Provenance>()
  const winners: Candidate[] = []
  // An overridden value is validated too: it is a mistake that takes effect as soon as the override is removed.
  for (const candidate of candidates) {
    const { setting } = candidate
    const value = parseValue(setting, candidate.given)
    if (!Value.Check(setting.schema, value)) violations.push(invalidValue(candidate, candidates))
    else if (!values.has(setting.name)) {
      values.set(setting.name, value)
      provenance.set(setting.name, candidate.provenance)
      winners.push(candidate)
    }
  }
  for (const winner of winners) violations.push(...takeListenPort(winner, values, provenance))
  for (const setting of SETTINGS) {
    if (values.has(setting.name)) continue
    const { value, from } = defaultOf(setting, input, values)
    values.set(setting.name, value)
    provenance.set(setting.name, { source: 'default', from })
  }
  violations.push(...chooseStorage(values, provenance))
  // The ring keeps replicas apart by zone. This applies to one process too, so that lowering the number keeps the zone.
  if (values.get('zone') === null && provenance.get('processes')?.source !== 'default') {
    values.set('zone', values.get('name'))
    provenance.set('zone', {
      source: 'default',
      from: 'default (the name, since processes is set; a member keeps its own)',
    })
  }

  const settings: unknown = Object.fromEntries(values)
  if (!Value.Check(SettingsSchema, settings)) {
    // Only a candidate's value can be invalid here, and that has been reported.
    return { type: 'violations', violations }
  }
  const complete: Settings = { ...settings, join: settings.join.map(withPeerPort) }
  violations.push(...rulesBroken(complete))
  if (violations.length > 0) return { type: 'violations', violations }
  const sources = Object.fromEntries(provenance) as Record<SettingName, Provenance> // one for each setting, see above
  const { env, workingDirectory = '/' } = input
  const doubts = DOUBT_RULES.flatMap((rule) => rule({ settings: complete, candidates, winners, env, workingDirectory }))
  const omitted = (['weight', 'zone'] as const).filter((name) => sources[name].source === 'default')
  return {
    type: 'ok',
    configuration: Object.freeze({ settings: freeze(complete), provenance: Object.freeze(sources), doubts, omitted }),
  }
}

/** `--host a:9000` also sets `port`, with the precedence of its own source. */
function takeListenPort(
  candidate: Candidate,
  values: Map<SettingName, unknown>,
  provenance: Map<SettingName, Provenance>,
): Violation[] {
  const name = PORT_OF[candidate.setting.name]
  if (name === undefined || typeof candidate.given !== 'string') return []
  const port = parseAddress(candidate.given)?.port ?? null
  if (port === null) return []
  const other = provenance.get(name) ?? DEFAULT
  if (other.source === candidate.provenance.source && values.get(name) !== port) {
    const message = `${sourceOf(candidate)} names port ${port}, but ${name} is ${String(values.get(name))} (${other.from}); give the port once`
    return [{ setting: name, message }]
  }
  if (PRECEDENCE.indexOf(candidate.provenance.source) < PRECEDENCE.indexOf(other.source)) {
    values.set(name, port)
    provenance.set(name, candidate.provenance)
  }
  return []
}

/** `values` has every setting that comes before this one in `SETTINGS`. */
function defaultOf(
  setting: Setting,
  input: ConfigInput,
  values: ReadonlyMap<SettingName, unknown>,
): { readonly value: unknown; readonly from: string } {
  if (setting.name === 'peerEncryption') return { value: defaultPeerEncryption(values), from: DEFAULT.from }
  if (setting.name === 'name') return { value: defaultName(input.hostname), from: DEFAULT.from }
  if (setting.name === 'weight' || setting.name === 'zone')
    return { value: setting.default, from: `${DEFAULT.from} (a member keeps its own)` }
  if (setting.name !== 'memoryBytesMax') return { value: structuredClone(setting.default), from: DEFAULT.from }
  const { bytes, reason } = defaultMemoryBudget(input.memoryLimit)
  return { value: bytes, from: reason === null ? DEFAULT.from : `${DEFAULT.from} (${reason})` }
}

function defaultPeerEncryption(values: ReadonlyMap<SettingName, unknown>): Settings['peerEncryption'] {
  const secrets = values.get('secret')
  const hasSecret = Array.isArray(secrets) && secrets.length > 0
  return hasSecret && values.get('secretRollout') === 'off' ? 'required' : 'preferred'
}

/** `data` and `memory` are one choice: the source with the higher precedence makes it. */
function chooseStorage(values: Map<SettingName, unknown>, provenance: Map<SettingName, Provenance>): Violation[] {
  const from = (name: SettingName): Provenance => provenance.get(name) ?? DEFAULT
  if (values.get('memory') === true && values.get('data') !== null) {
    const memory = PRECEDENCE.indexOf(from('memory').source)
    const data = PRECEDENCE.indexOf(from('data').source)
    if (memory === data) {
      const message = `${from('memory').from} asks for memory alone and ${from('data').from} for a data directory; choose one`
      return [{ setting: 'memory', message }]
    }
    const loser: SettingName = memory < data ? 'data' : 'memory'
    const winner: SettingName = memory < data ? 'memory' : 'data'
    values.set(loser, loser === 'data' ? null : false)
    provenance.set(loser, from(winner))
  }
  if (values.get('memory') !== true && values.get('data') === null) {
    values.set('data', `./.quorate/${String(values.get('name'))}`)
  }
  return []
}

/** A host name may contain characters that a member's name may not. */
function defaultName(hostname: string): string {
  const name = hostname.replace(/[^A-Za-z0-9._-]/g, '-').replace(/^[^A-Za-z0-9]+/, '')
  return name.slice(0, 63) || 'node'
}

function withPeerPort(address: string): string {
  return /:\d+$/.test(address) ? address : `${address}:${PEER_PORT_DEFAULT}`
}

function freeze(settings: Settings): Settings {
  for (const value of Object.values(settings)) if (Array.isArray(value)) Object.freeze(value)
  return Object.freeze(settings)
}
