// TypeBox schemas of JSON bodies, queries and paths. They validate requests and make up the OpenAPI document. No
// request body allows unknown properties.

import { type TSchema, Type } from 'typebox'
import { COMBINED_WRITES_MAX } from '../../../core/combined-writes.ts'
import {
  type BucketSettings,
  type Preset,
  PRESETS,
  SETTING_NAMES,
  SETTINGS,
} from '../../../core/membership/bucket-settings.ts'
import { SETTING_TEXTS } from '../../../core/membership/setting-texts.ts'
import type { SettingType } from '../../../core/membership/setting-types.ts'
import {
  optional,
  text,
  flag,
  number,
  integer,
  texts,
  listOf,
  rows,
  orNull,
  oneOf,
  only,
} from '../../../support/schemas/parts.ts'
import {
  BUCKET_BYTES_MAX,
  CHANGES_LIMIT_MAX,
  CURSOR_CHARS_MAX,
  KEY_BYTES_MAX,
  LIST_LIMIT_DEFAULT,
  LIST_LIMIT_MAX,
  SHARDS_MAX,
} from '../../service/limits.ts'
import { PAGE_BYTES_MAX, WAIT_MS_MAX, WATCH_WAIT_MS } from '../limits.ts'
import { FIELD_SCHEMAS, schemasOf } from '../options.ts'
import { flagParameter, parameterOf } from '../parameters.ts'
import { PROBLEMS } from '../errors/problems.ts'

function schemaOf({ kind, accepts, words = [], range, isWhole }: SettingType, description?: string): TSchema {
  if (kind === 'flag') return flag(description)
  if (kind === 'choice') return oneOf(words, description)
  const amount = isWhole ? Type.Integer : Type.Number
  const about = description === undefined ? {} : { description }
  const others = [...words.map((word) => Type.Literal(word)), ...(accepts(null) ? [Type.Null()] : [])]
  return others.length === 0 ? amount({ ...range, ...about }) : Type.Union([amount({ ...range }), ...others], about)
}

export const BucketJson = only(
  Object.fromEntries(
    SETTING_NAMES.map((name) => {
      const schema = schemaOf(SETTINGS[name].type, SETTING_TEXTS[name].description)
      return [name, SETTINGS[name].group === 'basic' ? schema : optional(schema)]
    }),
  ),
)

const preset = oneOf(
  Object.keys(PRESETS),
  'A starting point, which the other properties override. `sessions`: siblings, durable, quorum reads and writes. `cache`: lww, memory durability, eviction, r=1 and a TTL jitter of 0.1.',
)

export type BucketChangesShape = Partial<BucketSettings> & {
  readonly preset?: Preset
  readonly mode?: BucketSettings['conflict']
  readonly ttl?: BucketSettings['ttlSeconds']
}

export const BucketChangesJson = only({
  preset: optional(preset),
  ...Type.Partial(BucketJson).properties,
  mode: optional(
    schemaOf(SETTINGS.conflict.type, 'Another name for `conflict`. If both are given, the two must agree.'),
  ),
  ttl: optional(
    schemaOf(SETTINGS.ttlSeconds.type, 'Another name for `ttlSeconds`. If both are given, the two must agree.'),
  ),
})

export const BucketsJson = Type.Object({
  buckets: rows({ name: text(), configured: flag(), settings: BucketJson }),
  unknownModes: optional(
    Type.Array(text(), {
      description: 'The buckets that are not served until settings that damage has destroyed are supplied.',
    }),
  ),
  more: optional(flag('With `all`: whether unconfigured buckets after the first 10,000 were left out.')),
  mayLackKeys: optional(flag('The bucket is affected by a loss of keys that the operator has not accepted.')),
  partial: optional(flag('With `salvage`: whether some partition has no complete replica within reach.')),
})

export const BucketHintsJson = Type.Object({ hintsPending: flag() })

const salvage = flagParameter(
  '`true` needs no quorum, and returns what the reachable replicas hold, which may be stale or never committed.',
)

export const BucketsQuery = Type.Object({
  salvage,
  all: flagParameter('`true` also lists the unconfigured buckets that hold keys on any member.'),
})

const bucketName = text(`1–${BUCKET_BYTES_MAX} bytes of UTF-8, percent-encoded; not "." or "..".`)

export const BucketPath = Type.Object({ bucket: bucketName })

export const KeyPath = Type.Object({
  bucket: bucketName,
  key: text(`1–${KEY_BYTES_MAX} bytes of UTF-8, percent-encoded (a / is %2F); not "." or "..".`),
})

export const UPDATE_FIELDS = {
  add: optional(texts('In a `set` bucket: the elements to add.')),
  set: optional(Type.Record(text(), Type.Unknown(), { description: 'In a `map` bucket: the fields to set.' })),
  remove: optional(texts('The elements or fields to remove.')),
}

export const CollectionJson = Type.Union([texts(), Type.Record(text(), Type.Unknown())], {
  description: 'A set as a sorted array, or a map as an object.',
})

