// The wire layout of every peer request and reply: its code, then its fields in order, each with its bounds. The
// compiler checks the table against the types in `messages.ts`. Invariants: a code is never reused and fields are never
// reordered; parse(pack(m)) equals m; parsing yields only well-formed messages.

import { ACCEPT, COMMAND, FLOOR, OPTIONAL_BALLOT, PREPARE } from './atomic-formats.ts'
import type { AtomicBatchReply, AtomicBatchRequest } from './batch-messages.ts'
import { REPAIR_SWITCHES } from './dev-messages.ts'
import { VERDICTS } from './history-messages.ts'
import { INCREMENT, SURVEY } from './increment-messages.ts'
import {
  arrayOf,
  bucket,
  exactly,
  key,
  label,
  listAt,
  type Fields,
  integer,
  KEY_BYTES_MAX,
  NAME_BYTES_MAX,
  reject,
} from './fields.ts'
import { BOOTSTRAPPING, packTraced, READ, READ_BATCH, traced, WRITE, WRITE_BATCH } from './key-formats.ts'
import {
  AMOUNT,
  BINARY,
  BOOLEAN,
  HASH,
  INTEGER,
  type Field,
  type Format,
  formatOf,
  type Formats,
  type Layout,
  listOf,
  nullable,
  oneOf,
  optional,
  OPTIONAL_BINARY,
  OPTIONAL_FLAG,
  textOf,
  tuple,
} from './layout.ts'
import type { KeyRange, ListedKey, ListPosition, PartitionCount } from './listing-messages.ts'
import type { RefusalReason, Reply, ReplyOf, Request, RequestOf } from './messages.ts'
import { ABSENCE, CANCEL, LOWER_QUORUMS, REMOVAL_NOTES, REMOVALS } from './removal-messages.ts'
import {
  SNAPSHOT_COVERAGE,
  SNAPSHOT_GET,
  SNAPSHOT_HOLD,
  SNAPSHOT_RELEASE,
  SNAPSHOT_RESUME,
  SNAPSHOT_SCAN,
  SNAPSHOT_TAKE,
} from './snapshot-messages.ts'
import { PACE, REASON_CHARS_MAX, VITALS } from './vitals-messages.ts'
import { CHANGES, CLOCKS, CURSOR, NUDGE, WATCH } from './watch-messages.ts'

// A reason travels as its position in this list: append only.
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

const BUCKET: Field<string> = { parse: bucket }
const KEY: Field<string> = { parse: key }
const KEY_OR_EMPTY = textOf(KEY_BYTES_MAX)
const LABEL: Field<string> = { parse: label }

const POSITION = nullable(tuple<ListPosition>({ hash: HASH, key: KEY_OR_EMPTY }))
const LISTING = { prefix: KEY_OR_EMPTY, after: POSITION, limit: INTEGER, membersDigest: LABEL, settingsVersion: AMOUNT }
const KEY_RANGE = tuple<KeyRange>({ start: KEY_OR_EMPTY, end: nullable(KEY_OR_EMPTY), isDescending: BOOLEAN })
const PARTITION_COUNT = tuple<PartitionCount>({ partition: INTEGER, live: nullable(INTEGER), digest: AMOUNT })
const LISTED_KEYS = listOf(tuple<ListedKey>({ hash: HASH, key: KEY, digest: LABEL, live: nullable(BOOLEAN) }))

/** Each `prepare`, `accept` or `command` is a nested array, with its code. */
const ATOMIC_BATCH: Formats<AtomicBatchRequest, AtomicBatchReply> = {
  request: {
    pack: ({ requests, extension }, to) =>
      to.push(
        requests.map((one) => REQUESTS.pack([], one)),
        packTraced(extension),
      ),
    parse(fields, at) {
      exactly(fields, at + 2)
      const requests = listAt(fields, at, (list, i) => atomic(REQUESTS, list, i))
      return { type: 'atomic-batch', requests, extension: traced(fields, at + 1) }
    },
  },
  reply: {
    pack: ({ results }, to) => to.push(results.map((one) => one && REPLIES.pack([], one))),
    parse(fields, at) {
      exactly(fields, at + 1)
      const results = listAt(fields, at, (list, i) => (list[i] === null ? null : atomic(REPLIES, list, i)))
      return { type: 'atomic-batch', results }
    },
  },
}

