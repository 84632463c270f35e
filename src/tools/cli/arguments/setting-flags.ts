// Declares a node's settings as command-line options and resolves them together with the process's environment and
// files.

import { closeSync, openSync, readSync } from 'node:fs'
import { hostname } from 'node:os'
import { Option, type Command } from 'commander'
import { UsageError } from '../../command/exit-status.ts'
import { defaultMemoryBudget } from '../../../support/config/memory-default.ts'
import { resolveConfig, type Configuration } from '../../../support/config/resolve.ts'
import { SETTINGS, type Setting, type SettingKind, type SettingName } from '../../../support/config/settings.ts'
import type { Violation } from '../../../support/config/sources.ts'
import { decodeText } from '../../../support/config/text-file.ts'
import { formatBytes } from '../../../support/config/units.ts'
import { machineMemory } from '../../../server/io/machine-memory.ts'
import { warn, type CommandIo } from '../terminal/command-io.ts'
import { integer } from './flag-values.ts'
import { nodeFlags } from '../connection/node-command.ts'
import { hideValuesInUsageErrors } from './usage-errors.ts'

/**
 * The limit for a config file or a `_FILE` value. It keeps a wrong path, such as a device's, from exhausting memory.
 */
const FILE_BYTES_MAX = 4 * 2 ** 20

const PLACEHOLDERS: Readonly<Record<SettingKind, string>> = {
  text: '<text>',
  enum: '<text>',
  integer: '<number>',
  number: '<number>',
  bytes: '<size>',
  duration: '<time>',
  boolean: '[boolean]',
  list: '<list>',
}

/** The help lists these first. */
const USUAL: readonly SettingName[] = [
  'name',
  'host',
  'port',
  'peerHost',
  'peerPort',
  'advertise',
  'data',
  'join',
  'expect',
  'respPort',
]

export function addSettingFlags(command: Command): Command {
  for (const setting of SETTINGS) {
    const description = `${setting.description}${defaultOf(setting)} [${setting.env}]`
    const option = new Option(`${setting.flag} ${PLACEHOLDERS[setting.kind]}`, description)
    if (USUAL.includes(setting.name)) option.helpGroup('Usual options:')
    if (setting.kind === 'list') option.argParser<string[] | undefined>((text, earlier = []) => [...earlier, text])
    command.addOption(option)
  }
  return hideValuesInUsageErrors(command)
    .option('--config <path>', 'a JSON file of settings [QUORATE_CONFIG]')
    .option(
      '--memory-shared-by <nodes>',
      'nodes that share the memory of this machine or container; divides the default of --memory-bytes-max',
      integer(1, 1000),
    )
}

/**
 * Resolves the settings from the options, the environment and the config file. Throws a CommandError that lists every
 * violation. The caller reports the doubts (warnings about valid but unlikely values), because a node logs them.
 */
export function configurationOf(command: Command, io: CommandIo): Configuration {
  const given = new Map<string, unknown>(Object.entries(command.opts()))
  const flags: Partial<Record<SettingName, string | boolean>> = {}
  const warnings: string[] = []
  for (const { name, flag } of SETTINGS) {
    const values: unknown[] = [given.get(name)].flat()
    const value = values.at(-1)
    if (typeof value === 'string' || typeof value === 'boolean') flags[name] = value
    if (values.length > 1)
      warnings.push(`${flag} is given ${values.length} times and only the last one counts; separate items with commas`)
  }
  const { config, memorySharedBy = 1 } = command.opts<{ readonly config?: string; readonly memorySharedBy?: number }>()
  const outcome = resolveConfig({
    flags,
    env: io.env,
    configFile: config ?? (io.env['QUORATE_CONFIG'] || null),
    readText: (path, encoding) => (encoding === 'utf8' ? readBytes(path).toString() : decodeText(readBytes(path))),
    hostname: hostname(),
    workingDirectory: workingDirectory(),
    memoryLimit: { ...machineMemory(), nodes: memorySharedBy },
  })
  if (outcome.type === 'ok') {
    for (const warning of warnings) warn(io, warning)
    return outcome.configuration
  }
  throw refusalOf(outcome.violations, command)
}

/** The error that ends a command whose settings cannot be used. */
export function refusalOf(violations: readonly Violation[], command: Command): UsageError {
  const heading =
    violations.length === 1 ? 'A setting cannot be used:' : `${violations.length} settings cannot be used:`
  const lines = [heading, ...violations.map((violation) => `  ${violation.message}`)]
  return new UsageError(lines.join('\n'), nodeFlags(command).json ? { violations } : undefined)
}

/** Returns `/` if the working directory has been deleted. A node whose paths are absolute can still run then. */
function workingDirectory(): string {
  try {
    return process.cwd()
  } catch {
    return '/'
  }
}

/** Reads to the end instead of trusting the file's size, because the path may name a pipe. */
function readBytes(path: string): Buffer {
  const file = openSync(path, 'r')
  try {
    const buffer = Buffer.allocUnsafeSlow(FILE_BYTES_MAX + 1)
    let length = 0
    while (length <= FILE_BYTES_MAX) {
      const count = readSync(file, buffer, length, buffer.length - length, null)
      if (count === 0) return buffer.subarray(0, length)
      length += count
    }
    throw new Error(`larger than ${formatBytes(FILE_BYTES_MAX)}`)
  } finally {
    closeSync(file)
  }
}

function defaultOf({ name, default: value, kind }: Setting): string {
  if (name === 'memoryBytesMax') {
    const { bytes, reason } = defaultMemoryBudget({ ...machineMemory(), nodes: 1 })
    return ` (default: ${formatBytes(bytes)}, ${reason ?? 'or less on a small machine or in a container'})`
  }
  if (typeof value === 'number' && kind === 'bytes') return ` (default: ${formatBytes(value)})`
  if (typeof value === 'number' && kind === 'duration') return ` (default: ${value} ms)`
  return typeof value === 'string' || typeof value === 'number' ? ` (default: ${value})` : ''
}
