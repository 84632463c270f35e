// The request headers of the key routes. Each schema both validates its header and describes it in the OpenAPI
// document.

import { type TOptional, type TProperties, type TString, Type } from 'typebox'
import { CONFLICT_MODES } from '../core/causality/merge-policy.ts'
import { optional, text } from '../schemas/parts.ts'
import { CONTENT_CODINGS_WANTED } from '../service/content-codings.ts'
import {
  IDEMPOTENCY_KEY_MAX,
  LEASE_MS_MAX,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  TTL_SECONDS_MAX,
} from '../service/limits.ts'

const TAGS = '^(?:\\*|[\\t ,]*(?:W/)?"[^"]*"[\\s\\S]*)$'

/** Each option is both a query parameter and a `Quorate-<name>` header. `option-values.ts` parses the values. */
export const OPTIONS = {
  r: option('Replicas that must answer a read: 1..N, `one`, `quorum` or `all`, in any case. Default: the bucket’s.'),
  w: option(
    'Replicas that must acknowledge a write: 1..N, `one`, `quorum` or `all`, in any case. Default: the bucket’s.',
  ),
  sloppy: option(
    'Whether fallbacks may replace unreachable primary replicas: `true`, `1`, `?1`, or `false`, `0`, `?0`. Default: the bucket’s.',
  ),
  timeout: option(
    `Time for the whole operation: milliseconds, or a number with a unit (\`500ms\`, \`2s\`); 1..${OPERATION_TIMEOUT_MS_MAX} ms. Default: ${OPERATION_TIMEOUT_MS}.`,
  ),
  ttl: option(
    `Time until the value expires: seconds, or a number with a unit (\`500ms\`, \`60s\`, \`5m\`, \`1h\`, \`7d\`); from 1 ms to ${TTL_SECONDS_MAX} s. \`none\`: no expiry. Default: the bucket’s.`,
  ),
  resolve: option(
    '`newest`: a read of a key with siblings returns the one with the greatest timestamp, with the context of all, instead of 300. Nothing stored changes.',
  ),
}

function option(description: string): TOptional<TString> {
  return optional(text(`${description} If given as both header and query parameter, the two must agree.`))
}

export const HEADERS = {
  'quorate-r': OPTIONS.r,
  'quorate-w': OPTIONS.w,
  'quorate-sloppy': OPTIONS.sloppy,
  'quorate-timeout': OPTIONS.timeout,
  'quorate-deadline': header(
    '^[0-9]{1,15}$',
    'When the client stops waiting, in milliseconds since 1970 on the node’s clock. It shortens the timeout. An operation that would start later is refused with `deadline-passed`, whose `nowMs` is the node’s time.',
  ),
  'quorate-ttl': OPTIONS.ttl,
  'quorate-resolve': OPTIONS.resolve,
  'quorate-context': header(
    '^[A-Za-z0-9_-]{1,4096}$',
    'The causal context from an earlier response for this key. On PUT and DELETE: the versions that this write supersedes, or `latest`. On GET and HEAD: the writes that the response must reflect.',
  ),
  'quorate-expect-conflict': optional(
    text(
      `The request is refused with \`wrong-bucket-mode\`, and changes nothing, unless the bucket has this mode: ${CONFLICT_MODES.join(', ')}. A bucket that is not configured has the default mode.`,
    ),
  ),
  'quorate-lease': optional(
    text(
      `How long the caller would hold the lease to compute the value: seconds, or a number with a unit (\`500ms\`, \`10s\`); at most ${LEASE_MS_MAX / 1000} s. It needs a bucket with eviction. A read may then return a token, a stale value or a negative entry, and on a miss it waits for another holder.`,
    ),
  ),
  'quorate-lease-token': header(
    '^[A-Za-z0-9_-]{1,128}$',
    'The token from a lease read of this key. A PUT with it stores the computed value, and a DELETE records that the value does not exist. Both fail with `lease-lost` if the key was written or deleted since the grant.',
  ),
  'idempotency-key': header(
    '^(?:[!#-+\\--\\[\\]-~]+|"(?:[ !#-\\[\\]-~]|\\\\["\\\\])+")$',
    `1..${IDEMPOTENCY_KEY_MAX} characters, quoted (RFC 9651 string) or bare. Requests with the same key within 24 h count as one write. In an atomic bucket the window is 5 minutes, or the key’s last 4096 such writes. A counter remembers its last 2048, and a set or map its last 128.`,
  ),
  'quorate-retry-age': optional(
    text(
      'On a retry with an Idempotency-Key in an atomic or counter bucket: the milliseconds since the first attempt was sent. If that may be beyond the window, the retry fails with `retry-too-old` instead of being applied again.',
    ),
  ),
  'if-match': header(
    TAGS,
    '`*` or entity tags. The request succeeds only if the current ETag is one of them. Weak tags never match.',
  ),
  'if-none-match': header(
    TAGS,
    'On PUT and DELETE: `*`, to write only if the key has no live value. On GET and HEAD: `*` or entity tags; a match returns 304.',
  ),
  'if-modified-since': optional(text('An HTTP date. Returns 304 if the key has not been written since.')),
  'if-unmodified-since': optional(
    text('An HTTP date. Returns 412 if the key has been written since. Ignored if If-Match is present.'),
  ),
  range: optional(
    text('One range of the stored bytes: `bytes=0-99`, `bytes=100-` or `bytes=-100`. Anything else is ignored.'),
  ),
  'if-range': optional(text('An ETag or a Last-Modified date. Unless it is the current one, Range is ignored.')),
  'content-encoding': optional(
    text(
      `How the body is already encoded: ${CONTENT_CODINGS_WANTED}. It is stored and returned with the value, whose bytes stay as they are.`,
    ),
  ),
  prefer: optional(text('`return=representation` returns the stored value or siblings in the response (RFC 7240).')),
  traceparent: optional(text('W3C Trace Context. It is propagated to logs and to requests to peers.')),
  tracestate: optional(text('W3C Trace Context. Up to 512 characters are propagated with a valid traceparent.')),
}

export type OptionName = keyof typeof OPTIONS
export type HeaderName = keyof typeof HEADERS

export function headersNamed(...names: readonly HeaderName[]): TProperties {
  return Object.fromEntries(names.map((name) => [name, HEADERS[name]]))
}

function header(pattern: string, description: string): TOptional<TString> {
  return optional(Type.String({ pattern, description }))
}

const patterns = new Map<string, RegExp>()
for (const [name, schema] of Object.entries(HEADERS)) {
  if ('pattern' in schema && typeof schema.pattern === 'string') patterns.set(name, new RegExp(schema.pattern))
}

/** Whether the value is what the header's schema allows. */
export function matchesSchema(name: HeaderName, value: string): boolean {
  return patterns.get(name)?.test(value) ?? true
}
