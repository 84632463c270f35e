// A narrowed context is a context token together with the names of some elements or fields that it does not cover.
//
// The calls of a combined write share one dot, so the write's context covers what all of them have added. A dot for each
// call would leave gaps in the partition clock, which receives only the dots of versions. So the client gives each call
// the write's context, less the names that later calls have added. That is exact, because an add replaces all entries of
// its name that the context covers.
//
// Format, in base64url's alphabet: `N`, a checksum of the rest, a count of three digits, a hash of each name, the token.
// No token begins with `N`. The list needs no seal, because it can only make a removal take less.

import { createHash } from 'node:crypto'

/** The hashes of this many names take half of the longest context. */
export const SPARED_NAMES_MAX = 256

const CONTEXT_CHARS_MAX = 4096
const MARK = 'N'
const COUNT_CHARS = 3
/** With 48 bits, one of 10,000 elements is mistaken for a spared one with a probability below 10^-8. */
const HASH_CHARS = 8

export interface NarrowedContext {
  readonly token: string
  readonly spares: (name: string) => boolean
}

/** Returns a context for each call of a write, given the names that each has added. One that would be too long is null. */
export function narrowedContexts(token: string, namesByCall: readonly (readonly string[])[]): (string | null)[] {
  const contexts: (string | null)[] = []
  const spared = new Set<string>()
  let hashes = ''
  for (const names of namesByCall.toReversed()) {
    contexts.push(spared.size === 0 ? token : narrow(token, hashes))
    for (const name of names) {
      if (!spared.has(name)) hashes += hashOf(name)
      spared.add(name)
    }
  }
  return contexts.toReversed()
}

function narrow(token: string, hashes: string): string | null {
  const body = String(hashes.length / HASH_CHARS).padStart(COUNT_CHARS, '0') + hashes + token
  const context = MARK + hashOf(body) + body
  return context.length <= CONTEXT_CHARS_MAX ? context : null
}

/** Returns null for a plain token, and for a narrowed context that was altered. */
export function readNarrowed(context: string): NarrowedContext | null {
  if (!context.startsWith(MARK) || context.length > CONTEXT_CHARS_MAX) return null
  const body = context.slice(MARK.length + HASH_CHARS)
  if (!/^\d{3}/.test(body) || !context.startsWith(hashOf(body), MARK.length)) return null
  const tokenAt = COUNT_CHARS + HASH_CHARS * Number(body.slice(0, COUNT_CHARS))
  const hashes = new Set<string>()
  for (let at = COUNT_CHARS; at < tokenAt; at += HASH_CHARS) hashes.add(body.slice(at, at + HASH_CHARS))
  return { token: body.slice(tokenAt), spares: (name) => hashes.has(hashOf(name)) }
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, HASH_CHARS)
}