export function countUpTo(maximum: number, description: string, byDefault?: number): Type.TOptional<Type.TInteger> {
  return optional(Type.Integer({ minimum: 1, maximum, ...(byDefault && { default: byDefault }), description }))
}

export function pageCursor(rule: string): Type.TOptional<Type.TString> {
  const description = `The cursor from the previous page. ${rule}`
  return optional(Type.String({ maxLength: CURSOR_CHARS_MAX, description }))
}

const numberOrText = (description: string): TSchema => optional(Type.Union([number(), text()], { description }))

/**
 * The fields of all operations of a batch, besides `op`. One that does not apply to an operation has no effect on it.
 */
export const OPERATION_FIELDS = {
  bucket: text(`1–${BUCKET_BYTES_MAX} bytes of UTF-8, not percent-encoded.`),
  key: text(`1–${KEY_BYTES_MAX} bytes of UTF-8, not percent-encoded.`),
  ...FIELD_SCHEMAS,
  text: optional(text('The value, stored as UTF-8. A put has exactly one of `text`, `json`, `base64` and `bytes`.')),
  json: optional(Type.Unknown({ description: 'The value of a put: any JSON, also null, stored as its text.' })),
  base64: optional(text('The value in base64.')),
  bytes: optional(Type.String({ format: 'binary', description: 'MessagePack only: the value.' })),
  contentType: optional(text('Default: `application/json` with `json`, and otherwise `application/octet-stream`.')),
  expiresAt: numberOrText('Instead of `ttl`: a future time, in RFC 3339 format or in milliseconds since 1970.'),
  by: numberOrText('Of an increment: a signed 64-bit integer, as a string beyond 2^53. Default: 1.'),
  combines: countUpTo(
    COMBINED_WRITES_MAX,
    'How many of a client’s writes this put, increment or update stands for. In an atomic bucket, each takes a revision.',
  ),
  ...UPDATE_FIELDS,
}

const waitOf = (byDefault: string): string =>
  `How long to wait for a change: seconds, or a number with a unit (\`30s\`); at most ${WAIT_MS_MAX / 1000} s. Default: ${byDefault}. A stream ignores it.`

export const WatchQuery = Type.Object({
  after: optional(text('The ETag that the client has, or `none` for no value. Without it, the answer comes at once.')),
  wait: parameterOf(Type.Union([number(), text()]), waitOf(`${WATCH_WAIT_MS / 1000} s`)),
  ...schemasOf('watch', 'parameter'),
})

const prefix = optional(text(`Only keys that begin with this: at most ${KEY_BYTES_MAX} bytes of UTF-8.`))
const FEED_CURSOR = 'The cursor of the last page. Without one the feed starts with all keys, and `now` skips them.'
const feedOptions = {
  prefix,
  shard: optional(text(`One of at most ${SHARDS_MAX} disjoint parts of the bucket, counted from 0, as in \`3/16\`.`)),
  limit: countUpTo(CHANGES_LIMIT_MAX, `The maximum number of changes in a page. Default: ${CHANGES_LIMIT_MAX}.`),
}

export const ChangesQuery = Type.Object({
  skipLost: flagParameter('`true` names the keys with a lost value in `lost` instead of failing. Not for streams.'),
  cursor: optional(text(FEED_CURSOR)),
  ...feedOptions,
  wait: parameterOf(Type.Union([number(), text()]), waitOf('0')),
  ...schemasOf('changes', 'parameter'),
})

export const ChangesBody = only({
  cursor: optional(orNull(text(), FEED_CURSOR)),
  ...feedOptions,
  wait: optional(Type.Union([number(), text()], { description: waitOf('0') })),
})

export const ListQuery = Type.Object({
  prefix,
  order: optional(
    oneOf(
      ['asc', 'desc'],
      'Lists keys in byte order, from which JavaScript’s `<` differs beyond U+FFFF. With `start`, `end` or `delimiter`, the default is `asc`.',
    ),
  ),
  start: optional(text('Only this key and greater ones, whatever the order.')),
  end: optional(text('Only keys that are less than this one, whatever the order. Empty means no bound.')),
  delimiter: optional(
    text(
      'Lists folders, as S3 does: the keys that contain this text after `prefix` are replaced by `prefixes`. Empty means no delimiter.',
    ),
  ),
  limit: countUpTo(
    LIST_LIMIT_MAX,
    'The maximum number of keys and prefixes in a page. With `lines`, the default is as many as a page can hold.',
    LIST_LIMIT_DEFAULT,
  ),
  cursor: pageCursor('The bucket, prefix, order and delimiter must be the same.'),
  ...schemasOf('list', 'parameter'),
  values: flagParameter('`true` adds `items`, the keys with their values. With `snapshot`, that is the default.'),
  snapshot: optional(text('The id of a snapshot. The page then has the keys and values as of that snapshot.')),
  lines: flagParameter('`true` returns JSON Lines: one line about the page, and then the keys as an export has them.'),
  fromPartition: optional(
    Type.Integer({ minimum: 0, description: 'With `lines` and without `cursor`: the partition at which to start.' }),
  ),
  toPartition: optional(
    Type.Integer({ minimum: 1, description: 'With `lines`: the page ends before this partition.' }),
  ),
  salvage,
})

