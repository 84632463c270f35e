// Every peer request and reply, with its code, its feature level and its fields. The types in `messages.ts` follow from
// this table. Invariants: a code is never reused, fields are never reordered, and a released level never changes;
// parse(pack(m)) equals m; parsing yields only well-formed messages.

import { ACCEPT, COMMAND, PREPARE } from './atomic-formats.ts'
import { ATTEMPT, FLOOR } from './atomic-messages.ts'
import type { AtomicBatchReply, AtomicBatchRequest } from './batch-messages.ts'
import { LEASE, USES } from './cache-messages.ts'
import { INTENT, LEVEL, MEMBERS, PLACEMENTS, PROBE, SETTINGS } from './cluster-messages.ts'
import { COMPACTION } from './compaction-messages.ts'
import { REPAIR_SWITCHES } from './dev-messages.ts'
import { arrayOf, exactly, type Fields, integer, listAt, reject } from './fields.ts'
import { DISK_VERDICTS } from './history-messages.ts'
import { INCREMENT, SURVEY } from './increment-messages.ts'
import { packTraced, READ, READ_BATCH, traced, WRITE, WRITE_BATCH } from './key-formats.ts'
import { type Format, formatOf, type Formats, type Layout, type Message } from './layout.ts'
import { LIST, SCAN } from './listing-messages.ts'
import { LOSS_TABLE, LOSSES } from './loss-messages.ts'
import { SCRIPT, SENTINEL } from './redis-messages.ts'
import { REFUSAL } from './refusal.ts'
import { ABSENCE, CANCEL, LOWER_QUORUMS, LOWEST_W, REMOVAL_NOTES, REMOVALS } from './removal-messages.ts'
import { COMPARE, HANDOFF, PARTITION_CLOCKS, SYNC, TREE } from './repair-messages.ts'
import {
  SNAPSHOT_COVERAGE,
  SNAPSHOT_GET,
  SNAPSHOT_HOLD,
  SNAPSHOT_RELEASE,
  SNAPSHOT_RESUME,
  SNAPSHOT_SCAN,
  SNAPSHOT_TAKE,
} from './snapshot-messages.ts'
import { ACTOR_NAMES, BUCKETS, HINT_TARGETS, PROGRESS, RATES, SIZE, STALLS } from './status-messages.ts'
import { VITALS } from './vitals-messages.ts'
import { CHANGES, CLOCKS, CURSOR, NUDGE, WATCH } from './watch-messages.ts'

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

function atomic<T extends { readonly type: string }>(codec: MessageCodec<T>, list: Fields, at: number): Atomic<T> {
  const message = codec.parse(arrayOf(list, at), 0)
  const { type } = message
  return type === 'prepare' || type === 'accept' || type === 'command'
    ? (message as Atomic<T>)
    : reject(at, 'a message of atomic buckets')
}

type Atomic<T> = Extract<T, { readonly type: 'prepare' | 'accept' | 'command' }>

type Description = Layout | Pick<Format<unknown>, 'parse'>

interface Row {
  readonly code: number
  /** The feature level that introduced the message. A member of a lower level would close the link on it. */
  readonly level: number
  readonly request?: Description
  readonly reply: Description
}

