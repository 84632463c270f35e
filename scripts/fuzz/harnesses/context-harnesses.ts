// Harnesses for the contexts, cursors and entity tags that clients send in headers and query strings.

import * as fc from 'fast-check'
import { ByteReader, MalformedBytes } from '../../../src/core/bytes.ts'
import {
  type CausalContext,
  openContext,
  SEAL_CHARS,
  sealContext,
  type Sealer,
  uniteContexts,
} from '../../../src/core/causality/context-token.ts'
import { decodeTokenTombstones } from '../../../src/core/at-most-once/token-tombstone-bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { ListingCursors } from '../../../src/dynamo/coordinator/listing/listing-cursor.ts'
import type { ListPosition } from '../../../src/support/protocol/listing-messages.ts'
import { judgeConditions } from '../../../src/server/http/requests/conditions.ts'
import { parseEntityTags } from '../../../src/server/http/entity-tags.ts'
import { createSealer } from '../../../src/server/node/sealer.ts'
import { about, type Harness, harness, assertProperty } from '../harness.ts'
import { type Draft, InputBuilder } from '../input-builder.ts'
import { checkNormal } from './core-harnesses.ts'
import { keyStateDraft, writeDots, writeTokens } from './core-drafts.ts'

const sealer: Sealer = createSealer(() => '6f1c8c1e-0d6b-4c63-9d43-1f0c9d1f7a11', [])
const secretive: Sealer = createSealer(() => '6f1c8c1e-0d6b-4c63-9d43-1f0c9d1f7a11', ['a secret', 'an older one'])

class Refused extends Error {}
const isRefused = (error: unknown): boolean => error instanceof Refused

const payload: fc.Arbitrary<Draft> = fc
  .tuple(keyStateDraft, fc.oneof(fc.nat(), fc.maxSafeNat()), fc.option(fc.nat(300), { freq: 2 }))
  .map(([draft, timestamp, generation]): Draft => (builder) => {
    builder.u8(generation === null ? 3 : 4)
    if (generation !== null) builder.varint(generation)
    builder.varint(timestamp)
    writeDots(builder, draft.actors)
    writeTokens(builder, draft)
  })

/** Pads with zeros to a multiple of three bytes, as sealed contexts are padded. */
function padded(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.alloc((3 - (bytes.length % 3)) % 3)])
}

function tokenOf(bytes: Buffer, by: Sealer): string {
  const text = padded(bytes).toString('base64url')
  return text + by.seal('bucket', 'key', text)
}

/** Repeats the decoder's steps in order to find out why a payload is invalid. Returns null if it is valid. */
function whyNot(bytes: Buffer): string | null {
  try {
    const reader = new ByteReader(padded(bytes))
    const format = reader.u8()
    if (format !== 3 && format !== 4) return 'format'
    if (format === 4 && reader.varint() === 0) return 'generation'
    if (reader.varint() >= Number.MAX_SAFE_INTEGER - 1) return 'timestamp'
    const seen = DotSet.decode(reader)
    decodeTokenTombstones(reader, seen.actors())
    if (reader.remaining > 2) return 'longer'
    while (reader.remaining > 0) if (reader.u8() !== 0) return 'padding'
    return null
  } catch (error) {
    if (error instanceof MalformedBytes) return error.message
    throw error
  }
}

interface Opened {
  readonly token: string
  readonly context: CausalContext
}

function opened(token: string, by: Sealer): Opened {
  const context = openContext(token, 'bucket', 'key', by)
  if (context === null) throw new Refused('does not open')
  return { token, context }
}

function checkContext({ token, context }: Opened, by: Sealer): void {
  checkNormal(context.seen)
  const again = sealContext(context, 'bucket', 'key', by)
  // A context sealed with an older secret opens but is resealed with the current one, so the seal is not compared.
  // Characters outside base64url get through only if the fuzzer sealed them itself.
  const isForged = !/^[\w-]*$/.test(token)
  assertProperty(
    isForged || again?.slice(0, -SEAL_CHARS) === token.slice(0, -SEAL_CHARS),
    'a context has two encodings',
  )
  assertProperty(openContext(token, 'bucket', 'kez', by) === null, 'a context opens for another key')
  assertProperty(openContext(token, 'bucke', 'tkey', by) === null, 'a context opens for another bucket')
  assertProperty(
    sealContext(uniteContexts(context, context), 'bucket', 'key', by) === again,
    'the union of a context with itself differs from it',
  )
}