function atomic<Message extends Request | Reply>(
  codec: MessageCodec<Message>,
  list: Fields,
  at: number,
): Atomic<Message> {
  const message = codec.parse(arrayOf(list, at), 0)
  const { type } = message
  return type === 'prepare' || type === 'accept' || type === 'command'
    ? (message as Atomic<Message>)
    : reject(at, 'a message of atomic buckets')
}

type Atomic<Message> = Extract<Message, { readonly type: 'prepare' | 'accept' | 'command' }>
type Description<Message> = Layout<Message> | Format<Message>

type Table = {
  readonly [Type in keyof ReplyOf]: {
    readonly code: number
    readonly request?: Description<RequestOf[Type & keyof RequestOf]>
    readonly reply: Description<ReplyOf[Type]>
  } & (Type extends keyof RequestOf ? { readonly request: unknown } : unknown)
}

const MESSAGES: Table = {
  write: { code: 1, ...WRITE },
  read: { code: 2, ...READ },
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
      packed: OPTIONAL_BINARY,
      load: optional(tuple({ percent: INTEGER })),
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
    reply: { open: INTEGER, done: INTEGER, keys: AMOUNT, bytes: AMOUNT, leaving: INTEGER, pace: PACE },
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
  size: { code: 61, request: { bucket: BUCKET }, reply: { keys: AMOUNT, bytes: AMOUNT, partitions: INTEGER } },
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
  'write-batch': { code: 66, ...WRITE_BATCH },
  'read-batch': { code: 67, ...READ_BATCH },
  cancel: { code: 68, ...CANCEL },
  verdicts: { code: 69, ...VERDICTS },
  prepare: { code: 70, ...PREPARE },
  accept: { code: 71, ...ACCEPT },
  command: { code: 72, ...COMMAND },
  floor: { code: 73, ...FLOOR },
  'atomic-batch': { code: 74, ...ATOMIC_BATCH },
  script: {
    code: 75,
    request: { action: oneOf(['add', 'find', 'flush']), bytes: BINARY },
    reply: { source: nullable(BINARY) },
  },
  'removal-notes': { code: 76, ...REMOVAL_NOTES },
  'repair-switches': { code: 77, ...REPAIR_SWITCHES },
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
      wantsCounts: optional(BOOLEAN),
    },
    reply: {
      keys: LISTED_KEYS,
      end: POSITION,
      bootstrapping: listOf(INTEGER),
      resyncing: listOf(INTEGER),
      counts: optional(listOf(PARTITION_COUNT)),
    },
  },
  watch: { code: 81, ...WATCH },
  nudge: { code: 82, ...NUDGE },
  changes: { code: 83, ...CHANGES },
  cursor: { code: 84, ...CURSOR },
  attempt: { code: 85, request: { attempt: LABEL }, reply: { isRunning: BOOLEAN } },
  clocks: { code: 88, ...CLOCKS },
  increment: { code: 90, ...INCREMENT },
  'snapshot-hold': { code: 91, ...SNAPSHOT_HOLD },
  'snapshot-resume': { code: 92, ...SNAPSHOT_RESUME },
  'snapshot-release': { code: 93, ...SNAPSHOT_RELEASE },
  'snapshot-coverage': { code: 94, ...SNAPSHOT_COVERAGE },
  'snapshot-scan': { code: 95, ...SNAPSHOT_SCAN },
  'snapshot-get': { code: 96, ...SNAPSHOT_GET },
  'snapshot-take': { code: 97, ...SNAPSHOT_TAKE },
  'lower-quorums': { code: 98, ...LOWER_QUORUMS },
  'counter-survey': { code: 99, ...SURVEY },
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
  const rows = Object.entries(MESSAGES).flatMap(([type, { code, [direction]: description }]) => {
    if (description === undefined) return []
    const { pack, parse } = formatOf<Message>(type, description)
    return [{ type, code, pack, parse }]
  })
  const byType = new Map(rows.map((row) => [row.type, row]))
  const byCode: (typeof rows)[number][] = []
  for (const row of rows) byCode[row.code] = row
  return {
    types: [...byType.keys()],
    pack(head, message) {
      const { code, pack } = byType.get(message.type) ?? reject(head.length, `a known ${direction}`)
      head.push(code)
      pack(message, head)
      return head
    },
    parse(fields, at) {
      const { parse } = byCode[integer(fields, at)] ?? reject(at, `a known ${direction}`)
      return parse(fields, at + 1)
    },
  }
}

export const REQUESTS: MessageCodec<Request> = codecOf('request')
export const REPLIES: MessageCodec<Reply> = codecOf('reply')
