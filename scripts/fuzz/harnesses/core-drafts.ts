// Grammars for dot sets, key states and versions. They write each format field by field, so that any field can be
// malformed. Without malformations they produce the same bytes as the production encoders, which
// `test/system/fuzz/engine.test.ts` checks.

import * as fc from 'fast-check'
import type { DotSet } from '../../../src/core/causality/dot-set.ts'
import { codeOfContentType } from '../../../src/core/causality/version-encoding.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import type { Draft, InputBuilder } from '../input-builder.ts'

/** Typical, adjacent and extreme actors. */
const ACTORS = ['0000000000000000', '0000000000000001', 'a0b1c2d3e4f50617', 'a0b1c2d3e4f50618', 'ffffffffffffffff']

const counter = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 1, max: 40 }) },
  { weight: 1, arbitrary: fc.constantFrom(127, 128, 16_384, 2 ** 28, 2 ** 31, 2 ** 32, Number.MAX_SAFE_INTEGER) },
)
const time = fc.oneof(fc.nat(), fc.maxSafeNat(), fc.constantFrom(0, Number.MAX_SAFE_INTEGER - 1))
const actor = fc.oneof(
  fc.constantFrom(...ACTORS),
  fc.bigInt(0n, 2n ** 64n - 1n).map((value) => value.toString(16).padStart(16, '0')),
)
const hex = (bytes: number): fc.Arbitrary<string> =>
  fc.uint8Array({ minLength: bytes, maxLength: bytes }).map((given) => Buffer.from(given).toString('hex'))

interface ActorDraft {
  readonly actor: string
  /** Pairs of the gap before the interval and its length minus one. */
  readonly intervals: readonly (readonly [number, number])[]
}

interface KeyStateDraft {
  readonly actors: readonly ActorDraft[]
  readonly tokenTombstones: readonly {
    readonly id: string
    readonly fingerprint: string
    readonly place: number
    readonly counter: number
    readonly timestamp: number
    readonly replaces: boolean
  }[]
  readonly versions: readonly {
    readonly place: number
    readonly timestamp: number
    readonly flags: number
    readonly type: number
    readonly meta: readonly (readonly [string, string])[]
    readonly value: Uint8Array
  }[]
}

const actors: fc.Arbitrary<readonly ActorDraft[]> = fc
  .uniqueArray(
    fc.record({
      actor,
      intervals: fc.array(fc.tuple(fc.oneof(fc.integer({ min: 1, max: 5 }), counter), fc.oneof(fc.nat(5), counter)), {
        minLength: 1,
        maxLength: 4,
      }),
    }),
    { selector: (draft) => draft.actor, maxLength: 6 },
  )
  .map((drafts) => drafts.sort((a, b) => (a.actor < b.actor ? -1 : 1)))

export const keyStateDraft: fc.Arbitrary<KeyStateDraft> = fc.record({
  actors,
  tokenTombstones: fc
    .uniqueArray(
      fc.record({
        id: fc.oneof(fc.constantFrom('1111111111111111', '2222222222222222'), hex(8)),
        fingerprint: fc.oneof(fc.constant('aaaaaaaa'), hex(4)),
        place: fc.nat(6),
        counter,
        timestamp: time,
        replaces: fc.boolean(),
      }),
      { selector: ({ id }) => id, maxLength: 3 },
    )
    .map((tokens) => tokens.sort((a, b) => (a.id < b.id ? -1 : 1))),
  versions: fc.uniqueArray(
    fc.record({
      place: fc.nat(5),
      timestamp: time,
      flags: fc.oneof(fc.constantFrom(0, 0, 0, 1, 2, 4, 6, 8, 15, 20), fc.nat(31)),
      type: fc.oneof(fc.nat(10), fc.nat(255)),
      meta: fc.array(fc.tuple(fc.string({ maxLength: 6 }), fc.string({ unit: 'grapheme', maxLength: 4 })), {
        maxLength: 3,
      }),
      value: fc.uint8Array({ maxLength: 24 }),
    }),
    { selector: ({ place }) => place, maxLength: 4 },
  ),
})

export function writeDots(builder: InputBuilder, drafts: readonly ActorDraft[]): void {
  builder.varint(drafts.length)
  for (const { actor: name, intervals } of drafts) {
    builder.hex(name)
    builder.varint(intervals.length)
    for (const [gap, more] of intervals) {
      builder.varint(gap)
      builder.varint(more)
    }
  }
}