export const MESSAGES = {
  write: { code: 1, level: 0, ...WRITE },
  read: { code: 2, level: 0, ...READ },
  list: { code: 3, level: 0, ...LIST },
  members: { code: 4, level: 0, ...MEMBERS },
  settings: { code: 5, level: 0, ...SETTINGS },
  compare: { code: 6, level: 0, ...COMPARE },
  exchange: { code: 7, level: 0, ...SYNC },
  tree: { code: 8, level: 0, ...TREE },
  handoff: { code: 9, level: 0, ...HANDOFF },
  refused: { code: 10, level: 0, reply: REFUSAL },
  progress: { code: 11, level: 0, ...PROGRESS },
  probe: { code: 12, level: 0, ...PROBE },
  placements: { code: 13, level: 0, ...PLACEMENTS },
  intent: { code: 14, level: 3, ...INTENT },
  level: { code: 43, level: 3, ...LEVEL },
  buckets: { code: 44, level: 1, ...BUCKETS },
  uses: { code: 50, level: 1, ...USES },
  lease: { code: 55, level: 1, ...LEASE },
  rates: { code: 60, level: 1, ...RATES },
  size: { code: 61, level: 3, ...SIZE },
  absence: { code: 62, level: 3, ...ABSENCE },
  removals: { code: 63, level: 3, ...REMOVALS },
  vitals: { code: 64, level: 1, ...VITALS },
  stalls: { code: 65, level: 3, ...STALLS },
  'write-batch': { code: 66, level: 1, ...WRITE_BATCH },
  'read-batch': { code: 67, level: 1, ...READ_BATCH },
  cancel: { code: 68, level: 4, ...CANCEL },
  verdicts: { code: 69, level: 4, ...DISK_VERDICTS },
  prepare: { code: 70, level: 1, ...PREPARE },
  accept: { code: 71, level: 1, ...ACCEPT },
  command: { code: 72, level: 1, ...COMMAND },
  floor: { code: 73, level: 2, ...FLOOR },
  'atomic-batch': { code: 74, level: 2, ...ATOMIC_BATCH },
  script: { code: 75, level: 2, ...SCRIPT },
  'removal-notes': { code: 76, level: 4, ...REMOVAL_NOTES },
  'repair-switches': { code: 77, level: 4, ...REPAIR_SWITCHES },
  sentinel: { code: 79, level: 3, ...SENTINEL },
  scan: { code: 80, level: 2, ...SCAN },
  watch: { code: 81, level: 2, ...WATCH },
  nudge: { code: 82, level: 2, ...NUDGE },
  changes: { code: 83, level: 2, ...CHANGES },
  cursor: { code: 84, level: 3, ...CURSOR },
  attempt: { code: 85, level: 3, ...ATTEMPT },
  'lowest-w': { code: 87, level: 6, ...LOWEST_W },
  clocks: { code: 88, level: 5, ...CLOCKS },
  increment: { code: 90, level: 1, ...INCREMENT },
  'snapshot-hold': { code: 91, level: 4, ...SNAPSHOT_HOLD },
  'snapshot-resume': { code: 92, level: 4, ...SNAPSHOT_RESUME },
  'snapshot-release': { code: 93, level: 4, ...SNAPSHOT_RELEASE },
  'snapshot-coverage': { code: 94, level: 4, ...SNAPSHOT_COVERAGE },
  'snapshot-scan': { code: 95, level: 4, ...SNAPSHOT_SCAN },
  'snapshot-get': { code: 96, level: 4, ...SNAPSHOT_GET },
  'snapshot-take': { code: 97, level: 5, ...SNAPSHOT_TAKE },
  'lower-quorums': { code: 98, level: 5, ...LOWER_QUORUMS },
  'counter-survey': { code: 99, level: 5, ...SURVEY },
  losses: { code: 110, level: 6, ...LOSSES },
  'actor-names': { code: 111, level: 6, ...ACTOR_NAMES },
  compaction: { code: 112, level: 6, ...COMPACTION },
  'loss-table': { code: 117, level: 7, ...LOSS_TABLE },
  'hint-targets': { code: 118, level: 7, ...HINT_TARGETS },
  'partition-clocks': { code: 119, level: 8, ...PARTITION_CLOCKS },
} satisfies Record<string, Row>

type Table = typeof MESSAGES
type Direction = 'request' | 'reply'

/** The union of all requests, or of all replies. */
export type AnyMessage<D extends Direction> = {
  [Type in keyof Table]: Table[Type] extends Record<D, infer Described> ? Message<Type, Described> : never
}[keyof Table]

/** Packs and parses the messages of one direction. They follow a frame's own slots in the same flat array. */
export interface MessageCodec<T> {
  readonly types: readonly string[]
  /** Appends the message to `head`. */
  pack(head: unknown[], message: T): readonly unknown[]
  /** Reads the message whose code is at `at`; the array must end with it. */
  parse(fields: Fields, at: number): T
}

function codecOf<T extends { readonly type: string }>(direction: Direction): MessageCodec<T> {
  const rows = Object.entries<Row>(MESSAGES).flatMap(([type, { code, [direction]: description }]) => {
    if (description === undefined) return []
    const { pack, parse } = formatOf<T>(type, description)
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

export const REQUESTS: MessageCodec<AnyMessage<'request'>> = codecOf('request')
export const REPLIES: MessageCodec<AnyMessage<'reply'>> = codecOf('reply')
