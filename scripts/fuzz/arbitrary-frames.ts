// Generators of well-formed frames, for property tests of the codec and for the fuzzer. They follow from the layouts.

import * as fc from 'fast-check'
import type { Arbitrary } from 'fast-check'
import { type Lock, LOCK_ID_BYTES } from '../../src/extensions/atomic/model/lock.ts'
import { WRITE_NUMBER_MAX, type WriteNumber } from '../../src/core/at-most-once/write-number.ts'
import { ENDED_RUNS } from '../../src/support/protocol/history-messages.ts'
import {
  AMOUNT,
  BINARY,
  constant,
  INTEGER,
  integerUpTo,
  LABEL,
  type Layout,
  NAME,
  nullable,
  optional,
  type Shape,
} from '../../src/support/protocol/layout.ts'
import { MESSAGES } from '../../src/server/node/peer-protocol.ts'
import {
  type Frame,
  GOODBYE_FRAME,
  HEARTBEAT_FRAME,
  type HelloFrame,
  PROOF_FRAME,
  type ReplyFrame,
  type RequestFrame,
} from '../../src/support/protocol/messages.ts'

type Described = Pick<Layout[string], 'shape' | 'optional'>
/** For the frames that `codec.ts` packs by hand. The compiler demands each of their fields. */
type LayoutFor<T> = Record<Exclude<keyof T, 'type'>, Described>
type ObjectShape = Extract<Shape, { kind: 'object' }>

const objectShape = (type: string, layout: Record<string, Described>): ObjectShape => ({
  kind: 'object',
  type,
  layout: layout as Layout,
})

function messagesOf(direction: 'request' | 'reply'): ObjectShape[] {
  const rows = Object.entries<{ request?: Layout; reply: Layout }>(MESSAGES)
  return rows.flatMap(([type, { [direction]: layout }]) => (layout ? [objectShape(type, layout)] : []))
}

const SHORT = integerUpTo(0xffff)
const SET_FLAG = { ...optional(LABEL), shape: constant(true) }
const HELLO: LayoutFor<HelloFrame> = {
  version: SHORT,
  name: NAME,
  to: nullable(NAME),
  storage: NAME,
  peerAddress: LABEL,
  clientAddress: LABEL,
  clusterId: nullable(LABEL),
  clusterName: LABEL,
  nonce: { shape: constant(new Uint8Array(16).fill(1), new Uint8Array(64).fill(2)) },
  table: BINARY,
  software: nullable(LABEL),
  recovered: nullable(AMOUNT),
  featureLevel: SHORT,
  encryptsLinks: SET_FLAG,
  clientTls: SET_FLAG,
  endedRuns: optional(ENDED_RUNS),
}

/** The shape of a frame for each request and each reply, and of each other frame. */
export const FRAME_SHAPES: readonly ObjectShape[] = [
  ...messagesOf('request').map((shape) => {
    const head = { id: INTEGER, budgetMs: AMOUNT, time: AMOUNT, trace: nullable(LABEL) }
    return objectShape('request', { ...head, request: { shape } } satisfies LayoutFor<RequestFrame>)
  }),
  ...messagesOf('reply').map((shape) =>
    objectShape('reply', { id: INTEGER, time: AMOUNT, reply: { shape } } satisfies LayoutFor<ReplyFrame>),
  ),
  objectShape('hello', HELLO),
  objectShape('proof', PROOF_FRAME),
  objectShape('heartbeat', HEARTBEAT_FRAME),
  objectShape('goodbye', GOODBYE_FRAME),
]

const CHARACTERS_MAX = 20
const shortText = fc.string({ unit: 'binary', maxLength: CHARACTERS_MAX }).filter((text) => text.isWellFormed())
const hexOf = (bits: number): Arbitrary<string> =>
  fc.bigInt(0n, 2n ** BigInt(bits) - 1n).map((value) => value.toString(16).padStart(bits / 4, '0'))

const NAMED = {
  'text-pair': fc.tuple(shortText, shortText),
  'write-number': fc
    .nat(WRITE_NUMBER_MAX)
    .chain((number) =>
      fc.record<WriteNumber>({ client: hexOf(64), number: fc.constant(number), floor: fc.nat(number) }),
    ),
  lock: fc.record<Lock>({
    attempt: hexOf(8 * LOCK_ID_BYTES),
    anchor: shortText,
    owner: shortText,
    lockedAtMs: fc.nat(),
    patienceMs: fc.nat(),
    writes: fc
      .array(
        fc.tuple(shortText, fc.record({ revision: fc.nat(), value: fc.constant(null), keepsContent: fc.boolean() })),
        { maxLength: 2 },
      )
      .map((writes) => new Map(writes)),
  }),
}

export function arbitraryOf(shape: Shape): Arbitrary<unknown> {
  switch (shape.kind) {
    case 'boolean':
      return fc.boolean()
    case 'amount':
      return fc.oneof(fc.nat(), fc.double({ min: 0, max: Number.MAX_SAFE_INTEGER, noNaN: true }).map(Math.abs))
    case 'binary':
      return fc.uint8Array({ maxLength: 40 })
    case 'integer':
      return fc.integer({ min: shape.min, max: shape.max })
    case 'text': {
      const long = 'ж'.repeat(Math.floor(Math.min(shape.max, 1024) / 2))
      const short = shortText.filter((text) => text.length >= shape.min && Buffer.byteLength(text) <= shape.max)
      return fc.oneof({ arbitrary: short, weight: 9 }, fc.constant(long))
    }
    case 'hex':
      return hexOf(shape.bits)
    case 'bigint':
      return fc.bigInt(-(2n ** BigInt(shape.bits - 1)), 2n ** BigInt(shape.bits - 1) - 1n)
    case 'constant':
      return fc.constantFrom(...shape.values)
    case 'list':
      return fc.array(arbitraryOf(shape.item), { maxLength: 4 })
    case 'union':
      return fc.oneof(...shape.members.map(arbitraryOf))
    case 'object':
      return objectOf(shape)
    case 'named':
      return NAMED[shape.name]
  }
}

/** Generates an object as a receiver sees it, so that it equals itself after a round trip. */
function objectOf({ layout, type }: ObjectShape): Arbitrary<unknown> {
  const fields = Object.entries(layout)
  const model = fields.map(([name, field]): [string, Arbitrary<unknown>] => {
    const values = arbitraryOf(field.shape)
    return [name, field.optional && !field.optional.sendsZero ? values.filter(Boolean) : values]
  })
  const requiredKeys = fields.filter(([, field]) => !field.optional).map(([name]) => name)
  return fc.record(Object.fromEntries(model), { requiredKeys }).map((object) => ({
    ...(type !== undefined && { type }),
    ...object,
    // The receiver of a command takes the key of its `locking` from the command.
    ...(type === 'command' && 'locking' in object && { locking: { ...(object.locking as object), key: object.key } }),
  }))
}

/** The messages that every client operation causes. */
export const FREQUENT: RegExp = /^(?:read|write|prepare|accept|command)$|-batch$/

export const frame = fc.oneof(
  ...FRAME_SHAPES.map((shape) => ({ arbitrary: arbitraryOf(shape), weight: weightOf(shape) })),
) as Arbitrary<Frame>

/** The frames of a handshake, heartbeats and the frequent messages get a larger share. */
function weightOf({ layout }: ObjectShape): number {
  const message = (layout.request ?? layout.reply)?.shape
  if (message?.kind !== 'object') return 20
  return FREQUENT.test(message.type ?? '') ? 4 : 1
}