export function writeTokens(builder: InputBuilder, { actors: table, tokenTombstones }: KeyStateDraft): void {
  builder.varint(tokenTombstones.length)
  for (const { id, fingerprint, place, counter: count, timestamp, replaces } of tokenTombstones) {
    const known = place <= table.length ? place : 0
    builder.hex(id)
    builder.hex(fingerprint)
    builder.varint(2 * known + (replaces ? 1 : 0))
    // Index 0 means that the actor is not in the table and follows inline. These generated actors start with 7.
    if (known === 0) builder.hex(`7${id.slice(1)}`)
    builder.varint(count)
    builder.varint(timestamp)
  }
}

export function writeVersions(builder: InputBuilder, { actors: table, versions }: KeyStateDraft): void {
  const placed = versions.filter(({ place }) => place < table.length).sort((a, b) => a.place - b.place)
  builder.varint(placed.length)
  for (const { place, timestamp, flags, type, meta, value } of placed) {
    // Keep the flags valid: no unknown bits, no "replaces" flag without an idempotency token, and no metadata on a
    // tombstone.
    let validFlags = flags & (flags & 4 ? 31 : 15)
    if (validFlags & 1) validFlags &= ~8
    builder.u8(validFlags)
    builder.varint(place)
    builder.varint((table[place]?.intervals[0]?.[0] ?? 0) + 1)
    builder.varint(timestamp)
    if (validFlags & 2) builder.varint(timestamp + 5000 > Number.MAX_SAFE_INTEGER ? timestamp : timestamp + 5000)
    if (validFlags & 4) {
      builder.hex('1111111111111111')
      builder.hex('aaaaaaaa')
      builder.varint(Math.floor(timestamp / 2))
    }
    if (validFlags & 1) continue
    builder.u8(type)
    if (type === 0) builder.text('text/x-unheard-of')
    if (validFlags & 8) {
      builder.varint(meta.length)
      for (const [name, text] of meta) {
        builder.text(name)
        builder.text(text)
      }
    }
    builder.bytes(value)
  }
}

export const dotsGrammar: fc.Arbitrary<Draft> = actors.map((drafts) => (builder) => writeDots(builder, drafts))

/** Key states with thousands of actors or token tombstones, which expose quadratic behaviour. */
const crowds = fc.tuple(fc.nat(6000), fc.nat(4000), fc.nat(1)).map(([count, tokens, place]): KeyStateDraft => {
  const ids = (length: number): string[] => Array.from({ length }, (_, i) => (i + 1).toString(16).padStart(16, '0'))
  const token = { fingerprint: '00000000', place, counter: 1, timestamp: 0, replaces: false }
  return {
    actors: ids(count).map((id) => ({ actor: id, intervals: [[0, 0]] })),
    tokenTombstones: ids(tokens).map((id) => ({ ...token, id })),
    versions: [],
  }
})

/** Key states with thousands of versions from one actor. */
const siblings: fc.Arbitrary<Draft> = fc.nat(5000).map((count): Draft => (builder) => {
  builder.varint(1)
  builder.hex('a0b1c2d3e4f50617')
  for (const number of [1, 0, count + 200]) builder.varint(number)
  builder.varint(0)
  builder.varint(count)
  // Each version is a tombstone: flags, actor index, two-byte counter, timestamp.
  const table = Buffer.alloc(5 * count)
  for (let i = 0; i < count; i++) table.set([1, 0, ((i + 128) & 0x7f) | 0x80, (i + 128) >> 7, 1], 5 * i)
  builder.raw(table)
})

function keyStateWriter(draft: KeyStateDraft): Draft {
  return (builder) => {
    writeDots(builder, draft.actors)
    writeTokens(builder, draft)
    writeVersions(builder, draft)
  }
}

export const keyStateGrammar: fc.Arbitrary<Draft> = fc.oneof(
  { weight: 500, arbitrary: keyStateDraft.map(keyStateWriter) },
  { weight: 1, arbitrary: crowds.map(keyStateWriter) },
  { weight: 1, arbitrary: siblings },
)

/** Summarizes a key state for `Harness.kindOf`. */
export function shapeOfKeyState({ seen, versions, tokenTombstones }: KeyState): string {
  return `${shapeOfDots(seen)} ${versions.length}v${tokenTombstones.length}t ${versions.map(shapeOfVersion).join('')}`.slice(
    0,
    60,
  )
}

export function shapeOfDots(set: DotSet): string {
  return `${Math.min(set.actorCount, 9)}l${Math.min(set.intervalCount, 9)}i`
}

export function shapeOfVersion({ content, expiresAtMs, token }: Version): string {
  const kind = content === null ? 'd' : codeOfContentType(content.contentType) < 0 ? 'x' : 'c'
  return kind + (expiresAtMs === null ? '' : 'e') + (token === null ? '' : 't') + (content?.meta.length ? 'm' : '')
}
