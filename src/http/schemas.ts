// TypeBox schemas of JSON bodies, queries and paths. They validate requests and make up the OpenAPI document. No
// request body allows unknown properties.

import { type Static, type TProperties, type TSchema, Type } from 'typebox'
import { type BucketSettings, type Preset, PRESETS } from '../core/membership/bucket-settings.ts'
import {
  BUCKET_BYTES_MAX,
  CURSOR_CHARS_MAX,
  KEY_BYTES_MAX,
  LIST_LIMIT_DEFAULT,
  LIST_LIMIT_MAX,
  LOCAL_CACHE_MS_MAX,
  MAX_BYTES_MIN,
  TTL_SECONDS_MAX,
} from '../service/limits.ts'
import { OPTIONS } from './header-schemas.ts'
import { PAGE_BYTES_MAX } from './limits.ts'
import type { OptionQuery } from './request-headers.ts'
import { PROBLEM_CODES } from './problems.ts'

const LevelJson = Type.Union([
  Type.Integer({ minimum: 1, maximum: 15 }),
  Type.Literal('one'),
  Type.Literal('quorum'),
  Type.Literal('all'),
])

const bucketJson = Type.Object(
  {
    n: Type.Integer({
      minimum: 1,
      maximum: 15,
      description: 'The replication factor. It cannot change once it is configured or the bucket holds keys.',
    }),
    r: LevelJson,
    w: LevelJson,
    sloppy: Type.Boolean({
      description: 'Whether fallbacks may replace unreachable primary replicas (sloppy quorum).',
    }),
    conflict: Type.Union(
      [
        Type.Literal('siblings'),
        Type.Literal('lww'),
        Type.Literal('atomic'),
        Type.Literal('counter'),
        Type.Literal('set'),
        Type.Literal('map'),
      ],
      {
        description:
          'How concurrent writes are resolved: kept as siblings, last write wins, ordered by a majority of the primary replicas (`atomic`, which is linearizable), or merged as a `counter`, `set` or `map`. Fixed under the same conditions as `n`.',
      },
    ),
    durability: Type.Union([Type.Literal('durable'), Type.Literal('memory')], {
      description: 'Whether values are stored on disk or only in memory. Fixed under the same conditions as `n`.',
    }),
    ttlSeconds: Type.Union([Type.Number({ exclusiveMinimum: 0, maximum: TTL_SECONDS_MAX }), Type.Null()]),
    ttlJitter: Type.Number({ minimum: 0, maximum: 1 }),
    eviction: Type.Optional(
      Type.Boolean({
        description:
          'Whether values are evicted when memory runs short, instead of writes being refused. Needs `lww`. Fixed under the same conditions as `n`. This and the next four settings are shown only if one of them is in use.',
      }),
    ),
    maxBytes: Type.Optional(
      Type.Union([Type.Integer({ minimum: MAX_BYTES_MIN, maximum: Number.MAX_SAFE_INTEGER }), Type.Null()], {
        description:
          'The memory budget of an eviction bucket on each node. With `null`, it uses what other buckets leave.',
      }),
    ),
    staleWhileRevalidateSeconds: Type.Optional(
      Type.Number({
        minimum: 0,
        maximum: TTL_SECONDS_MAX,
        description: 'How long after its expiry a value may be served to lease reads. Needs `eviction`.',
      }),
    ),
    negativeTtlSeconds: Type.Optional(
      Type.Number({
        minimum: 0,
        maximum: TTL_SECONDS_MAX,
        description: 'How long a DELETE with a lease token records that the key does not exist. Needs `eviction`.',
      }),
    ),
    localCacheMs: Type.Optional(
      Type.Integer({
        minimum: 0,
        maximum: LOCAL_CACHE_MS_MAX,
        description: 'How old a hot key’s R=1 answer from the coordinator’s memory may be; 0 turns that off.',
      }),
    ),
  },
  { additionalProperties: false },
)

const bucketChanges = Type.Partial(bucketJson, { additionalProperties: false })

const preset = Type.Union(
  Object.keys(PRESETS).map((name) => Type.Literal(name)),
  {
    description:
      'A starting point, which the other properties override. `sessions`: siblings, durable, quorum reads and writes. `cache`: lww, memory durability, eviction, r=1 and a TTL jitter of 0.1.',
  },
)

export type BucketChangesShape = Partial<BucketSettings> & { readonly preset?: Preset }

export const BucketJson: TSchema = bucketJson
export const BucketChangesJson: TSchema = Type.Object(
  { preset: Type.Optional(preset), ...bucketChanges.properties },
  { additionalProperties: false },
)

// Fails to compile if the schema and the `BucketSettings` type disagree.
void ((changes: Static<typeof bucketChanges>): Partial<BucketSettings> => changes)

export const BucketsJson: TSchema = Type.Object({
  buckets: Type.Array(Type.Object({ name: Type.String(), configured: Type.Boolean(), settings: BucketJson })),
  more: Type.Optional(
    Type.Boolean({ description: 'With `all`: whether unconfigured buckets after the first 10,000 were left out.' }),
  ),
})

export const BucketsQuery: TSchema = Type.Object({
  all: Type.Optional(
    Type.String({ description: '`true` also lists the unconfigured buckets that hold keys on any member.' }),
  ),
})

const bucketName = Type.String({
  description: `1–${BUCKET_BYTES_MAX} bytes of UTF-8, percent-encoded; not "." or "..".`,
})
const explain = Type.Optional(
  Type.String({ description: '`1`, `true` or `?1` adds Quorate-Explain; `0`, `false` or `?0` does not.' }),
)
const { r, w, sloppy, timeout, ttl, resolve } = OPTIONS
const keyQuery = { r, w, sloppy, timeout, explain }