const shapeOf = ({ context: { seen, tokenTombstones, timestamp } }: Opened): string =>
  `opens ${seen.actorCount}l${about(seen.intervalCount)}i${tokenTombstones.length}t${about(timestamp).length}s`

const payloads: Harness = harness<Opened>({
  name: 'payload',
  weight: 5,
  grammar: payload,
  isDeclared: isRefused,
  // Seal the payload here, so that it is never rejected for its seal. The reason only classifies the outcome.
  read: (bytes) => {
    const token = tokenOf(bytes, sealer)
    if (openContext(token, 'bucket', 'key', sealer) !== null) return opened(token, sealer)
    const why = token.length > 4096 ? 'too long' : whyNot(bytes)
    throw why === null ? new Error('a valid payload was rejected') : new Refused(why)
  },
  check: (found, bytes) => {
    checkContext(found, sealer)
    assertProperty(whyNot(bytes) === null, 'an invalid payload was accepted')
  },
  kindOf: shapeOf,
})

/** Encodes text as Latin-1, as in a header. */
const texts = (grammar: fc.Arbitrary<string>): fc.Arbitrary<Draft> =>
  grammar.map(
    (text): Draft =>
      (builder) =>
        builder.raw(Buffer.from(text, 'latin1')),
  )

const token: fc.Arbitrary<string> = fc.tuple(payload, fc.nat(20), fc.nat(0xffff)).map(([draft, change, chance]) => {
  const honestly = tokenOf(InputBuilder.render(draft, []).bytes, secretive)
  const at = chance % honestly.length
  const mutations: readonly string[] = [
    `${honestly}=`,
    `${honestly}==`,
    honestly.slice(0, at),
    `${honestly.slice(0, at)} ${honestly.slice(at)}`,
    `${honestly.slice(0, at)}\n${honestly.slice(at)}`,
    honestly.replaceAll('_', '/').replaceAll('-', '+'),
    `${honestly.slice(0, at)}A${honestly.slice(at + 1)}`,
    `${honestly.slice(0, at)}\xe9${honestly.slice(at + 1)}`,
    honestly.slice(-12),
    honestly + honestly,
    'latest',
    '',
    'A'.repeat(4096),
    'A'.repeat(4097),
  ]
  return mutations[change] ?? honestly
})

const tokens: Harness = harness<Opened>({
  name: 'token',
  weight: 3,
  grammar: texts(token),
  isDeclared: isRefused,
  read: (bytes) => opened(bytes.toString('latin1'), secretive),
  check: (found) => checkContext(found, secretive),
  kindOf: shapeOf,
  // Reseal the mutated text, as a forger who knows the secret would.
  reseal: (bytes, rng) => {
    // Truncate to a multiple of four characters; other lengths are rejected before decoding.
    const end = bytes.length - SEAL_CHARS
    const text = bytes.toString('latin1', 0, Math.max(0, end - (end % 4)))
    const by = rng.chance(0.9) ? secretive : sealer
    return Buffer.from(text + by.seal('bucket', 'key', text), 'latin1')
  },
})

const cursors = new ListingCursors('bucket', 'pre')
const cursor: fc.Arbitrary<Draft> = fc
  .tuple(fc.bigInt(0n, 2n ** 64n - 1n), fc.oneof(fc.string({ unit: 'binary', maxLength: 30 }), fc.string()))
  .map(([hash, key]): Draft => {
    const known = Buffer.from(cursors.encode({ hash: '0'.repeat(16), key: '' }), 'base64url')
    return (builder) => {
      builder.raw(known.subarray(0, 8))
      builder.raw(Buffer.from(hash.toString(16).padStart(16, '0')))
      builder.raw(Buffer.from(key))
    }
  })

