// Attaches to each row of `support/key-options.ts` what only the server needs: the option's type, which parses and
// limits its values, and its description. Single requests, batches and the OpenAPI document all use the result.

import { type TProperties, Type } from 'typebox'
import { CONFLICT_MODES } from '../../core/membership/bucket-settings.ts'
import {
  HANDED_DOWN_ROWS,
  KEY_OPTIONS,
  type KeyOption,
  type OperationName,
  type OptionName,
} from '../../support/key-options.ts'
import { optional, text } from '../../support/schemas/parts.ts'
import { CONTENT_CODINGS_WANTED } from '../service/content-codings.ts'
import {
  IDEMPOTENCY_KEY_MAX,
  LEASE_MS_MAX,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  SERVICE_LIMITS,
  TTL_SECONDS_MAX,
} from '../service/limits.ts'
import { BATCH_TAGS_CHARS_MAX } from './limits.ts'
import {
  BOOLEAN,
  COUNT,
  DATE_TIME,
  duration,
  FENCE,
  LEVEL,
  type OptionType,
  quotable,
  TEXT,
  TIME,
  token,
  ttl,
  word,
} from './option-values.ts'
import { parameterOf } from './parameters.ts'

export interface Option<T, Name extends OptionName = OptionName> extends Pick<
  KeyOption,
  'header' | 'parameter' | 'field' | 'operations' | 'isCritical'
> {
  readonly name: Name
  readonly type: OptionType<T>
  readonly description: string
}

/** The options that have neither a header nor a parameter. `openapi/schemas.ts` describes them with their bodies. */
type OnlyInBody = 'by' | 'combines'

/** All options have one shape, which keeps their readers monomorphic. */
function option<T, Name extends OptionName>(
  name: Name,
  type: OptionType<T>,
  about: string,
  { includesField = true }: { readonly includesField?: boolean } = {},
): Option<T, Name> {
  const description = type.wanted === '' ? about : `${about} It must be ${type.wanted}.`
  const { header, parameter, field, operations, isCritical }: KeyOption = KEY_OPTIONS[name]
  return {
    name,
    header,
    parameter,
    field: includesField ? field : undefined,
    isCritical,
    type,
    operations,
    description,
  }
}

/**
 * The type of If-Match and If-None-Match. Its `maxLength` applies only to batches: a single request parses its tags
 * once, so the limit on its headers is enough.
 */
const ENTITY_TAGS: OptionType<string> = {
  ...TEXT,
  schema: Type.String({ maxLength: BATCH_TAGS_CHARS_MAX }),
  pattern: /^(?:\*|[\t ,]*(?:W\/)?"[^"]*"[\s\S]*)$/,
}

