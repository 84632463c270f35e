// The wire layout of every peer request and reply: its code, then its fields in order, each with its bounds. Packing
// and parsing both follow from this table, and the compiler checks it against the types in `messages.ts`. Invariants: a
// code is never reused and fields are never reordered; parse(pack(m)) equals m; parsing yields only well-formed
// messages.

import { ACCEPT, COMMAND, FLOOR, OPTIONAL_BALLOT, PREPARE } from './atomic-layouts.ts'
import {
  type AtomicReply,
  type AtomicRequest,
  type BatchedRead,
  type BatchedWrite,
  type ReadExtension,
  type Traced,
  USUAL_WRITES,
} from './batch-messages.ts'
import { INCREMENT } from './increment-messages.ts'
import {
  arrayOf,
  STORED_NAME_BYTES_MAX,
  TRACE_BYTES_MAX,
  type Fields,
  integer,
  KEY_BYTES_MAX,
  LABEL_BYTES_MAX,
  NAME_BYTES_MAX,
  reject,
} from './fields.ts'
import type { Bootstrapping, WriteReply, WriteRequest } from './key-messages.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  HASH,
  indexOr,
  INTEGER,
  type Field,
  type Layout,
  listOf,
  nullable,
  oneOf,
  optional,
  OPTIONAL_BINARY,
  OPTIONAL_FLAG,
  packFields,
  parseFields,
  slotsOf,
  SPLIT_BINARY,
  textOf,
  trueOr,
  tuple,
} from './layout.ts'
import type { KeyRange, ListedKey, ListPosition } from './listing-messages.ts'
import type { RefusalReason, Reply, ReplyOf, Request, RequestOf } from './messages.ts'
import { ABSENCE, REMOVALS } from './removal-messages.ts'
import { REASON_CHARS_MAX, VITALS } from './vitals-messages.ts'
import { CHANGES, CURSOR, NUDGE, WATCH } from './watch-messages.ts'

// Enumerations travel as their position in these lists: append only.
const INTENTS: readonly WriteRequest['intent'][] = ['client', 'repair', 'handoff']
const OUTCOMES: readonly WriteReply['outcome'][] = ['stored', 'already', 'hinted']
const REASONS: readonly RefusalReason[] = [
  'stale-members',
  'stale-settings',
  'not-home',
  'too-many-siblings',
  'idempotency-mismatch',
  'clock-ahead',
  'hints-full',
  'storage-full',
  'not-serving',
  'too-late',
  'not-live',
  'lease-lost',
]

const BUCKET = textOf(STORED_NAME_BYTES_MAX, 1)
const KEY = textOf(KEY_BYTES_MAX, 1)
const KEY_OR_EMPTY = textOf(KEY_BYTES_MAX)
const LABEL = textOf(LABEL_BYTES_MAX)

const RESYNCING = 2
const BOOTSTRAPPING: Field<Bootstrapping> = {
  parse: (fields, at) => (fields[at] === RESYNCING ? 'resyncing' : BOOLEAN.parse(fields, at)),
  pack: (state) => (state === 'resyncing' ? RESYNCING : state),
}

const WRITTEN: Layout<BatchedWrite> = {
  outcome: oneOf(OUTCOMES),
  durable: BOOLEAN,
  hadLiveValue: BOOLEAN,
  siblings: INTEGER,
  context: nullable(BINARY),
  refusedDots: nullable(BINARY),
  bootstrapping: BOOTSTRAPPING,
}
const BATCH = {
  bucket: BUCKET,
  membersDigest: LABEL,
  settingsVersion: AMOUNT,
  keys: listOf(KEY),
  partitions: listOf(INTEGER),
}
const POSITION = nullable(tuple<ListPosition>({ hash: HASH, key: KEY_OR_EMPTY }))
const LISTING = { prefix: KEY_OR_EMPTY, after: POSITION, limit: INTEGER, membersDigest: LABEL, settingsVersion: AMOUNT }
const KEY_RANGE = tuple<KeyRange>({ start: KEY_OR_EMPTY, end: nullable(KEY_OR_EMPTY), isDescending: BOOLEAN })
const LISTED_KEYS = listOf(tuple<ListedKey>({ hash: HASH, key: KEY, digest: LABEL, live: BOOLEAN }))

const TRACED = { traces: listOf(textOf(TRACE_BYTES_MAX)) }

/** A `prepare`, `accept` or `command` as a nested array, with its code. */
function atomic<Message extends Request | Reply>(codec: () => MessageCodec<Request | Reply>): Field<Message> {
  return {
    parse: (fields, at) => {
      const message = codec().parse(arrayOf(fields, at), 0)
      const { type } = message
      return type === 'prepare' || type === 'accept' || type === 'command'
        ? (message as Message)
        : reject(at, 'a message of atomic buckets')
    },
    pack: (message) => codec().pack([], message),
  }
}

