// Builds the error about an invalid value, and the parts that it shares with the warnings of `doubts/`.

import { MASK, showPath, showValue } from './messages.ts'
import { parseItem, parseValue, splitList } from './parse-value.ts'
import type { Candidate, Violation } from './sources.ts'
import { straySyntaxOf } from './stray-syntax.ts'
import { parseSize, unquote } from './units.ts'

/** A shorter secret would occur in other values by chance. */
const SECRET_LENGTH_MIN = 4

/** `all` supplies the secrets, in case one of them was also given to another setting. */
export function invalidValue(candidate: Candidate, all: readonly Candidate[]): Violation {
  const { setting } = candidate
  const culprit = invalidItem(candidate) ?? candidate.given
  const text = typeof culprit === 'string' ? culprit : ''
  const got = mayBeSecret(text, candidate, all) ? '' : ` (got ${showValue(culprit)})`
  const hint = hintOf(candidate, text)
  return { setting: setting.name, message: `${sourceOf(candidate)} must be ${setting.expected}${got}${hint}` }
}

/** Names the likely cause of an invalid value, if there is one. */
function hintOf({ setting, given }: Candidate, culprit: string): string {
  if ((setting.address === 'listen' || setting.address === 'peer') && /^https:/i.test(unquote(culprit)))
    return '; leave out https://, because --tls-cert and --secret turn TLS on'
  if (setting.name === 'memory' && parseSize(culprit) !== null) return '; the memory budget is --memory-bytes-max'
  const stray = typeof given === 'string' ? straySyntaxOf(unquote(given)) : null
  return stray === null ? '' : `; it ${stray}`
}

/** Shows a path that was derived from `candidate`, unless it may hold a secret. */
export function shownPath(path: string, candidate: Candidate, all: readonly Candidate[]): string {
  return mayBeSecret(path, candidate, all) ? MASK : showPath(path)
}

function mayBeSecret(text: string, { confidential }: Candidate, all: readonly Candidate[]): boolean {
  return confidential || secretsOf(all).some((secret) => text.includes(secret))
}

/** `--port`, `QUORATE_PORT` or `quorate.json: port`. */
export function sourceOf({ provenance, setting }: Candidate): string {
  return provenance.source === 'file' ? `${provenance.from}: ${setting.name}` : provenance.from
}

/** Returns the first item of a list of addresses that is not an address. */
function invalidItem({ setting, given }: Candidate): unknown {
  if (setting.kind !== 'list' || setting.address === null) return undefined
  const items: readonly unknown[] = typeof given === 'string' ? splitList(given) : Array.isArray(given) ? given : []
  return items.find((item) => typeof parseItem(setting, item) !== 'string')
}

function secretsOf(candidates: readonly Candidate[]): string[] {
  return candidates
    .filter(({ setting }) => setting.secret)
    .flatMap(({ setting, given }) => parseValue(setting, given))
    .filter((secret): secret is string => typeof secret === 'string' && secret.length >= SECRET_LENGTH_MIN)
}