export const BucketPath: TSchema = Type.Object({ bucket: bucketName })

export const KeyPath: TSchema = Type.Object({
  bucket: bucketName,
  key: Type.String({
    description: `1–${KEY_BYTES_MAX} bytes of UTF-8, percent-encoded (a / is %2F); not "." or "..".`,
  }),
})

export const PutQuery: TSchema = Type.Object({ ...keyQuery, ttl })

export const BatchQuery: TSchema = Type.Object({ ...keyQuery, ttl, resolve })

export const DeleteQuery: TSchema = Type.Object(keyQuery)

export const GetQuery: TSchema = Type.Object({
  ...keyQuery,
  sibling: Type.Optional(Type.String({ description: 'Selects one sibling by its version.' })),
  resolve,
})

export const ListQuery: TSchema = Type.Object({
  prefix: Type.Optional(
    Type.String({ description: `Only keys that begin with this: at most ${KEY_BYTES_MAX} bytes of UTF-8.` }),
  ),
  limit: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: LIST_LIMIT_MAX,
      default: LIST_LIMIT_DEFAULT,
      description: 'The maximum number of keys in a page.',
    }),
  ),
  cursor: Type.Optional(
    Type.String({
      maxLength: CURSOR_CHARS_MAX,
      description: 'The cursor from the previous page. The bucket and prefix must be the same.',
    }),
  ),
  r,
  sloppy,
  timeout,
  values: Type.Optional(Type.String({ description: '`true`, `1` or `?1` adds `items`, the keys with their values.' })),
})

export interface ListQueryShape extends OptionQuery {
  readonly prefix?: string
  readonly limit?: number
  readonly cursor?: string
  readonly values?: string
}

export const RingQuery: TSchema = Type.Object({ n: Type.Optional(Type.Integer({ minimum: 1, maximum: 15 })) })

export interface RingQueryShape {
  readonly n?: number
}

/** The fields that describe one version. */
export const VERSION_FIELDS: TProperties = {
  version: Type.String(),
  contentType: Type.String(),
  contentEncoding: Type.Optional(Type.String({ description: 'How the value is encoded, if it was stored so.' })),
  lastModified: Type.String({ format: 'date-time' }),
  expires: Type.Optional(Type.String({ format: 'date-time' })),
  meta: Type.Record(Type.String(), Type.String()),
  text: Type.Optional(Type.String({ description: 'The value, if it is valid UTF-8.' })),
  base64: Type.Optional(Type.String({ description: 'The value in base64, if it is not valid UTF-8.' })),
}

export const SiblingJson: TSchema = Type.Object({ ...VERSION_FIELDS, href: Type.String() })

export const SiblingsJson: TSchema = Type.Object({
  context: Type.Union([Type.String(), Type.Null()], {
    description: 'A write with this context supersedes all of the siblings.',
  }),
  siblings: Type.Array(SiblingJson),
})

export const PageJson: TSchema = Type.Object({
  keys: Type.Array(Type.String()),
  cursor: Type.Union([Type.String(), Type.Null()]),
  more: Type.Boolean({ description: 'A page may be short, even empty, while this is true.' }),
  resyncing: Type.Optional(
    Type.Boolean({ description: 'The page relies on a replica that may have lost writes in a crash.' }),
  ),
  items: Type.Optional(
    Type.Array(
      Type.Object({
        key: Type.String(),
        context: Type.String(),
        etag: Type.String(),
        siblings: Type.Array(SiblingJson),
      }),
      {
        description: `With \`values\`: one item for each of \`keys\`. The page ends before the item that would take it beyond ${PAGE_BYTES_MAX} bytes, but always holds the first.`,
      },
    ),
  ),
})

export const DevLinksJson: TSchema = Type.Object(
  {
    cut: Type.Optional(
      // An array instead of a tuple, because TypeBox's tuple syntax is not valid in OpenAPI 3.1.
      Type.Array(Type.Array(Type.String(), { minItems: 2, maxItems: 2, description: 'Two members.' }), {
        maxItems: 10_000,
      }),
    ),
    delayMs: Type.Optional(Type.Number({ minimum: 0, maximum: 60_000 })),
    dropRate: Type.Optional(Type.Number({ minimum: 0, maximum: 1 })),
  },
  {
    additionalProperties: false,
    description: 'Replaces all link faults. An omitted property means no cuts, no delay or no loss.',
  },
)

export interface DevLinksShape {
  readonly cut?: readonly (readonly [string, string])[]
  readonly delayMs?: number
  readonly dropRate?: number
}

export const LinksSetJson: TSchema = Type.Object({
  cut: Type.Array(Type.Array(Type.String(), { minItems: 2, maxItems: 2 })),
  delayMs: Type.Number(),
  dropRate: Type.Number(),
  unreached: Type.Array(Type.String(), { description: 'The members that did not confirm the change.' }),
})

export const ProblemJson: TSchema = Type.Object(
  {
    type: Type.String({ description: 'urn:quorate:error:<code>' }),
    title: Type.String(),
    status: Type.Integer(),
    detail: Type.String(),
    code: Type.Unsafe<string>({ type: 'string', enum: [...PROBLEM_CODES] }),
  },
  { $id: 'Problem', additionalProperties: true, description: 'RFC 9457 problem details.' },
)

export const FreeJson: TSchema = Type.Object({}, { additionalProperties: true })