type Table = {
  readonly [Type in keyof ReplyOf]: {
    readonly code: number
    readonly request?: Layout<RequestOf[Type & keyof RequestOf]>
    readonly reply: Layout<ReplyOf[Type]>
  } & (Type extends keyof RequestOf ? { readonly request: unknown } : unknown)
}

const MESSAGES: Table = {
  write: {
    code: 1,
    request: {
      bucket: BUCKET,
      key: KEY,
      partition: INTEGER,
      intent: oneOf(INTENTS),
      keyState: SPLIT_BINARY,
      hintFor: nullable(textOf(NAME_BYTES_MAX)),
      durable: BOOLEAN,
      membersDigest: LABEL,
      settingsVersion: AMOUNT,
      mergedAway: OPTIONAL_BINARY,
      relaxesLimits: optional(BOOLEAN),
    },
    reply: WRITTEN,
  },
  read: {
    code: 2,
    request: {
      bucket: BUCKET,
      key: KEY,
      partition: INTEGER,
      expectDigest: nullable(LABEL),
      mustInclude: nullable(BINARY),
      fallback: BOOLEAN,
      membersDigest: LABEL,
      settingsVersion: AMOUNT,
      ownCopyOnly: optional(BOOLEAN),
    },
    reply: {
      digest: LABEL,
      keyState: nullable(SPLIT_BINARY),
      missing: nullable(BINARY),
      bootstrapping: BOOTSTRAPPING,
      predatesMove: OPTIONAL_FLAG,
    },
  },
  list: {
    code: 3,
    request: { bucket: BUCKET, partition: INTEGER, ...LISTING },
    reply: { bootstrapping: BOOTSTRAPPING, keys: LISTED_KEYS, more: BOOLEAN },
  },
  members: { code: 4, request: { table: BINARY }, reply: { table: BINARY } },
  settings: { code: 5, request: { settings: BINARY }, reply: { settings: BINARY } },
  compare: {
    code: 6,
    request: { digest: LABEL, entries: nullable(BINARY), syncDigest: LABEL },
    reply: { equal: BOOLEAN, differing: nullable(BINARY), ballot: OPTIONAL_BALLOT },
  },
  exchange: {
    code: 7,
    request: {
      partition: INTEGER,
      clock: BINARY,
      bootstrapping: BOOLEAN,
      syncId: LABEL,
      cursor: nullable(BINARY),
      bytesMax: INTEGER,
      leaves: nullable(listOf(INTEGER)),
      syncDigest: LABEL,
    },
    reply: {
      syncId: LABEL,
      records: listOf(tuple<SyncedRecord>({ bucket: BUCKET, key: KEY, keyState: BINARY })),
      next: nullable(BINARY),
      clock: nullable(BINARY),
      root: nullable(LABEL),
      bootstrapping: BOOLEAN,
      evicted: OPTIONAL_BINARY,
      floors: OPTIONAL_BINARY,
    },
  },
  tree: {
    code: 8,
    request: { partition: INTEGER, level: INTEGER, nodes: listOf(INTEGER) },
    reply: { digests: listOf(LABEL) },
  },
  handoff: { code: 9, request: { pendingBytes: AMOUNT }, reply: { bytesGranted: AMOUNT } },
  refused: { code: 10, reply: { reason: oneOf(REASONS), correction: nullable(BINARY) } },
  progress: {
    code: 11,
    request: {},
    reply: { open: INTEGER, done: INTEGER, keys: AMOUNT, bytes: AMOUNT, leaving: INTEGER },
  },
  probe: {
    code: 12,
    request: { member: textOf(NAME_BYTES_MAX, 1) },
    reply: { storage: nullable(LABEL), bootstrapping: BOOLEAN, resyncing: OPTIONAL_FLAG },
  },
  placements: { code: 13, request: {}, reply: { placements: listOf(BINARY) } },
  intent: { code: 14, request: { id: INTEGER, subjects: listOf(LABEL) }, reply: { others: listOf(LABEL) } },
  level: { code: 43, request: { storage: LABEL }, reply: { level: nullable(INTEGER) } },
  buckets: { code: 44, request: {}, reply: { names: listOf(BUCKET), bootstrapping: BOOLEAN } },
  uses: { code: 50, request: { bucket: BUCKET, uses: BINARY }, reply: {} },
  lease: {
    code: 55,
    request: {
      bucket: BUCKET,
      key: KEY,
      partition: INTEGER,
      action: oneOf(['hold', 'confirm', 'check']),
      id: AMOUNT,
      leaseMs: INTEGER,
      writeTimestamp: nullable(AMOUNT),
    },
    reply: { isTaken: BOOLEAN },
  },
  rates: {
    code: 60,
    request: {},
    reply: {
      keys: listOf(tuple<KeyRate>({ bucket: BUCKET, key: KEY, readsPerSecond: AMOUNT, writesPerSecond: AMOUNT })),
    },
  },
  absence: { code: 62, ...ABSENCE },
  removals: { code: 63, ...REMOVALS },
  vitals: { code: 64, ...VITALS },
  stalls: { code: 65, request: {}, reply: { warnings: listOf(textOf(3 * REASON_CHARS_MAX)) } },
  'write-batch': {
    code: 66,
    request: { ...BATCH, durable: BOOLEAN, keyStates: listOf(BINARY), extension: optional(tuple<Traced>(TRACED)) },
    reply: { results: listOf(nullable(indexOr(USUAL_WRITES, tuple(WRITTEN)))) },
  },
  'read-batch': {
    code: 67,
    request: {
      ...BATCH,
      expectDigests: listOf(nullable(LABEL)),
      extension: optional(tuple<ReadExtension>({ ...TRACED, expectDots: BINARY, ofVotes: BOOLEAN })),
    },
    reply: { results: listOf(nullable(trueOr(tuple<BatchedRead>({ digest: LABEL, keyState: nullable(BINARY) })))) },
  },
  prepare: { code: 70, ...PREPARE },
  accept: { code: 71, ...ACCEPT },
  command: { code: 72, ...COMMAND },
  floor: { code: 73, ...FLOOR },
  'atomic-batch': {
    code: 74,
    request: { requests: listOf(atomic<AtomicRequest>(() => REQUESTS)), extension: tuple<Traced>(TRACED) },
    reply: { results: listOf(nullable(atomic<AtomicReply>(() => REPLIES))) },
  },
  script: {
    code: 75,
    request: { action: oneOf(['add', 'find', 'flush']), bytes: BINARY },
    reply: { source: nullable(BINARY) },
  },
  sentinel: {
    code: 79,
    request: { host: LABEL, respPort: INTEGER, sentinelPort: INTEGER, isMaster: BOOLEAN, wasAsked: BOOLEAN },
    reply: {},
  },
  scan: {
    code: 80,
    request: {
      bucket: BUCKET,
      partitions: listOf(INTEGER),
      ...LISTING,
      range: optional(KEY_RANGE),
      salvage: optional(BOOLEAN),
    },
    reply: { keys: LISTED_KEYS, end: POSITION, bootstrapping: listOf(INTEGER), resyncing: listOf(INTEGER) },
  },
  watch: { code: 81, ...WATCH },
  nudge: { code: 82, ...NUDGE },
  changes: { code: 83, ...CHANGES },
  cursor: { code: 84, ...CURSOR },
  increment: { code: 90, ...INCREMENT },
}

