// Collects what the flags, the environment and the config file say about each setting. It reports unknown names and
// unreadable files; `resolve.ts` validates the values. The caller supplies the function that reads files.

import { codeOf, messageOf } from '../../errors.ts'
import type { MemoryLimit } from './memory-default.ts'
import { quote, showPath } from './messages.ts'
import { SETTINGS, type Setting, type SettingName } from './settings.ts'
import { HOME, straySyntaxOf } from './stray-syntax.ts'
import { meantName } from '../spelling/match.ts'
import { SYNONYMS } from '../spelling/synonyms.ts'
import { parseJson } from './text-file.ts'
import { unquote } from './units.ts'

export type SourceKind = 'flag' | 'env' | 'file' | 'default'

export interface Provenance {
  readonly source: SourceKind
  /** `--port`, `QUORATE_PORT`, `QUORATE_SECRET_FILE=/run/secrets/quorate`, `quorate.json`, `default`. Safe to print. */
  readonly from: string
}

/** One error. `message` names the source, is safe to print and never shows a secret. */
export interface Violation {
  readonly setting: string
  readonly message: string
}

/** What one source says about one setting. */
export interface Candidate {
  readonly setting: Setting
  readonly provenance: Provenance
  /** Text, or any JSON value from the config file. */
  readonly given: unknown
  /**
   * Whether messages must not show `given`. That holds for every `_FILE` variable, which may name a secret's file by
   * mistake.
   */
  readonly confidential: boolean
  /** Whether the config file has the field more than once. `given` is then the last value. */
  readonly isRepeated?: boolean
}

export interface ConfigInput {
  /** By setting name; text, or true for a switch without a value. */
  readonly flags: Readonly<Partial<Record<SettingName, string | boolean>>>
  readonly env: Readonly<Record<string, string | undefined>>
  /** Path of the config file (`--config`, else QUORATE_CONFIG), or null. */
  readonly configFile: string | null
  /** Reads a whole file, as UTF-8 or in the encoding that `decodeText` detects. Throws the system's error. */
  readonly readText: (path: string, encoding: 'utf8' | 'detect') => string
  /** The default node name. */
  readonly hostname: string
  /** The directory at which relative paths start. Only warnings use it. */
  readonly workingDirectory?: string
  readonly memoryLimit?: MemoryLimit
}

export interface Collected {
  /** In order of precedence. */
  readonly candidates: readonly Candidate[]
  readonly violations: readonly Violation[]
}

const ENV_PREFIX = 'QUORATE_'
const FILE_SUFFIX = '_FILE'
/** Variables that client commands and tests read. They are not settings of a node. */
const OTHER_ENV = [
  'QUORATE_URL',
  'QUORATE_TOKEN',
  'QUORATE_TOKEN_FILE',
  'QUORATE_TLS_CA',
  'QUORATE_PROXY',
  'QUORATE_CONFIG',
  'QUORATE_SEED',
]
const OTHER_ENV_PREFIX = 'QUORATE_TEST_'

/** What one flag, variable or field of the config file says. Null if it says nothing about a setting. */
type Entry = Candidate | Violation | null

export function collect(input: ConfigInput): Collected {
  const env = ownVariables(input.env)
  const entries = [
    SETTINGS.map((setting) => fromFlag(setting, input)),
    SETTINGS.map((setting) => fromEnvironment(setting, env, input)),
    [...env.keys()].toSorted().map(checkVariableName),
    fromConfigFile(input),
  ].flat()
  return {
    candidates: entries.filter((entry) => entry !== null && 'given' in entry),
    violations: entries.filter((entry) => entry !== null && 'message' in entry),
  }
}

function fromFlag(setting: Setting, input: ConfigInput): Entry {
  const given = input.flags[setting.name]
  if (given === undefined) return null
  return found(setting, { source: 'flag', from: setting.flag }, typeof given === 'string' ? given.trim() : given)
}

function ownVariables(env: ConfigInput['env']): Map<string, string> {
  const own = new Map<string, string>()
  for (const [name, value = ''] of Object.entries(env)) {
    if (name.startsWith(ENV_PREFIX) && !isServiceLink(name, value)) own.set(name, value)
  }
  return own
}

/** `…_SERVICE_HOST`, `…_SERVICE_PORT`, `…_SERVICE_PORT_<port name>`, and `…_PORT_7480_TCP` with its three parts. */
const LINK_NAME = /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/
/** `…_PORT` holds a URL when it is injected, and a number when it is a setting. */
const LINK_URL = /^(tcp|udp|sctp):\/\//

/**
 * Whether Kubernetes has injected the variable, as it does in every pod for each Service of its namespace. A Service
 * named `quorate` or `quorate-peer` produces names that start with `QUORATE_`, two of which are also settings.
 */
function isServiceLink(name: string, value: string): boolean {
  return LINK_NAME.test(name) || (name.endsWith('_PORT') && LINK_URL.test(value))
}