/** The OpenAPI document lists the options in this order. */
export const OPTIONS = {
  r: option('r', LEVEL, 'Replicas that must answer a read. Default: the bucket’s.'),
  w: option('w', LEVEL, 'Replicas that must acknowledge a write. Default: the bucket’s.'),
  sloppy: option(
    'sloppy',
    BOOLEAN,
    'Whether fallbacks may replace unreachable primary replicas. Default: the bucket’s.',
  ),
  timeoutMs: option(
    'timeoutMs',
    duration(1, OPERATION_TIMEOUT_MS_MAX, 'milliseconds', '500ms or 2s'),
    `Time for the whole operation, which in a batch counts from its own start. Default: ${OPERATION_TIMEOUT_MS}.`,
  ),
  explain: option(
    'explain',
    BOOLEAN,
    'Adds each replica’s answer (Quorate-Explain), the vector clock (Quorate-Clock) and each version’s dot.',
  ),
  deadlineMs: option(
    'deadlineMs',
    TIME,
    'When the client stops waiting, in milliseconds since 1970 on the node’s clock. It shortens the timeout. An operation that would start later is refused with `deadline-passed`, whose `nowMs` is the node’s time.',
  ),
  ttlMs: option(
    'ttlMs',
    ttl(duration(1, TTL_SECONDS_MAX * 1000, 'seconds', '500ms, 60s, 5m, 1h or 7d')),
    'Time until the value expires. Default: the bucket’s. A write with a condition or the context `latest` takes `keep`: a key that has a value then keeps its expiry.',
  ),
  // `openapi/schemas.ts` describes the field, which also takes a number.
  expiresAtMs: option(
    'expiresAtMs',
    DATE_TIME,
    'Instead of Quorate-TTL: when the value expires, as a read has returned it. A time that has passed on the node’s clock, or is over 100 years ahead, gets `bad-request` with `"invalid": "expiry"`.',
    { includesField: false },
  ),
  context: option(
    'context',
    token(4096),
    'The causal context from an earlier response for this key. On PUT and DELETE: the versions that this write supersedes, or `latest`. On GET and HEAD: the writes that the response must reflect. An increment ignores it.',
  ),
  expectConflict: option(
    'expectConflict',
    word(CONFLICT_MODES),
    'The request is refused with `wrong-bucket-mode`, and changes nothing, unless the bucket has this mode. A bucket that is not configured has the default mode.',
  ),
  timestamp: option(
    'timestamp',
    word(['after-context']),
    'In an `lww` bucket without eviction: dates the write just after the versions that it replaces, so that it loses to every later write that it has not seen. It needs a context, or `If-None-Match: *` on a PUT, and takes no Idempotency-Key. The TTL and Last-Modified still count from now. In an update of a map, it dates each field just after the values of it that the context has seen. Other changes of a counter, set or map ignore it. A write that cannot take it, or one while a member is below feature level 12, gets `bad-request` with `"invalid": "timestamp"`.',
  ),
  expectCluster: option(
    'expectCluster',
    TEXT,
    'On any route: the request is refused with `wrong-cluster` unless this is the `id` in `/v1/cluster`.',
  ),
  sibling: option('sibling', TEXT, 'Selects one sibling by its version.'),
  resolve: option(
    'resolve',
    word(['newest']),
    'A read of a key with siblings returns the one with the greatest timestamp, with the context of all, instead of 300. Nothing stored changes.',
  ),
  relaxesLimits: option(
    'relaxesLimits',
    BOOLEAN,
    'Lets a copy of a key exceed the limits on siblings, collections and counters, as concurrent writes can. A batch then also stores content types and metadata that do not fit in headers.',
  ),
  exceedsQuota: option(
    'exceedsQuota',
    BOOLEAN,
    'Lets a write store a value of up to 256 bytes under a new key of a full bucket, until its ceiling. With the scope `admin` it lifts the quota, as a restore needs, and only then does it affect a transaction.',
  ),
  mirrorEpoch: option(
    'mirrorEpoch',
    COUNT,
    'Marks the write of a mirror, which a standby accepts: the bucket’s Quorate-Standby-Epoch. Any other bucket, and a standby with a later epoch, refuses it with `not-standby`. It guards against mistakes, not against a token that may write.',
  ),
  idempotencyKey: option(
    'idempotencyKey',
    quotable(IDEMPOTENCY_KEY_MAX),
    'Requests with the same key within 24 h count as one write. In an atomic bucket the window is 5 minutes, or the key’s last 4096 such writes. A counter remembers its last 2048, and a set or map its last 128. Only the header takes quotes.',
  ),
  retryAgeMs: option(
    'retryAgeMs',
    duration(0, TTL_SECONDS_MAX * 1000, 'milliseconds', '2s'),
    'On a retry with an Idempotency-Key in an atomic or counter bucket, or of the Node client’s conditional write: the time since the first attempt was sent. If that may be beyond the window, the retry fails with `retry-too-old` instead of being applied again.',
  ),
  hedgeGeneration: option(
    'hedgeGeneration',
    COUNT,
    'On an attempt that may be retried before its deadline, under Quorate-Fence or an atomic write’s Idempotency-Key: the bucket’s Quorate-Generation. In another generation, or if an atomic key does not remember as far back as Quorate-Retry-Age, the attempt fails with `hedge-refused`.',
  ),
  fence: option(
    'fence',
    FENCE,
    'In `siblings` and `lww` buckets: two times, and a random id that the attempts of one write share. The attempt gets a timestamp after the first time and up to the second, or fails with `outside-fence`. The first time is 0 for a first attempt, and for a retry it is the second time of the attempt before.',
  ),
  leaseMs: option(
    'leaseMs',
    duration(1, LEASE_MS_MAX, 'seconds', '500ms or 10s'),
    'How long the caller would hold the lease to compute the value. It needs a bucket with eviction. A read may then return a token, a stale value or a negative entry. On a miss it waits for another holder, except in a batch.',
  ),
  leaseToken: option(
    'leaseToken',
    token(128),
    'The token from a lease read of this key. A PUT with it stores the computed value, and a DELETE records that the value does not exist. Both fail with `lease-lost` if the key was written or deleted since the grant.',
  ),
  ifMatch: option(
    'ifMatch',
    ENTITY_TAGS,
    '`*` or entity tags. The request succeeds only if the current ETag is one of them. Weak tags never match.',
  ),
  ifNoneMatch: option(
    'ifNoneMatch',
    ENTITY_TAGS,
    'On PUT and DELETE: `*`, to write only if the key has no live value. On GET and HEAD: `*` or entity tags; a match returns 304.',
  ),
  ifModifiedSince: option('ifModifiedSince', TEXT, 'An HTTP date. Returns 304 if the key has not been written since.'),
  ifUnmodifiedSince: option(
    'ifUnmodifiedSince',
    TEXT,
    'An HTTP date. Returns 412 if the key has been written since. Ignored if If-Match is present.',
  ),
  range: option(
    'range',
    TEXT,
    'One range of the stored bytes: `bytes=0-99`, `bytes=100-` or `bytes=-100`. Anything else is ignored.',
  ),
  ifRange: option('ifRange', TEXT, 'An ETag. Unless it is the current one, Range is ignored. A date never matches.'),
  contentEncoding: option(
    'contentEncoding',
    { ...TEXT, wanted: CONTENT_CODINGS_WANTED },
    'How the value is already encoded. It is stored and returned with the value, whose bytes stay as they are.',
  ),
  meta: option(
    'meta',
    { ...TEXT, schema: Type.Record(text(), text()) },
    `Any number of names and values, which are stored and returned with the value. Without the headers’ prefix, they may total ${SERVICE_LIMITS.metaBytesMax} bytes.`,
  ),
  prefer: option(
    'prefer',
    TEXT,
    '`return=representation` returns the stored value or siblings in the response (RFC 7240).',
  ),
  traceparent: option('traceparent', TEXT, 'W3C Trace Context. It is propagated to logs and to requests to peers.'),
  tracestate: option(
    'tracestate',
    TEXT,
    'W3C Trace Context. Up to 512 characters are propagated with a valid traceparent.',
  ),
} satisfies { readonly [Name in Exclude<OptionName, OnlyInBody>]: Option<unknown, Name> }

