// Doubts about the settings in which any character is valid: paths, secrets, ids and bucket names. No validation catches
// quotes, a comment or an unexpanded variable in them.

import { resolve } from 'node:path'
import { shownPath, sourceOf } from '../diagnostics.ts'
import { showPath } from '../messages.ts'
import type { Candidate } from '../sources.ts'
import { HOME, standsForNoValue, straySyntaxOf } from '../stray-syntax.ts'
import { type Doubt, type Reading, ROTATE_SECRET } from './doubt.ts'

const PATH = /^(?:(?:~|\.{0,2})\/|[A-Z]:\\)[\w./\\ -]+$|^[\w./-]+\.(?:txt|key|secret|pem|env)$/
/** The lines into which `openssl` and `base64` break one long secret. */
const WRAPPED_BASE64 = /^(?:(?:[\w+/]{64}|[\w+/]{76})\r?\n)+[\w+/=]+$/

export function literalDoubts(reading: Reading): Doubt[] {
  return reading.winners.flatMap((candidate) => {
    const { setting } = candidate
    if (setting.secret) return secretDoubts(candidate, reading)
    if (setting.verbatim) return pathDoubts(candidate, reading)
    return setting.kind === 'list' && setting.address === null ? listDoubts(candidate, reading) : []
  })
}

function secretDoubts(candidate: Candidate, { settings }: Reading): Doubt[] {
  const whole = typeof candidate.given === 'string' ? [candidate.given] : []
  const flaws = [...whole, ...settings.secret].flatMap((text) => flawOfSecret(text) ?? [])
  const fix = settings.secret.some(isPath)
    ? 'To read the secret from a file, name that file in QUORATE_SECRET_FILE.'
    : 'Give only the random text itself, and separate several secrets with commas.'
  return flaws.slice(0, 1).map((flaw) => ({
    message: `${sourceOf(candidate)} ${flaw}. The node uses that very text as its secret.`,
    advice: `${fix} ${ROTATE_SECRET}`,
    isFinding: false,
  }))
}

function flawOfSecret(text: string): string | null {
  if (/^(?:\uFFFD\uFFFD.?\0|\0?(?:[ -~]\0){4})/s.test(text))
    return 'seems to be UTF-16 but is read as UTF-8, so it differs from the same text elsewhere'
  // Random bytes can match any of the patterns below.
  if (text.includes('\uFFFD')) return null
  if (isPath(text)) return 'looks like the path of a file, which is not read'
  if (standsForNoValue(text) || /^(?:SECRET|\*+|…|change.?me)$/i.test(text)) return 'is a placeholder'
  if (/^\[\s*["'].*\]$/s.test(text)) return 'is written as an array, which only a config file can hold'
  if (text.includes('\n') && !text.includes(',') && !WRAPPED_BASE64.test(text))
    return 'has several lines, which count as one secret'
  return straySyntaxOf(text)
}

/** One random text in 64 starts with a slash too, but about 40% of its characters are capitals. */
function isPath(text: string): boolean {
  const isRandom = /^[A-Za-z\d+/]+$/.test(text) && 5 * text.replace(/[^A-Z]/g, '').length > text.length
  return PATH.test(text) && !isRandom
}

function pathDoubts(candidate: Candidate, reading: Reading): Doubt[] {
  const path = reading.settings[candidate.setting.name]
  if (typeof path !== 'string') return []
  const flaw = flawOfPath(path)
  if (flaw === null) return []
  const source = sourceOf(candidate)
  const absolute = resolve(reading.workingDirectory, path)
  if (candidate.setting.name === 'data') {
    const message = `${source} ${flaw}, so the data directory is ${shownPath(absolute, candidate, reading.candidates)}.`
    const meant = inHome(path, reading.env['HOME'])
    const target = meant === null ? 'the absolute path that you meant' : shownPath(meant, candidate, reading.candidates)
    const advice = `If that directory has data, stop the node and move it first. Then write ${target} instead.`
    return [{ message, advice, isFinding: true }]
  }
  // Any other text may be a key or a token in place of its file.
  const file = HOME.test(path) ? `, so the file is ${showPath(absolute)}` : ''
  return [{ message: `${source} ${flaw}${file}.`, advice: 'Write only its absolute path.', isFinding: false }]
}

function flawOfPath(path: string): string | null {
  const home = HOME.exec(path)?.[0]
  if (home !== undefined) return `starts with ${home}, which no shell has expanded`
  if (path.includes('\uFFFD')) return 'contains bytes that are not UTF-8, which are read as U+FFFD'
  if (standsForNoValue(path) || path === ':memory:') return 'is a word that is read as a path'
  if (/^[A-Za-z]:[\\/]|^[a-z]+:\/\//.test(path)) return 'is a URL or a Windows path, which is read as a relative path'
  const stray = straySyntaxOf(path)
  if (stray !== null || !/^[\s"'=]|[\s"',;]$/.test(path)) return stray
  return 'starts or ends with a space or a punctuation mark, which counts as part of its value'
}

/** The path that a shell would make of `path`, if it starts in this user's home directory. */
function inHome(path: string, home: string | undefined): string | null {
  const start = HOME.exec(path)?.[0]
  if (!home?.startsWith('/') || start === undefined || /^~./.test(start)) return null
  const rest = path.slice(start.length)
  return straySyntaxOf(rest) === null ? resolve(home + rest) : null
}

/** The message shows no item, because a finding must not name a bucket. */
function listDoubts(candidate: Candidate, { settings }: Reading): Doubt[] {
  const { name } = candidate.setting
  const items = [settings[name]].flat().map((item) => String(item).replace(/^\d+=/, ''))
  const flaw = [items.join(' '), ...items].map(straySyntaxOf).find((one) => one !== null)
  if (flaw === undefined) return []
  const isFinding = name === 'respDatabases'
  const advice = isFinding
    ? 'Write only numbers and bucket names, as in 0=cache,1=locks. Keys that Redis clients have written stay in their present bucket, so move them first.'
    : 'Write only the ids.'
  return [{ message: `${sourceOf(candidate)} ${flaw}.`, advice, isFinding }]
}