function fromEnvironment(setting: Setting, env: ReadonlyMap<string, string>, input: ConfigInput): Entry {
  const fileVariable = setting.env + FILE_SUFFIX
  const text = env.get(setting.env) ?? ''
  const path = env.get(fileVariable) ?? ''
  // An empty variable counts as unset, because a Compose file cannot leave one out.
  const hasText = text !== '' && (setting.verbatim || !isEmptyQuotes(text))
  if (path === '' || isEmptyQuotes(path))
    return hasText ? found(setting, { source: 'env', from: setting.env }, text.trim()) : null
  if (hasText) return failed(setting.name, `${setting.env} and ${fileVariable} are both set; set one of them`)
  if (setting.isFile) return found(setting, { source: 'env', from: fileVariable }, path.trim())

  let content: string
  try {
    // A secret may be random bytes, which can start like UTF-16.
    content = readFile(input, path, setting.secret ? 'utf8' : 'detect').trim()
  } catch (error) {
    // The variable may hold the secret itself instead of a path.
    const file = setting.secret && !looksLikePath(path) ? 'the file that it names' : showPath(path)
    return failed(setting.name, `${fileVariable}: ${file} cannot be read (${reason(error)})${hintOnPath(path)}`)
  }
  // An empty file is an error, unlike an empty variable: a node without its secret would accept any peer.
  if (content === '') return failed(setting.name, `${fileVariable}: ${showPath(path)} is empty`)
  return {
    ...found(setting, { source: 'env', from: `${fileVariable}=${showPath(path)}` }, content),
    confidential: true,
  }
}

function checkVariableName(name: string): Entry {
  const suffix = name.endsWith(FILE_SUFFIX) ? FILE_SUFFIX : ''
  const stem = name.slice(0, name.length - suffix.length)
  const variables = SETTINGS.map(({ env }) => env)
  if (variables.includes(stem) || [...variables, ...OTHER_ENV].includes(name) || name.startsWith(OTHER_ENV_PREFIX))
    return null
  // The name of a line such as `QUORATE_SECRET: abc=` holds the value.
  const [word = ''] = /^[\w.-]*/.exec(name) ?? []
  if (word !== name) {
    const cause = `${word} is followed by ${quote(name.charAt(word.length))} in the name of a variable`
    return failed(word, `${cause}; write ${word}=VALUE, without spaces or quotes around the name`)
  }
  const known = [...variables, 'QUORATE_CONFIG'].map((variable) => variable.slice(ENV_PREFIX.length))
  const near = meantName(stem.slice(ENV_PREFIX.length), known, SYNONYMS.setting)
  const takesSuffix = near !== undefined && variables.includes(ENV_PREFIX + near) && !near.endsWith(FILE_SUFFIX)
  const meant = near === undefined ? undefined : ENV_PREFIX + near + (takesSuffix ? suffix : '')
  return failed(showPath(name), `${showPath(name)} is set, but there is no such setting${advice(meant)}`)
}

function fromConfigFile(input: ConfigInput): Entry | Entry[] {
  const path = input.configFile
  if (path === null || isEmptyQuotes(path)) return null
  const file = showPath(path)
  let text: string
  try {
    text = readFile(input, path, 'detect')
  } catch (error) {
    if (/^\W*\{/.test(path))
      return failed('config', '--config and QUORATE_CONFIG take the path of a JSON file, not the JSON itself')
    return failed('config', `${file} cannot be read (${reason(error)})${hintOnPath(path)}`)
  }
  if (text.trim() === '') return failed('config', `${file} is empty; a config file without settings holds {}`)
  const json = parseJson(text)
  if (json.type === 'syntax-error') {
    return failed(
      'config',
      `${file} is not JSON: syntax error at line ${json.line}, column ${json.column} (names and text need double quotes; comments and trailing commas are not allowed)`,
    )
  }
  const { value } = json
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return failed('config', `${file} is not a JSON object`)
  return Object.entries(value).map(([key, given]) => fromProperty(file, text, key, given))
}

function fromProperty(file: string, text: string, key: string, given: unknown): Entry {
  if (key === '$schema') return null
  const setting = SETTINGS.find(({ name }) => name === key)
  if (setting !== undefined) {
    // Inside a JSON string, the closing quote would follow a backslash.
    const isRepeated = text.split(new RegExp(`"${key}"\\s*:`)).length > 2
    return { ...found(setting, { source: 'file', from: file }, given), isRepeated }
  }
  const names = SETTINGS.map(({ name }) => name)
  const meant = meantName(key.replace(ENV_PREFIX, ''), names, SYNONYMS.setting)
  return failed(showPath(key), `${file}: there is no setting ${quote(key)}${advice(meant)}`)
}

/** Tries the path as given, then without the quotes and white space that an env file leaves around it. */
function readFile(input: ConfigInput, path: string, encoding: 'utf8' | 'detect'): string {
  try {
    return input.readText(path, encoding)
  } catch (error) {
    if (unquote(path) === path) throw error
    return input.readText(unquote(path), encoding)
  }
}

function isEmptyQuotes(text: string): boolean {
  return /^(""|'')$/.test(text.trim())
}

function looksLikePath(text: string): boolean {
  return /^(~|\.{0,2})\/[\w./-]+$|^[\w./-]+\.[a-z]{3,6}$/.test(unquote(text))
}

function hintOnPath(path: string): string {
  const stray = HOME.test(unquote(path)) ? 'starts with a home directory that no shell has expanded' : null
  const cause = stray ?? straySyntaxOf(unquote(path))
  return cause === null ? '' : `; the path ${cause}`
}

function advice(meant: string | undefined): string {
  if (meant !== undefined && /auth_?file$/i.test(meant))
    return ` (did you mean ${meant}? It names the file that "quorate token create" writes)`
  return meant === undefined ? ' ("quorate start --help" lists the settings)' : ` (did you mean ${meant}?)`
}

function reason(error: unknown): string {
  return codeOf(error) || messageOf(error)
}

function found(setting: Setting, provenance: Provenance, given: unknown): Candidate {
  return { setting, provenance, given, confidential: setting.secret || setting.isFile }
}

function failed(setting: string, message: string): Violation {
  return { setting, message }
}