export const IDEMPOTENCY_KEY_ALIAS = 'x-idempotency-key'
const ABOUT_ALIAS =
  'Another name of Idempotency-Key, which wins if both are sent. It is ignored where Idempotency-Key would get 400.'

const ALL: readonly Option<unknown>[] = Object.values(OPTIONS)

/** The options that single requests and batches read without code of their own, by name. */
export const HANDED_DOWN: ReadonlyMap<string, Option<unknown>> = new Map(
  HANDED_DOWN_ROWS.map(({ name }) => [name, OPTIONS[name]]),
)

export const HEADER_NAMES: readonly string[] = ALL.flatMap(({ header }) => header ?? [])

/** The schemas of an operation's headers or query parameters. */
export function schemasOf(operation: OperationName, place: 'header' | 'parameter'): TProperties {
  const schemas: TProperties = {}
  for (const { [place]: name, header, parameter, type, operations, description } of ALL) {
    if (name === undefined || !operations.includes(operation)) continue
    const note = header && parameter ? ' If given as both header and query parameter, the two must agree.' : ''
    const pattern = type.pattern && { pattern: type.pattern.source }
    schemas[name] = type.parameterSchema
      ? parameterOf(type.parameterSchema, description + note)
      : optional(Type.String({ description: description + note, ...pattern }))
    if (name === OPTIONS.idempotencyKey.header) schemas[IDEMPOTENCY_KEY_ALIAS] = optional(text(ABOUT_ALIAS))
  }
  return schemas
}

export function requestSchemas(operation: OperationName): Record<'headers' | 'querystring', Type.TObject> {
  return {
    headers: Type.Object(schemasOf(operation, 'header')),
    querystring: Type.Object(schemasOf(operation, 'parameter')),
  }
}

export const FIELD_SCHEMAS: TProperties = Object.fromEntries(
  ALL.flatMap(({ field, type, description }) =>
    field ? [[field, optional(Type.Unsafe({ ...type.schema, description }))]] : [],
  ),
)
