// Reads the value of --proxy or QUORATE_PROXY. No message repeats it, because it may have a password.

import { unescape } from 'node:querystring'
import type { HttpProxy } from '../../command/credentials.ts'
import { UsageError } from '../../command/exit-status.ts'
import { unquote } from '../../../support/config/units.ts'

/** Parses the URL of a proxy. `source` names the flag or the variable, for error messages. */
export function proxyOf(given: string, source: string): HttpProxy {
  const text = unquote(given)
  const refuse = (advice: string): UsageError => new UsageError(`${source} is not the URL of a proxy: ${advice}`)
  const spelling =
    'write http://host:port or http://user:password@host:port, and percent-encode any "/", "?" or "#" in the password'
  const url = /^\d+$/.test(text) ? null : URL.parse(text.includes('://') ? text : `http://${text}`)
  if (url === null) throw refuse(spelling)
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw refuse('the scheme must be http or https')
  if (url.pathname + url.search + url.hash !== '/') throw refuse(spelling)
  const { origin, username, password } = url
  if (username + password === '') return { origin, authorization: null }
  // Unlike `decodeURIComponent`, this keeps a percent sign that starts no escape.
  const pair = `${unescape(username)}:${unescape(password)}`
  return { origin, authorization: `Basic ${Buffer.from(pair).toString('base64')}` }
}

/**
 * Removes user names and passwords from the URLs in `text`. It is for messages that repeat a word of the command line,
 * such as a misspelled `--proxy=URL`.
 */
export function withoutUrlCredentials(text: string): string {
  const afterScheme = /(?<=:\/\/)\S*@/g
  const withoutScheme = /[^\s'"=/:]+:(?!\/\/)\S*@/g
  return text.replace(afterScheme, '').replace(withoutScheme, '')
}
