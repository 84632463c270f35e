// The request headers of the key routes. Each schema both validates its header and describes it in the OpenAPI
// document.

import { Type, type TOptional, type TString } from 'typebox'
import { CONFLICT_MODES } from '../core/causality/merge-policy.ts'
import { CONTENT_CODINGS_WANTED } from '../service/content-codings.ts'
import {
  IDEMPOTENCY_KEY_MAX,
  LEASE_MS_MAX,
  OPERATION_TIMEOUT_MS,
  OPERATION_TIMEOUT_MS_MAX,
  TTL_SECONDS_MAX,
} from '../service/limits.ts'

export type HeaderName =
  | 'quorate-r'
  | 'quorate-w'
  | 'quorate-sloppy'
  | 'quorate-timeout'
  | 'quorate-deadline'
  | 'quorate-context'
  | 'quorate-expect-conflict'
  | 'quorate-ttl'
  | 'quorate-resolve'
  | 'quorate-retry-age'
  | 'quorate-lease'
  | 'quorate-lease-token'
  | 'idempotency-key'
  | 'if-match'
  | 'if-none-match'
  | 'if-modified-since'
  | 'if-unmodified-since'
  | 'if-range'
  | 'range'
  | 'content-encoding'
  | 'prefer'
  | 'traceparent'
  | 'tracestate'

const TAGS = '^(?:\\*|[\\t ,]*(?:W/)?"[^"]*"[\\s\\S]*)$'

export type OptionName = 'r' | 'w' | 'sloppy' | 'timeout' | 'ttl' | 'resolve'

/** Each is a query parameter of this name and a header `Quorate-<name>`. `option-values.ts` has their spellings. */
export const OPTIONS: Readonly<Record<OptionName, TOptional<TString>>> = {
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
  return Type.Optional(
    Type.String({ description: `${description} If given as both header and query parameter, the two must agree.` }),
  )
}

export const HEADERS: Readonly<Record<HeaderName, TOptional<TString>>> = {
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
  'quorate-expect-conflict': Type.Optional(
    Type.String({
      description: `The request is refused with \`wrong-bucket-mode\`, and changes nothing, unless the bucket has this mode: ${CONFLICT_MODES.join(', ')}. A bucket that is not configured has the default mode.`,
    }),
  ),
  'quorate-lease': Type.Optional(
    Type.String({
      description: `How long the caller would hold the lease to compute the value: seconds, or a number with a unit (\`500ms\`, \`10s\`); at most ${LEASE_MS_MAX / 1000} s. It needs a bucket with eviction. A read may then return a token, a stale value or a negative entry, and on a miss it waits for another holder.`,
    }),
  ),
  'quorate-lease-token': header(
    '^[A-Za-z0-9_-]{1,128}$',
    'The token from a lease read of this key. A PUT with it fills the key, and a DELETE records that the value does not exist. Both fail with `lease-lost` if the key was written or deleted since the grant.',
  ),
  'idempotency-key': header(
    '^(?:[!#-+\\--\\[\\]-~]+|"(?:[ !#-\\[\\]-~]|\\\\["\\\\])+")$',
    `1..${IDEMPOTENCY_KEY_MAX} characters, quoted (RFC 9651 string) or bare. Requests with the same key within 24 h count as one write. In an atomic bucket the window is 5 minutes, or the key’s last 4096 such writes. A counter remembers its last 2048, and a set or map its last 128.`,
  ),
  'quorate-retry-age': Type.Optional(
    Type.String({
      description:
        'On a retry with an Idempotency-Key in an atomic or counter bucket: the milliseconds since the first attempt was sent. If that may be beyond the window, the retry fails with `retry-too-old` instead of being applied again.',
    }),
  ),
  'if-match': header(
    TAGS,
    '`*` or entity tags. The request succeeds only if the current ETag is one of them. Weak tags never match.',
  ),
  'if-none-match': header(
    TAGS,
    'On PUT and DELETE: `*`, to write only if the key has no live value. On GET and HEAD: `*` or entity tags; a match returns 304.',
  ),
  'if-modified-since': Type.Optional(
    Type.String({ description: 'An HTTP date. Returns 304 if the key has not been written since.' }),
  ),
  'if-unmodified-since': Type.Optional(
    Type.String({
      description: 'An HTTP date. Returns 412 if the key has been written since. Ignored if If-Match is present.',
    }),
  ),
  range: Type.Optional(
    Type.String({
      description:
        'One range of the stored bytes: `bytes=0-99`, `bytes=100-` or `bytes=-100`. Anything else is ignored.',
    }),
  ),
  'if-range': Type.Optional(
    Type.String({ description: 'An ETag or a Last-Modified date. Unless it is the current one, Range is ignored.' }),
  ),
  'content-encoding': Type.Optional(
    Type.String({
      description: `How the body is already encoded: ${CONTENT_CODINGS_WANTED}. It is stored and returned with the value, whose bytes stay as they are.`,
    }),
  ),
  prefer: Type.Optional(
    Type.String({
      description: '`return=representation` returns the stored value or siblings in the response (RFC 7240).',
    }),
  ),
  traceparent: Type.Optional(
    Type.String({ description: 'W3C Trace Context. It is propagated to logs and to requests to peers.' }),
  ),
  tracestate: Type.Optional(
    Type.String({ description: 'W3C Trace Context. Up to 512 characters are propagated with a valid traceparent.' }),
  ),
}

function header(pattern: string, description: string): TOptional<TString> {
  return Type.Optional(Type.String({ pattern, description }))
}

const patterns = new Map<string, RegExp>()
for (const [name, schema] of Object.entries(HEADERS)) {
  if ('pattern' in schema && typeof schema.pattern === 'string') patterns.set(name, new RegExp(schema.pattern))
}

/** Whether the text is what the header's schema allows. */
export function matchesSchema(name: HeaderName, text: string): boolean {
  return patterns.get(name)?.test(text) ?? true
}
