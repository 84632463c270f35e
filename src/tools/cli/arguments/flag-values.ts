// Parses the values of client options. They take the same spellings as a node's request options and settings, and are
// sent in the form that every version of the node accepts.

import { type Command, InvalidArgumentError } from 'commander'
import { isHeaderText } from '../../command/header-text.ts'
import { parseDuration, unquote } from '../../../support/config/units.ts'
import type { Level } from '../../../core/membership/bucket-settings.ts'
import { TIME_FORMS, typedTimeMsOf } from './typed-time.ts'

const TIMEOUT_MS_MAX = 60_000

export const R_HELP = 'replicas that a read waits for: a number, one, quorum or all'
export const W_HELP = 'replicas that a write waits for: a number, one, quorum or all'

type Parser<T> = (text: string) => T

const CHOICES = new WeakMap<object, readonly string[]>()

/** Records the words that shell completion offers for the values that `parse` reads. */
function withChoices<T>(words: readonly string[], parse: Parser<T>): Parser<T> {
  CHOICES.set(parse, words)
  return parse
}

export function choicesOf(parse: object | undefined): readonly string[] | undefined {
  return parse && CHOICES.get(parse)
}

/** A replica count. */
export const level: Parser<Level> = withChoices(['one', 'quorum', 'all'], (given) => {
  const text = unquote(given).toLowerCase()
  if (text === 'one' || text === 'quorum' || text === 'all') return text
  if (/^0*[1-9]\d?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('Expected a number of replicas from 1, or one, quorum or all.')
})

/** Returns milliseconds. */
export function timeout(text: string): number {
  const ms = parseDuration(text) ?? 0
  if (Number.isInteger(ms) && ms >= 1 && ms <= TIMEOUT_MS_MAX) return ms
  throw new InvalidArgumentError('Expected a duration from 1ms to 60s, such as 500ms or 5s; a number is milliseconds.')
}

/** Returns the value of `Quorate-TTL`: seconds, or `none`. */
export function ttl(text: string): string {
  if (unquote(text).toLowerCase() === 'none') return 'none'
  const ms = parseDuration(text, 1000) ?? 0
  if (ms >= 1) return String(Math.round(ms) / 1000)
  throw new InvalidArgumentError('Expected a duration above 0, such as 90s, 5m or 7d, or none; a number is seconds.')
}

/** For the TTL of a put, which may also be `keep`. */
export function ttlOrKeep(text: string): string {
  return unquote(text).toLowerCase() === 'keep' ? 'keep' : ttl(text)
}

/** For a duration from 0 to `max` seconds. The parser returns seconds. */
export function secondsUpTo(max: number): (text: string) => number {
  return (text) => {
    const ms = parseDuration(text, 1000)
    if (ms !== null && ms <= max * 1000) return ms / 1000
    throw new InvalidArgumentError(`Expected a duration from 0 to ${max}s, such as 30s or 5m; a number is seconds.`)
  }
}

export const TIME_HELP: string = `${TIME_FORMS}\nAn age counts from the command's start.`

/** Returns milliseconds since 1970. `countAgesFrom` gives all options with this parser one present. */
export function time(given: string): number {
  return typedTimeMsOf(given, Date.now())
}

export function countAgesFrom(startMs: number, command: Command): void {
  for (const option of command.options)
    if (option.parseArg === time) option.argParser((given) => typedTimeMsOf(given, startMs))
}

export function integer(min: number, max: number): (text: string) => number {
  return (given) => {
    const text = unquote(given)
    const value = /^\d+$/.test(text) ? Number(text) : Number.NaN
    if (value >= min && value <= max) return value
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`
    throw new InvalidArgumentError(`Expected a whole number ${range}.`)
  }
}

/** One of `names`, in any case. */
export function oneOf(names: readonly string[]): (text: string) => string {
  return withChoices(names, (given) => {
    const text = unquote(given).toLowerCase()
    if (names.includes(text)) return text
    throw new InvalidArgumentError(`Expected one of: ${names.join(', ')}.`)
  })
}

export const SHARD_HELP = 'only one share of the keys, from 0/4 to 3/4 for four processes'

/** One of several shards, as `index/count`. */
export function shard(text: string): string {
  const [, index, count] = (/^(\d{1,5})\/(\d{1,5})$/.exec(text) ?? []).map(Number)
  if (index !== undefined && count !== undefined && index < count) return `${index}/${count}`
  throw new InvalidArgumentError('Expected index/count, where the index counts from 0, such as 0/4 or 3/4.')
}

/** For an option that may be given several times. */
export function collect(value: string, earlier: readonly string[] = []): string[] {
  return [...earlier, value]
}

/** Like `collect`. Shell completion offers `words`, but any other text is accepted too. */
export function collectOffering(words: readonly string[]): typeof collect {
  return withChoices(words, (value: string, earlier?: readonly string[]) => collect(value, earlier))
}

/** Text that is sent in a header. */
export function headerText(text: string): string {
  if (isHeaderText(text)) return text
  throw new InvalidArgumentError(
    'It is sent in an HTTP header, so it cannot contain line breaks or control characters.',
  )
}

/** A causal context, or `latest`. */
export function context(text: string): string {
  return text.toLowerCase() === 'latest' ? 'latest' : headerText(text)
}

/** Restores the quotes of a single entity tag, which a shell removes. */
export function entityTag(text: string): string {
  return /^[^\s"*,]+$/.test(text) && !text.startsWith('W/') ? `"${headerText(text)}"` : headerText(text)
}
