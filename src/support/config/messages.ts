// Puts users' text into error messages: escaped, shortened, and without anything that may be a secret.

import { escapeText, unicodeEscape } from '../escape-text.ts'

const QUOTED_LENGTH_MAX = 80
const PATH_LENGTH_MAX = 1024
export const MASK = '********'

/** Also escapes invisible characters, such as a byte order mark, because they make a wrong setting look right. */
function visible(text: string): string {
  return escapeText(text).replace(/\p{Cf}/gu, unicodeEscape)
}

export function quote(text: string): string {
  return visible(JSON.stringify(shorten(maskCredentials(text), QUOTED_LENGTH_MAX)))
}

export function showPath(path: string): string {
  return visible(shorten(maskCredentials(path), PATH_LENGTH_MAX))
}

/** Objects and lists are named, never printed: a misplaced bracket can put the secret inside one. */
export function showValue(value: unknown): string {
  if (typeof value === 'string') return quote(value)
  if (Array.isArray(value)) return `a list of ${value.length}`
  return typeof value === 'object' && value !== null ? 'an object' : String(value)
}

/** Masks a URL's user and password, and a secret that a missing line break or quote has joined to another value. */
function maskCredentials(text: string): string {
  const at = text.lastIndexOf('@')
  const withoutPassword = at >= 0 && text.slice(0, at).includes(':') ? `${MASK}${text.slice(at)}` : text
  return withoutPassword.replace(/(secret["']?[\s=:]).*/is, `$1${MASK}`)
}

function shorten(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text
}
