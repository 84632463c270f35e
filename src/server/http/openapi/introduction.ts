// The introduction of the OpenAPI document, which `/docs` shows above the routes. It is Markdown.

import { PROBLEMS } from '../errors/problems.ts'
import { bulleted, folded } from './markdown.ts'

const BASICS = [
  'Quorate is a leaderless, Dynamo-style key-value store. Every node serves the whole API, and a value is any bytes.',
  '**Buckets.** A key belongs to a bucket, whose settings say how many replicas it has (N), how many of them a read (R) or a write (W) waits for, and what happens to concurrent writes. By default, you can write to a bucket without creating it. It then has three replicas, waits for two, and keeps concurrent writes as *siblings*. To choose another mode, such as `lww` or `atomic`, send `PUT /v1/buckets/{bucket}` before the first write.',
  '**Contexts.** A read returns the header `Quorate-Context`, an opaque token that names the versions that it found. Send it with your next write of that key. In a `siblings` bucket, that write then replaces exactly those versions, and a PUT without a context replaces nothing and adds a sibling. `Quorate-Context: latest` replaces whatever the node finds.',
  '**Status 300.** A GET of a key with siblings returns 300, which is neither a redirect nor an error. The body has all `siblings` and one `context`. Merge the values, and PUT the result with that context. Buckets of other modes never answer 300.',
  '**Errors.** An error is an RFC 9457 problem. Its `code` is stable, and its `detail` is for people and may change. A 4xx means that nothing was applied. A write that fails with `"outcome": "unknown"` may still take effect, so send the same `Idempotency-Key` with every attempt. Outside atomic buckets a DELETE cannot use one, so send it with the context of an earlier read instead.',
]

const MISREAD = [
  'an unknown `Quorate-…` or `X-Quorate-…` header;',
  'a known parameter that is repeated, or misspelled if its name has four or more letters;',
  'another store’s name for a quorum, such as `consistent` or `pr=2`, or an `n` that is not the bucket’s;',
  'the parameter `reverse` or `since`;',
  '`?sibling=` or `Content-Range` on a write;',
  'a parameter that belongs in the body, such as `?force=true`;',
  'on a write, a condition, context, expiry, lease token or idempotency key in a form that the route does not take, such as `?ifMatch=`, `?EX=60` or the header `Context: latest`;',
  'any unknown parameter, or a body that the route does not take, if it deletes something or changes the members, because either may ask for only a part or a trial. That includes a batch or a transaction with a delete. What clients and proxies add passes, and so do the bodies `{}` and `null`.',
]

const REQUEST_RULES = [
  'An option has no effect on requests that it does not apply to. Quorum levels, booleans and units are case-insensitive, and this document gives only one spelling of each.',
  'Raw bytes outside ASCII in a URL get 400. Bucket names that end in NUL, `gen:` and a number are reserved.',
  'Response headers that a client sends back are ignored unless they are options too, and so are unknown query parameters. Under `/v1`, the response header `Ignored-Parameters` lists the first eight of those, each percent-encoded and cut at 128 bytes. It leaves out what clients and proxies add: names that begin with `_`, `x-` or `utm_`, and ids of requests and traces, such as `requestId` and `traceparent`.',
  'A request that could be misread gets 400, which says what to send instead. That is a request with:',
  bulleted(MISREAD),
  '`X-Idempotency-Key` is another name of `Idempotency-Key`, which wins if both are sent. It is ignored where `Idempotency-Key` would get 400: if it is malformed or too long, or beside a lease token.',
  'For a page of an allowed origin, a browser sends a preflight for each new URL, and remembers it for up to two hours, so a batch saves preflights. A request that the node cannot parse, such as one with oversized headers, looks like a network error to the page.',
  'The bucket, cluster and `dev` routes read a body as JSON if it has a JSON type, the form type that `curl -d` sends, or no type.',
  'On an overloaded node, `Quorate-Timeout` starts only after the request’s wait, so that a write is not begun with too little time. `Quorate-Deadline` bounds the wait too. Only connections that use keys are paused.',
  'Responses under `/v1` carry `Cache-Control: no-store`. A request on a key that is refused before any replica is asked has a receipt with `required=0, replied=0`.',
  'Some responses have no `Quorate-Context`, because a write with it would overwrite values that the client has not seen. They are 400, 412, the 404 for an unknown `?sibling=`, and a 304 that was caused by a date or by `*`.',
]

