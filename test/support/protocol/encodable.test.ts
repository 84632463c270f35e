// The decoder accepts whatever the encoder accepts, for every field that a client may choose. A receiver closes the link
// on a frame that it rejects, so one invalid request would otherwise fail all the others.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { GET } from '../../../src/extensions/key-commands/model/steps.ts'
import { Split, whole } from '../../../src/core/bytes.ts'
import { QuorateError } from '../../../src/errors.ts'
import { decodeFrame, encodeFrame, packFrame } from '../../../src/server/node/peer-protocol.ts'
import type { ScanRequest } from '../../../src/support/protocol/listing-messages.ts'
import type { Frame } from '../../../src/support/protocol/messages.ts'
import { frame, FREQUENT } from '../../../scripts/fuzz/arbitrary-frames.ts'

/**
 * Strings at and just beyond every byte limit, made of characters of one to four bytes, and strings with lone
 * surrogates.
 */
const oddText = fc.oneof(
  fc
    .tuple(
      fc.constantFrom(0, 1, 255, 256, 512, 1024, 2048),
      fc.integer({ min: -4, max: 4 }),
      fc.constantFrom('a', 'é', '€', '😀'),
      fc.constantFrom('', '', 'a', 'aa', '\ud800'),
    )
    .map(
      ([bytes, more, unit, end]) =>
        unit.repeat(Math.max(0, Math.floor((bytes + more) / Buffer.byteLength(unit)))) + end,
    ),
  fc.constantFrom('\ud800', 'a\udc00b', '0123456789abcdef', '0123456789abcdeF'),
)
const oddNumber = fc.constantFrom(
  0,
  -0,
  -1,
  1.5,
  255,
  2 ** 32 - 1,
  2 ** 32,
  2 ** 53 - 1,
  2 ** 53,
  NaN,
  Infinity,
  -Infinity,
)

type Path = readonly (string | number)[]

/** The fields of the frequent messages that a node computes itself. The simulator checks them. */
const COMPUTED = new Set([
  ...['partition', 'partitions', 'membersDigest', 'intent', 'hintFor', 'outcome', 'siblings'],
  ...['digest', 'expectDigest', 'expectDigests', 'results', 'purpose', 'ballot', 'known', 'highest'],
  ...['after', 'actor', 'counter', 'op', 'condition', 'id', 'fingerprint', 'verdict', 'status', 'revision', 'version'],
  ...['writtenAtMs', 'node', 'answer', 'granted', 'durable', 'turn', 'turns', 'sweepStamp'],
])

/** The paths of all strings and numbers in a value. */
function leaves(value: unknown, path: Path = []): Path[] {
  if (typeof value === 'string' || typeof value === 'number') return path.at(-1) === 'type' ? [] : [path]
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return []
  return Object.entries(value).flatMap(([name, inner]) =>
    leaves(inner, [...path, Array.isArray(value) ? Number(name) : name]),
  )
}

function checkedLeaves(one: Frame): Path[] {
  if (one.type !== 'request' && one.type !== 'reply') return []
  const isFrequent = FREQUENT.test((one.type === 'request' ? one.request : one.reply).type)
  return leaves(one).filter((path) => {
    const name = String(path.findLast((step) => typeof step === 'string'))
    if (name === 'bootstrapping') return false
    // A node builds a command's `locking` itself.
    if (path.includes('locking')) return false
    return path.length === 1 ? one.type === 'request' && name !== 'id' : !(isFrequent && COMPUTED.has(name))
  })
}

function replaced(value: unknown, path: Path, odd: (old: unknown) => unknown): unknown {
  const [name, ...rest] = path
  if (name === undefined) return odd(value)
  const copy: object = Array.isArray(value) ? Array.from<unknown>(value) : Object.assign({}, value)
  Reflect.set(copy, name, replaced(Reflect.get(copy, name), rest, odd))
  return copy
}

/** A well-formed frame with up to two fields replaced by edge cases of the same type. */
const oddFrame = fc
  .tuple(frame, fc.array(fc.tuple(fc.nat(), oddText, oddNumber), { maxLength: 2 }))
  .map(([good, changes]) => {
    const paths = checkedLeaves(good)
    return changes.reduce((odd, [which, text, number]) => {
      const path = paths[which % paths.length]
      return path === undefined
        ? odd
        : (replaced(odd, path, (old) => (typeof old === 'string' ? text : number)) as Frame)
    }, good)
  })

/** Optional numbers for which 0 means the same as none, so that it is not sent. */
const NONE_IF_ZERO = new Set(['ballot', 'heldMs'])