const cursorHarness: Harness = harness<{ readonly text: string; readonly position: ListPosition }>({
  name: 'cursor',
  grammar: cursor,
  isDeclared: isRefused,
  read: (bytes) => {
    // An input that ends in "!" is taken as the cursor text itself, so that mutations also reach the base64url
    // encoding.
    const text = bytes.at(-1) === 0x21 ? bytes.subarray(0, -1).toString('latin1') : bytes.toString('base64url')
    const position = cursors.decode(text)
    if (position === undefined) throw new Refused('invalid cursor')
    return { text, position }
  },
  check: ({ text, position }) => {
    assertProperty(cursors.encode(position) === text, 'a cursor has two encodings')
    assertProperty(
      new ListingCursors('bucket', 'other').decode(text) === undefined,
      'a cursor is valid for another listing',
    )
  },
  kindOf: ({ position }) => `a cursor, ${about(position.key.length)}`,
})

/** Keeps what the HTTP parser lets through: Latin-1 without control characters other than tab. */
export function fieldText(bytes: Buffer): string {
  return Buffer.from(bytes.filter((byte) => byte === 9 || (byte >= 0x20 && byte !== 0x7f))).toString('latin1')
}

/**
 * Header text made of repeated fragments, up to the size limit of a request head. It exposes regular expressions that
 * backtrack.
 */
export const headText: fc.Arbitrary<string> = fc
  .array(
    fc.oneof(
      {
        weight: 40,
        arbitrary: fc.tuple(
          fc.oneof(
            fc.constantFrom(
              '"',
              '\\"',
              '\\',
              ',',
              ' ',
              '\t',
              '*',
              'W/',
              '"a"',
              ' , ',
              '=',
              ';',
              'return',
              'a',
              '\xe9',
              '/',
            ),
            fc.constantFrom(
              'return=representation',
              'return=',
              '1',
              '-',
              '.',
              'Sat, 01 Jan 2000 00:00:00 GMT',
              '%',
              '[',
            ),
            fc.string({ maxLength: 4 }),
          ),
          fc.oneof({ weight: 9, arbitrary: fc.constant(1) }, { weight: 1, arbitrary: fc.nat(50) }),
        ),
      },
      {
        weight: 1,
        arbitrary: fc.tuple(
          fc.constantFrom(
            ' ',
            '\t',
            '\\"',
            '"',
            '",',
            ', ',
            '"a",',
            '=',
            'a',
            '\\\\',
            'W/',
            '%41',
            'identity',
            '[',
            ':1',
          ),
          fc.constantFrom(3000, 10_000, 30_000),
        ),
      },
    ),
    { maxLength: 8 },
  )
  .map((pieces) => {
    let text = ''
    for (const [piece, times] of pieces) text += piece.repeat(Math.min(times, 32_000 / Math.max(1, piece.length)))
    return fieldText(Buffer.from(text.slice(0, 32_000), 'latin1'))
  })

const etags: Harness = harness<ReturnType<typeof parseEntityTags>>({
  name: 'etags',
  grammar: texts(headText),
  samples: () => ['"a"', '*', 'W/"a", "b"', ', "x" ,'].map((text) => Buffer.from(text)),
  isDeclared: isRefused,
  read: (bytes) => {
    const text = fieldText(bytes)
    judgeConditions({ 'if-none-match': text, 'if-match': text }, { etag: 'a', isUnchangedSince: () => true })
    judgeConditions({ 'if-modified-since': text }, { etag: 'a', isUnchangedSince: () => true })
    const tokens = parseEntityTags(text)
    if (tokens === null) throw new Refused('invalid entity tags')
    return tokens
  },
  check: (tokens) => {
    if (tokens === null || tokens === '*') return
    const text = tokens.map(({ weak, tag: token }) => `${weak ? 'W/' : ''}"${token}"`).join(', ')
    assertProperty(
      JSON.stringify(parseEntityTags(text)) === JSON.stringify(tokens),
      'entity tags change in a round trip',
    )
  },
  kindOf: (tokens) => (tokens === null ? 'none' : tokens === '*' ? '*' : about(tokens.length)),
})

export const CONTEXT_HARNESSES: readonly Harness[] = [payloads, tokens, cursorHarness, etags]