const QUOTAS = [
  'A quota counts each live key, its values and their `Quorate-Meta-*`. A counter counts as 8 bytes, and a set or map as stored. The size of keys without a reachable replica is estimated.',
  'A full bucket refuses a new key, and a write that adds over 256 bytes to a key, as a sibling or in any other way. Reads, deletes, removals and touches go on, and other writes resume within seconds of deleting values.',
  'A full bucket still takes a value of up to 256 bytes with `Quorate-Exceed-Quota: true`, and a transaction’s record of up to 64 KiB. At its ceiling, which is twice the quota plus 1 MiB, no key may grow, and a record needs a transaction that frees as much.',
  'The ceiling counts one copy of the records as they are stored, with their overhead. A deleted or expired key counts until it is purged, but at most about 30 seconds beyond the time for which the feed or retries keep it. Remembered deletes and the locks of transactions leave records for absent keys. Once deleted keys take a further quarter above the ceiling, a request that needs such a record is refused.',
  'After a second without writes, a write usually waits one round trip for the bucket’s size, and at most 500 ms.',
  'A standby ignores its quota. With the scope `admin`, the header `Quorate-Exceed-Quota: true` lifts it, as for `quorate restore` and `undo`.',
]

const RATES = [
  'While a token is in debt, its large requests get 429 `rate-limited`: listings, deletes by prefix, pages of a feed, and requests or batches of over 64 KiB or 100 keys. Its other requests are refused only if they alone exceed the rate. They go first, but large ones get at least a tenth of the rate, and `Retry-After` assumes that the small ones keep their pace. Reading a value of over 64 KiB counts as a large request, unless the token is already in debt.',
  'With a rate, a page of a feed, of a snapshot or with `lines` has at most 256 keys, and that of a feed fewer at a rate below 1,024. Open event streams are slowed instead of refused. Frequent refusals are held for up to 1 s, or a quarter of the request’s timeout.',
  'Renewals and releases of locks and leases count, but are never refused. Nor is any other touch or delete with an ETag in an atomic bucket, which looks the same. While small requests exceed the rate, a node passes 200 of them a second, and holds each further one for up to 250 ms, or a quarter of its timeout. Of a refused batch of up to 64 KiB, 16 pass, and a larger one gets 429.',
]

const BROWSERS = [
  'Except on GET and HEAD, `Origin` must be the node’s own or one of `--allowed-origins`. Otherwise the request gets 403 `cross-origin`, or 400 with `Sec-Fetch-Site: cross-site`.',
  'A browser’s `Host` must be `localhost`, a name below it, an IP address, the `--host` or `--advertise` name, or one of `--allowed-hosts`. Otherwise the request gets 403 `host-not-allowed`. A node with tokens that listens beyond loopback checks this only if it has `--allowed-hosts`.',
  'To let browsers through a reverse proxy, either pass on `Host` and add its name to `--allowed-hosts`, or rewrite `Host` to the node’s address and set `X-Forwarded-Host`.',
  'Values are served with `nosniff` and a sandboxing `Content-Security-Policy`. Any page may embed a stored image, but only an allowed origin may load a stored script or style sheet.',
]

function errorTable(): string {
  const rows = Object.entries(PROBLEMS)
    .toSorted(([, a], [, b]) => a.status - b.status)
    .map(([code, { status, title }]) => `| ${status} | \`${code}\` | ${title} |`)
  return ['| Status | Code | Meaning |', '|---|---|---|', ...rows].join('\n')
}

export function introduction(): string {
  return [
    ...BASICS,
    folded('All error codes', errorTable()),
    folded('Rules for all requests', REQUEST_RULES.join('\n\n')),
    folded('Quotas and rates', bulleted([...QUOTAS, ...RATES])),
    folded('Browsers', bulleted(BROWSERS)),
  ].join('\n\n')
}