function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return { bytes: Buffer.from(value).toString('hex') }
  if (Object.is(value, -0)) return 0
  if (Array.isArray(value)) return value.map(plain)
  if (typeof value !== 'object' || value === null) return value
  // The key of a `locking` is not sent, so it arrives as the command's changed key.
  const sent = 'lock' in value ? { ...value, key: null } : value
  const entries = Object.entries(sent).filter(([name, field]) => Boolean(field) || !NONE_IF_ZERO.has(name))
  return Object.fromEntries(entries.map(([name, field]) => [name, plain(field)]))
}

function encoded(odd: Frame): Buffer | null {
  try {
    return encodeFrame(odd)
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'protocol') return null
    throw error
  }
}

const labelOf = (one: Frame): string =>
  one.type === 'request' ? `request ${one.request.type}` : one.type === 'reply' ? `reply ${one.reply.type}` : one.type

test('whatever a client chooses, a frame that encodes also decodes to the same frame', async () => {
  const accepted = new Set<string>()
  const refused = new Set<string>()
  await fc.assert(
    fc.property(oddFrame, (odd) => {
      const bytes = encoded(odd)
      ;(bytes === null ? refused : accepted).add(labelOf(odd))
      if (bytes !== null) expect(plain(decodeFrame(Buffer.from(bytes)))).toEqual(plain(odd))
    }),
    { numRuns: 20_000 },
  )
  const types = ['write', 'read', 'scan', 'members', 'settings', 'compare', 'exchange', 'tree', 'handoff', 'probe']
  for (const type of [...types, 'read-batch', 'write-batch', 'atomic-batch', 'prepare', 'accept', 'command']) {
    expect(accepted).toContain(`request ${type}`)
    expect(refused).toContain(`request ${type}`)
  }
})

test('a large value is referenced instead of copied, and arrives whole', () => {
  const keyState = new Split(Buffer.from('head'), Buffer.alloc(70_000, 7))
  const write = {
    type: 'write',
    bucket: 'b',
    key: 'ключ',
    partition: 3,
    intent: 'handoff',
    hintFor: null,
    durable: true,
  } as const
  for (const more of [{}, { mergedAway: Buffer.of(1) }]) {
    const request = { ...write, keyState, membersDigest: 'm', settingsVersion: 2 ** 40, ...more }
    const sent = { type: 'request', id: 1, budgetMs: 0.5, time: 2 ** 50, trace: null, request } as const
    expect(packFrame(sent)[1]).toBe(keyState.tail)
    expect(decodeFrame(encodeFrame(sent))).toEqual({ ...sent, request: { ...request, keyState: whole(keyState) } })
  }
})

test('an increment beyond 64 bits is not encoded', () => {
  const address = { bucket: 'b', key: 'k', partition: 3, membersDigest: 'm', settingsVersion: 1 }
  const adding = (by: bigint): Frame => {
    const request = {
      type: 'command',
      ...address,
      steps: [{ ...GET, op: 'increment', by }],
      token: null,
      ageMs: 0,
    } as const
    return { type: 'request', id: 1, budgetMs: 5, time: 7, trace: null, request }
  }
  for (const by of [2n ** 63n - 1n, -(2n ** 63n)]) expect(decodeFrame(encodeFrame(adding(by)))).toEqual(adding(by))
  for (const by of [2n ** 63n, -(2n ** 63n) - 1n]) expect(encoded(adding(by))).toBeNull()
})

const place = { bucket: 'b', partitions: [3], after: null, limit: 10, membersDigest: '', settingsVersion: 0 }
const scan = { type: 'scan', prefix: '', ...place } as const
const asked = (request: Partial<ScanRequest>): Frame => ({
  type: 'request',
  id: 1,
  budgetMs: 5,
  time: 7,
  trace: null,
  request: { ...scan, ...request },
})

test('text limits count bytes, not characters', () => {
  for (const text of ['a'.repeat(1024), '€'.repeat(341), '😀'.repeat(256)]) {
    const place = { hash: '0'.repeat(16), key: text }
    expect(decodeFrame(encodeFrame(asked({ prefix: text, after: place })))).toMatchObject({ request: { prefix: text } })
    expect(() => encodeFrame(asked({ prefix: `${text}aa` })), text.slice(0, 2)).toThrow('malformed frame')
    expect(() => encodeFrame(asked({ after: { ...place, key: `${text}aa` } }))).toThrow('malformed frame')
  }
})
