// The encoding of a list of token tombstones. A key that takes many idempotent writes has up to a thousand, and each
// write decodes its record several times and encodes it again. So the long lists that were encoded last are remembered
// with their bytes. Decoding a remembered list takes only a comparison of bytes, and encoding a list derived from one
// copies the entries that both share.

import { type ByteReader, ByteWriter, MalformedBytes } from '../bytes.ts'
import { type ActorList, placeOf, sameActors } from '../causality/actor-list.ts'
import { compareTokenTombstones, NO_TOKEN_TOMBSTONES } from './attempts.ts'
import { type TokenTombstone, tokenTombstoneOf } from './tokens.ts'
import { decodeToken, encodeToken } from './token-bytes.ts'

interface EncodedList {
  readonly tokens: readonly TokenTombstone[]
  readonly actors: ActorList
  /** The entries, without their count. */
  readonly bytes: Buffer
  /** The size of each entry. */
  readonly sizes: Uint8Array
}

/** A list is remembered from this length on, which the list in a context does not reach. */
const LONG_LIST = 64
const RECENT_MAX = 16
/** Latest first. */
const recent: EncodedList[] = []
const NO_LIST: EncodedList = { tokens: [], actors: [], bytes: Buffer.alloc(0), sizes: new Uint8Array() }
const scratch = new ByteWriter()

/** `actors` is the enclosing format's actor table, which holds nearly all the actors needed here. */
export function encodeTokenTombstones(writer: ByteWriter, tokens: readonly TokenTombstone[], actors: ActorList): void {
  writer.varint(tokens.length)
  if (tokens.length < LONG_LIST) {
    for (const token of tokens) encodeEntry(writer, token, actors)
    return
  }
  // Lists share an entry's object only if one was derived from the other.
  const isRelated = (known: EncodedList): boolean =>
    known.tokens[0] === tokens[0] || known.tokens.at(-1) === tokens.at(-1)
  const earlier = recent.find((known) => isRelated(known) && sameActors(known.actors, actors))
  const encoded = encodeAfter(earlier ?? NO_LIST, tokens, actors)
  recent.unshift(encoded)
  if (recent.length > RECENT_MAX) recent.pop()
  writer.raw(encoded.bytes)
}

/** Walks both lists, and copies each run of shared entries from `earlier`. */
function encodeAfter(earlier: EncodedList, tokens: readonly TokenTombstone[], actors: ActorList): EncodedList {
  const sizes = new Uint8Array(tokens.length)
  let index = 0
  let earlierIndex = 0
  let earlierOffset = 0
  scratch.clear()
  while (index < tokens.length) {
    const token = tokens[index] as TokenTombstone
    const earlierToken = earlier.tokens[earlierIndex]
    if (token === earlierToken) {
      const runStart = earlierOffset
      while (index < tokens.length && tokens[index] === earlier.tokens[earlierIndex]) {
        const size = earlier.sizes[earlierIndex++] as number
        sizes[index++] = size
        earlierOffset += size
      }
      scratch.raw(earlier.bytes.subarray(runStart, earlierOffset))
    } else if (earlierToken !== undefined && compareTokenTombstones(earlierToken, token) <= 0) {
      earlierOffset += earlier.sizes[earlierIndex++] as number
    } else {
      const start = scratch.length
      encodeEntry(scratch, token, actors)
      sizes[index++] = scratch.length - start
    }
  }
  return { tokens, actors: [...actors], bytes: Buffer.from(scratch.finish()), sizes }
}

/**
 * The actor's index also encodes `supersedesDuplicates`: if the flag is false, the index is shifted past the end of the
 * actor table.
 */
function encodeEntry(writer: ByteWriter, token: TokenTombstone, actors: ActorList): void {
  const { dot, timestamp, replaces, supersedesDuplicates } = token
  encodeToken(writer, token)
  // Places count from 1, and 0 means that the actor follows inline.
  const place = Math.max(-1, placeOf(actors, dot.actor)) + 1
  const shiftedPlace = supersedesDuplicates ? place : actors.length + 1 + place
  writer.varint(2 * shiftedPlace + (replaces ? 1 : 0))
  if (place === 0) writer.actor(dot.actor)
  writer.varint(dot.counter)
  writer.varint(timestamp)
}

/** A token and three varints. */
const TOKEN_TOMBSTONE_BYTES_MIN = 8 + 4 + 3

export function decodeTokenTombstones(reader: ByteReader, actors: ActorList): readonly TokenTombstone[] {
  const count = reader.count(TOKEN_TOMBSTONE_BYTES_MIN)
  if (count === 0) return NO_TOKEN_TOMBSTONES
  if (count >= LONG_LIST) {
    for (const known of recent) {
      const mayMatch = known.tokens.length === count && sameActors(known.actors, actors)
      if (mayMatch && reader.skips(known.bytes)) return known.tokens
    }
  }
  const tokenTombstones: TokenTombstone[] = []
  for (let i = 0; i < count; i++) {
    const token = decodeToken(reader)
    const packed = reader.varint()
    const shiftedPlace = Math.floor(packed / 2)
    const supersedesDuplicates = shiftedPlace <= actors.length
    const place = supersedesDuplicates ? shiftedPlace : shiftedPlace - (actors.length + 1)
    const actor = place === 0 ? reader.actor() : actors[place - 1]
    if (actor === undefined) throw new MalformedBytes('actor index out of range')
    if (place === 0 && placeOf(actors, actor) >= 0)
      throw new MalformedBytes('inline actor is already in the actor table')
    const dot = { actor, counter: reader.varint() }
    if (dot.counter === 0) throw new MalformedBytes('counter 0')
    const tombstone = tokenTombstoneOf(token, dot, reader.varint(), packed % 2 === 1, supersedesDuplicates)
    if (i > 0 && compareTokenTombstones(tokenTombstones[i - 1] as TokenTombstone, tombstone) >= 0)
      throw new MalformedBytes('token tombstones out of order')
    tokenTombstones.push(tombstone)
  }
  return tokenTombstones
}