export const RingQuery = Type.Object({ n: optional(Type.Integer({ minimum: 1, maximum: 15 })) })

/** The fields that describe one version. */
export const VERSION_FIELDS = {
  version: text(),
  dot: optional(text('With `explain`: the version’s writer and counter, such as `node-1:1`.')),
  contentType: text(),
  contentEncoding: optional(text('How the value is encoded, if it was stored so.')),
  lastModified: Type.String({ format: 'date-time' }),
  expires: optional(Type.String({ format: 'date-time' })),
  meta: Type.Record(text(), text()),
  metaBase64: optional(
    Type.Record(text(), text(), { description: 'The bytes of those values of `meta` that are not valid UTF-8.' }),
  ),
  text: optional(text('The value, if it is valid UTF-8.')),
  base64: optional(text('The value in base64, if it is not valid UTF-8.')),
}

export const SiblingJson = Type.Object({ ...VERSION_FIELDS, href: text() })

export const SiblingsJson = Type.Object({
  detail: optional(text('For people: why the key has several values, and how to go on.')),
  context: orNull(text(), 'A write with this context supersedes all of the siblings.'),
  siblings: listOf(SiblingJson),
})

const ITEM_FIELDS = {
  key: text(),
  context: text(),
  etag: text(),
  revision: optional(integer('In atomic buckets.')),
  siblings: listOf(SiblingJson),
}

export const ItemJson = Type.Object(ITEM_FIELDS)
export const ChangedKeyJson = Type.Object({ ...ITEM_FIELDS, context: orNull(text(), 'Null if it would exceed 4 KiB.') })
export const DeletedKeyJson = Type.Object({ key: text(), deleted: Type.Literal(true) })
export const ChangeJson = Type.Union([ChangedKeyJson, DeletedKeyJson])

export const ChangesJson = Type.Object({
  changes: listOf(ChangeJson),
  lost: optional(listOf(text('With `skipLost`: a changed key whose value is lost.'))),
  cursor: text('Where the next request goes on. Keep it even if there are no changes.'),
  more: flag('False if the consumer has caught up.'),
})

export const PageJson = Type.Object({
  keys: texts(),
  prefixes: optional(
    texts('With `delimiter`: the beginnings of the keys that were left out, up to and including the delimiter.'),
  ),
  cursor: orNull(text()),
  more: flag('A page may be short, even empty, while this is true.'),
  resyncing: optional(flag('The page relies on a replica that may have lost writes in a crash.')),
  partial: optional(flag('With `salvage`: whether the page covers a partition of which no complete replica answered.')),
  snapshot: optional(flag('The page comes from a snapshot.')),
  items: optional(
    listOf(
      ItemJson,
      `With \`values\`: one item for each of \`keys\`. The page ends before the item that would take it beyond ${PAGE_BYTES_MAX} bytes, but always holds the first.`,
    ),
  ),
})

export const DevLinksJson = only(
  {
    cut: optional(
      // An array instead of a tuple, because TypeBox's tuple syntax is not valid in OpenAPI 3.1.
      Type.Array(Type.Array(text(), { minItems: 2, maxItems: 2, description: 'Two members.' }), {
        maxItems: 10_000,
      }),
    ),
    delayMs: optional(Type.Number({ minimum: 0, maximum: 60_000 })),
    dropRate: optional(Type.Number({ minimum: 0, maximum: 1 })),
  },
  { description: 'Replaces all link faults. An omitted property means no cuts, no delay or no loss.' },
)

export const LinksSetJson = Type.Object({
  cut: listOf(Type.Array(text(), { minItems: 2, maxItems: 2 })),
  delayMs: number(),
  dropRate: number(),
  unreached: texts('The members that did not confirm the change.'),
})

export const ProblemJson = Type.Object(
  {
    type: text('urn:quorate:error:<code>'),
    title: text(),
    status: integer(),
    detail: text(),
    code: Type.Unsafe<string>({ type: 'string', enum: Object.keys(PROBLEMS) }),
    index: optional(integer('In a transaction: the position of the operation that failed, counted from 0.')),
    invalid: optional(
      text(
        'Of `bad-request`: `expiry` if the expiry has passed or is too far ahead, and `timestamp` if the write cannot take Quorate-Timestamp.',
      ),
    ),
    cause: optional(text('Of `cursor-expired`: `too-old`, `lost-keys`, `rollback`, `cleared` or `unknown`.')),
  },
  { additionalProperties: true, description: 'RFC 9457 problem details.' },
)

export const FreeJson = Type.Object({}, { additionalProperties: true })
