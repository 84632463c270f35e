// Builds the error and warning messages about a setting's value.

import { showValue } from './messages.ts'
import { parseItem, parseValue, splitList } from './parse-value.ts'
import type { Candidate, Violation } from './sources.ts'
import { unquote } from './units.ts'

/** A shorter secret would occur in other values by chance. */
const SECRET_LENGTH_MIN = 4

/** `all` supplies the secrets, in case one of them was also given to another setting. */
export function invalidValue(candidate: Candidate, all: readonly Candidate[]): Violation {
  const { setting } = candidate
  const culprit = invalidItem(candidate) ?? candidate.given
  const text = typeof culprit === 'string' ? culprit : ''
  const isHidden = candidate.confidential || secretsOf(all).some((secret) => text.includes(secret))
  const got = isHidden ? '' : ` (got ${showValue(culprit)})`
  const usesTls = (setting.address === 'listen' || setting.address === 'peer') && /^https:/i.test(unquote(text))
  const hint = usesTls ? '; leave out https://, because --tls-cert and --secret turn TLS on' : ''
  return { setting: setting.name, message: `${sourceOf(candidate)} must be ${setting.expected}${got}${hint}` }
}

/** A secret or a path is taken literally, even where that looks like an accident of the file that it came from. */
export function literalValueWarnings(candidate: Candidate): string[] {
  const { setting, given } = candidate
  if (!setting.verbatim || typeof given !== 'string') return []
  if (unquote(given) !== given.trim())
    return [`${sourceOf(candidate)} is enclosed in quotes, which count as part of its value`]
  if (/^\uFFFD\uFFFD.?\0/s.test(given))
    return [
      `${sourceOf(candidate)} seems to be UTF-16 but is read as UTF-8, so it differs from the same text elsewhere`,
    ]
  if (!setting.secret && given.includes('\uFFFD'))
    return [`${sourceOf(candidate)} contains bytes that are not UTF-8, which are read as U+FFFD; save it as UTF-8`]
  return []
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