type KeyRate = ReplyOf['rates']['keys'][number]
type SyncedRecord = ReplyOf['exchange']['records'][number]

/** Packs and parses the messages of one direction. They follow a frame's own slots in the same flat array. */
export interface MessageCodec<Message> {
  readonly types: readonly string[]
  /** Appends the message to `head`. */
  pack(head: unknown[], message: Message): readonly unknown[]
  /** Reads the message whose code is at `at`; the array must end with it. */
  parse(fields: Fields, at: number): Message
}

function codecOf<Message extends Request | Reply>(direction: 'request' | 'reply'): MessageCodec<Message> {
  const rows = Object.entries(MESSAGES).flatMap(([type, { code, [direction]: layout }]) =>
    layout ? [{ type, code, slots: slotsOf(layout) }] : [],
  )
  const byType = new Map(rows.map((row) => [row.type, row]))
  const byCode = new Map(rows.map((row) => [row.code, row]))
  return {
    types: [...byType.keys()],
    pack(head, message) {
      const { code, slots } = byType.get(message.type) ?? reject(head.length, `a known ${direction}`)
      head.push(code)
      return packFields(slots, message, head)
    },
    parse(fields, at) {
      const { type, slots } = byCode.get(integer(fields, at)) ?? reject(at, `a known ${direction}`)
      return parseFields(slots, fields, at + 1, { type }) as Message
    },
  }
}

export const REQUESTS: MessageCodec<Request> = codecOf('request')
export const REPLIES: MessageCodec<Reply> = codecOf('reply')
