// The answers that few callers meet, by operation. The manual leaves them out, and `/docs` shows them folded below the
// operation's description. They are kept apart from the routes because several operations share some of them.

import assert from 'node:assert'
import type { Operation } from './docs.ts'
import { bulleted, folded } from './markdown.ts'

/** Lists of Markdown paragraphs, by their title. */
type Sections = Readonly<Record<string, readonly string[]>>

const READS = [
  'A node never compresses or decompresses a value, whatever the reader accepts.',
  'A `Range` saves no work in the cluster, because the coordinator still reads the whole value.',
  'Prefer entity tags to dates in conditions. In a `siblings` bucket a past date must be the value’s own `Last-Modified`, and a counter, set or map counts as changed since any past date.',
  '`value-lost` with `"absent": true` means that the key is absent from a damaged partition. A write that depends on its value gets it too. A sole member answers 404 instead, once it has started with `--accept-loss`.',
  'A corrupt value gets 503 instead of `value-lost` while a replica that may have a copy is unreachable.',
]

const CLOCKS = [
  'With `explain`, `Quorate-Clock` shows what the context covers. `node-0:2` is the first two writes that node-0 coordinated in the key’s partition, and `node-0:1-3+7-7` only its writes 1 to 3, and 7.',
  '`node-0#2:1` is the first write under node-0’s second identity, or actor, as after a restart. `0000188a8784b749:1` is the first write of an actor whose name no reachable member knows.',
  '`retired@3:all` is all writes of the old actors that were retired up to epoch 3.',
  'A version has a dot instead of a clock: `node-1:1` there names only that one write. It is `dot` in a list of siblings, and `Quorate-Dot` beside `Quorate-Version`. `Quorate-Clock` and `Quorate-Dot` are only for display.',
]

const WRITES = [
  'Limits apply to the bytes as sent. Only the PUT of a value may have a `Content-Encoding`, with up to four known codings. Anything else gets 415.',
  'A write ignores `If-Modified-Since`, and refuses `If-Unmodified-Since` unless it also has `If-Match`. With both `If-Match` and `If-None-Match`, it always fails.',
  'With `Quorate-TTL: keep`, the key keeps the expiry that the node finds at the write, or the latest one if it has siblings. A key without a value gets the bucket’s default. A write without a condition or `latest` gets 400 for `keep`, and so does a touch.',
]

const CONDITIONS = [
  'In a `siblings` or `lww` bucket, each primary replica serves one conditional write of a key at a time. A write whose condition is false does not wait for that. A writer that stalls holds up the others for about a second, and one whose node dies only until its links close.',
  'In a bucket with `r=1`, such as a cache, even an exact conditional write is usually `eventual`.',
  'A retry with an idempotency key gets `unknown` or 412 unless the write has passed. The replicas remember their last 45,000 or more conditional writes until they restart. Beyond that, the retry succeeds only while its write is the key’s only one.',
  'A counter, set or map takes a condition only on a DELETE, which removes only the state that has matched.',
]

const TOUCHES = [
  'The TTL counts from the request. The value, its metadata, `ETag`, `Quorate-Version` and `Last-Modified` stay.',
  'In an `lww` bucket, a touch never overrides a later PUT or DELETE, and of two touches the later wins. It reads the value and writes all of it back, and is `strict` only if both steps were. It needs W primary replicas, and is never stored as a hint. Until repair, `eventual` reads may show the old expiry.',
]

const DATA_TYPES = [
  'If only fallbacks are reachable, counters get 503. Adds to sets and maps work, but reads and removes see only what those fallbacks hold, and get 503 if that is nothing.',
  'A TTL holds against a concurrent change without one, and of two concurrent TTLs the later write’s holds. All elements live as long as the key. Only a network partition that outlasts one side’s expiry can take that side’s additions away.',
]

const RETRIES = [
  'An idempotency key that is reused with another value, content type, metadata or amount gets 422 `idempotency-mismatch`.',
  'A retry may have another expiry. Outside atomic buckets, one whose `Quorate-Expires` has passed gets 400 even if an earlier attempt was applied; repeat it with `Quorate-TTL: 1ms`.',
  'An atomic retry gets its result even if its expiry has passed. A first attempt can get `retry-too-old` too, if nodes have delayed it for over a second, resent it or were paused.',
  'If the attempts of an increment reach two sides of a network partition, only one counts when the sides meet, unless either has forgotten its own. An add to a set or map that is retried on the other side counts as a concurrent add.',
]

const REMEMBERED_RESULTS = [
  'A key stores the result of each write that has an idempotency key, and every write rewrites them all. In an atomic bucket each takes 26 bytes, up to 104 KiB in all. In a counter each takes 18 bytes, up to 41 KiB in all. In a set or map each takes 20 bytes. A DELETE can double a counter’s size.',
  'The results of the Node client’s writes are larger. In an atomic bucket each takes 52 bytes, up to 208 KiB in all, and in a counter 32 bytes, up to 75 KiB in all. But the client numbers its idempotency keys, and says which results it has received. A key forgets those, and answers a late copy with `retry-too-old`. For each recent client, an atomic key therefore keeps one result besides those in flight, and a counter about ten.',
  'A counter keeps even the results that the client has received if it has an expiry, or while a member is away or the ring is changing, because every member must confirm that no second attempt exists.',
  'A deleted or expired atomic key is purged once it remembers no result and all its primary replicas are up. That costs as much as one or two writes.',
  'An atomic key takes about 40 bytes more than others, besides its results. If it was written with an idempotency key, it leaves about 150 bytes for five minutes after its expiry.',
  'In a `siblings` bucket, an idempotency key or the Node client’s fence adds about 20 bytes to a value. After a write with an idempotency key or a retried `set`, a deleted key leaves 59 bytes for a day.',
]

const FIRST_WRITES = [
  'These rules apply if the node’s `--new-buckets` is not `siblings`. That setting does not apply to `PUT /v1/buckets/{bucket}`, whose default mode stays `siblings`. Nor does it apply to the Redis port, to a bucket whose mode is reserved for that port, to the bucket `quorate-mirror`, or to the console’s `playground` under `--dev`.',
  'A first write needs a quorum for every key, as any creation does, and otherwise gets 503 `members-unreachable`. Later writes cost nothing extra.',
  'A write that the new mode refuses, such as an increment under `lww`, creates nothing. Reads create nothing either, so a transaction that only reads gets 409 until the bucket exists.',
  'Under `lww` or `atomic`, a write that expects that mode with `Quorate-Expect-Conflict` creates the bucket, unless the bucket was deleted.',
  'An unconfigured bucket that already has keys becomes configured as `siblings`.',
  'Once the cluster has 10,000 configured buckets, every value of the setting acts like `refuse`.',
]

const LISTED_VALUES = [
  'A page ends early at its size limit, at its timeout, or before a key that cannot be read.',
  'If the first key’s siblings exceed 16 MiB, those beyond the limit have only their `href`.',
  'If the first key cannot be read, the response is that read’s problem, with `key`, `cursor` (to retry) and `cursorAfterKey` (to skip it).',
]

const ORDERED = [
  'A strict listing returns a key exactly once if its write was strict and it has a value throughout the listing.',
  'Every page needs a read quorum of every partition, because any of them may hold the next key. Deleted keys do not slow a page down, except in an `atomic` bucket or with `salvage`.',
  'A prefix that matches few keys uses the index even without `order`. That also speeds up Redis’s `KEYS` and `SCAN` for a pattern like `user:42:*`, and the namespaces of the adapters.',
]

const FOLDERS = [
  'A prefix appears once in a listing, and only if a key under it has a value and lies between `start` and `end`. So a prefix may sort before `start`.',
  'A key that ends in the delimiter is a folder too. It is listed as a key only if it equals `prefix`, or if that delimiter begins within `prefix`.',
  'The time that a page takes does not depend on the number of live keys under its prefixes. Expired keys take time, and count towards a token’s rate. So do deleted keys in an `atomic` bucket.',
  'A node of 0.12.0 ignores `delimiter`. Its page has no `prefixes`, not even an empty list.',
]

const LISTED_LINES = [
  '`?lines=true` is the cheap way to copy a bucket, and works with `prefix` and `snapshot`. The first line describes the page, and the others are keys as an export has them, without contexts.',
  'The first line has `cursor`, `more`, `resyncing` and `mayLackKeys`, as any page does. `lines` is the number of lines that follow, and `values` the number of values in them. `partition` is the partition in which the next page begins, and `partitions` is their number.',
  'Its field `unread` is a list of `{"key", "after"}`. These are the keys that you must read yourself, such as those on which the replicas disagree, or with more than 128 KiB. `after` is the number of lines that precede the key.',
  'A page takes no further key once its lines have 2²⁰ characters. Without `limit`, it has up to 3,500 keys.',
  'To read parts of a bucket side by side, start each at `fromPartition`, and send `toPartition` with all its pages. A part is complete when `partition` has reached `toPartition`. A range without partitions gets `bad-cursor`.',
  'With `Priority: u=7`, pages are shorter and run one at a time while any node serves other requests. Each waits for about 3 s at most.',
]

const SALVAGE = [
  '`?salvage=true` works in any mode, and also with `values`. It ignores `r`, leaves out hints and repairs nothing.',
  'In a cache, the listing has every key for which a reachable primary replica could return a value, even a stale one.',
  'A GET of one key has no such option. Outside atomic buckets, you can read the key with `r=1` instead.',
]

const SNAPSHOT_READS = [
  'A listing with `?snapshot=ID` takes `prefix`, `limit` and `cursor`, but no `order`, `start`, `end` or `salvage`. No other route reads a snapshot. Expiry is judged at its `takenAt`.',
  '**Send `snapshot` with every page**, because a cursor without it continues in the live bucket.',
  'Every read needs all members that hold the snapshot. If one does not answer, the response is 503 `members-unreachable` with the `members`.',
  '410 `snapshot-expired` means that the snapshot was deleted, was not read for a minute, or was evicted for a new one. A snapshot also ends if it exceeds its budget or a member’s free memory, if a member that holds it restarts, if the members change, or if one of its buckets is cleared or deleted. `detail` says which.',
]

const SNAPSHOTS = [
  'A snapshot needs a majority of complete primary replicas of every key. Those members withhold their replies for its buckets for about two round trips, and for at most 250 ms if something fails.',
  'If none can be taken, the response is 503 `no-snapshot`, with the `members` that prevent it. Its `obstacle` is `members-unreachable`, `too-slow`, `rebuilding`, `membership-change`, `bucket-change`, `too-many`, `token-share` or `too-frequent`.',
  'A snapshot has at most 10,000 buckets. Requests are queued: the cluster allows a burst of 20 pauses for snapshots, and then four a second.',
  'A member holds at most 512 snapshots, with 160,000 buckets in all. A new one then ends the one that has been idle longest, or fails.',
  'A token with a rate may hold at most a quarter of each, and less beside other such tokens. Its next snapshot then ends an idle one of its own, or fails with `token-share`. If memory runs out, the snapshots of a token beyond its share end first.',
  'Each member that holds a snapshot keeps the earlier state of every key that changes, which takes the size of its value and about 500 bytes more. `--snapshot-bytes-max` limits that memory for all snapshots together. Beyond it, the member ends some instead of delaying writes.',
]

const PREFIX_DELETIONS = [
  'Each partition needs max(`r`, `w`, N − `w` + 1) primary replicas, which is all of them with `w=1`. With fewer replicas, the page gets 503.',
  'A page first waits for the bucket’s hints, of any prefix, for a third of its timeout and at most 2 s. It does not wait for those whose target is unreachable, and cannot see those on an unreachable member. If some remain, or a reachable member does not answer, the last page has `"hintsPending": true`, also in a dry run. After the first page, hints for unreachable members do not count, because the delete itself leaves them.',
  'In a cache, negative entries are deleted too, but not counted. A lease is lost if a replica holds a value of its key, even an expired one. The holder of any other lease may still store its result.',
  'While the bucket may have lost keys, the request gets `value-lost`, because they could return after the delete.',
]

const BATCHES = [
  'A malformed operation fails alone, but a batch that exceeds a limit is refused as a whole. If the connection breaks, the operations that have not started are not carried out.',
  '`null` counts as absent, except that a `ttl` of `null` means no expiry, and a `json` of `null` is the value of a put that has no other. An unknown field gets 422, and one that does not apply has no effect, except that a delete then gets 400.',
  '`json` loses its white space. In a JSON batch, the numbers in `json`, `set` and `by` keep their digits. In MessagePack, those fields refuse what JSON cannot hold, and integers beyond 2^53; send such a value or update as `text`, and such an amount as a string.',
  'If `expiresAt` has passed or is over 100 years ahead, the operation gets `bad-request` with `"invalid": "expiry"`.',
  'As in headers, `contentType` and `meta` are trimmed, and the names of `meta` are stored in lower case. A condition has at most 1024 characters.',
  'The header `Quorate-Context: latest` applies only to the writes, and `Quorate-Meta-*` is merged with `meta`. `Content-Type` and `Content-Encoding` describe the batch itself.',
  'Consecutive equal reads of a key share one read. If another caller holds a lease, a lease read gets `retryAfter`.',
  'With `combines`, one operation stands for up to 256 writes. To keep each of them within the limits, an atomic increment then fails beyond ±2^62, and a map with less than 32 KiB of room takes no fields.',
]

const MESSAGEPACK = [
  'The media type is `application/msgpack`, `application/x-msgpack` or `application/vnd.msgpack`. Errors of a whole batch are always JSON.',
  'Maps must have string keys. The only extension types are timestamps, as for `expiresAt`, and msgpackr’s `undefined`. With msgpackr, use `new Packr({ useRecords: false })`.',
]

const BATCH_RETRIES = [
  'These rules keep the order if a batch with an `Idempotency-Key` writes one key several times.',
  'After a write gets 429 or 5xx, or finds its set or map full, the key’s later writes get the same error without starting.',
  'Outside atomic buckets, a key does not remember deletes, touches or failed conditions. So a retry looks for the last write that the key remembers, with up to one quorum read for each, and skips forgotten operations before it. They report success without a value or context, or 412 if they have a condition.',
  'A delete or touch after that write runs again, also if two attempts overlap.',
]

const STREAMS = [
  'With `Accept: text/event-stream`, the response has unnamed server-sent events in UTF-8, whose `data` is a change in JSON. A stream ignores `wait` and `resolve`. To resume through any node, send the last `id` as `Last-Event-ID`, as `EventSource` does. An idle stream sends its id without data.',
  'A failure before the first read has its own status. A later one ends the stream with `event: error` and a problem.',
  '`EventSource` never reconnects after a status other than 200. So a request with `Last-Event-ID` gets a 429 or 503 as a stream with status 200, a `retry:` of one to two seconds, and `event: error`. Other failures, such as 410, keep their status.',
  'A comment every 15 s keeps proxies from closing an idle stream. A reader that takes nothing for 15 s is dropped.',
  'Streams and long polls end with 401 or 403 when the token loses `read:`, and with 503 when the node begins to shut down. They also end when the client closes its sending side.',
]

const FEED_IDS = [
  'A feed’s cursor can be too long for a header, so the cluster stores it, and the last event of each page has an id of at most 1,900 characters instead. The id works as `cursor` through any node, also with members down or full.',
  'Resuming from an id never skips a change, but it may repeat some, usually those of the last 3 s. On a busy node, that period grows to 1/16 of `changesSeconds` or to 6 s, whichever is longer.',
  'Stored cursors are kept for `changesSeconds`, within a budget. After that the answer is 410, or 503 while a member that may hold the cursor is unreachable.',
]

const FEED_PAGES = [
  'A page ends at 1000 changes or about 4 MiB. If there are more shards than partitions, some are empty.',
  'A cursor takes about 10 kB with three nodes, and grows with the partitions and the nodes’ restarts, to several times that. Its limit is 1 MiB, whatever `--value-bytes-max` is. If it is too long for a URL, send it in the body of a POST, or use shards. Decoded, it may have 16,384 actors and 1,048,576 intervals.',
  '410 `cursor-expired` has a `cause`. `too-old` means only that the consumer was away for longer than `changesSeconds`, and `lost-keys` that the bucket also has an open loss. `rollback` means that members were restored from copies older than the cursor, and `cleared` that the bucket was cleared or deleted. A cursor of another cluster or `--feed-epoch` gets `unknown`, as does an old one if too few members answer to rule out a rollback.',
  '500 `value-lost` means that the value of `key` is lost, which holds up its partition. With `?skipLost=true`, a page names such keys in `lost` and goes on.',
  'After 503 `quorum-not-met`, retry with the same cursor. With a `w` of 1 or `all`, a strict read needs every replica.',
]

const FEED_COSTS = [
  'A page costs one small request to each member of the read quorums, a strict read of each changed key, and one more small request to each member if the cursor moves. Consumers that ask one node with the same parameters and cursor share it.',
  'A write outside the bucket or prefix wakes no consumer. One in another shard causes an empty page, at most 20 times a second.',
  'A waiting consumer gets an empty page every 10 s, or four per `changesSeconds` if that is more. A lost notification delays a change until then.',
  'Replicas remember at least 8 MiB of changed keys, about 50 for each partition. They scan their records for a consumer that is new or further behind.',
  'A node keeps 16 MiB of decoded cursors, or 1/32 of its memory budget if that is less.',
]

const ALL_BUCKETS = [
  '`?all=true` lists the buckets in name order. Tombstones and hints count as keys, so a bucket stays listed for a while after its last key is deleted.',
  'The request gets 503 if it could miss a bucket, which is when a write quorum of some partition is down or bootstrapping. `?salvage=true` implies `all`, and lists what the reachable members know instead.',
]

const UNCONFIGURED = [
  'For `Quorate-Expect-Conflict`, an unconfigured bucket has the mode that this route shows, and the error has that mode in `conflict`. A node that is cut off answers such a request with 503 `not-ready`, because the others may have created the bucket.',
]

const SETTINGS = [
  'The first PUT creates the bucket, even if it keeps the default mode. So of two such requests with `If-None-Match: *`, at most one succeeds. Of two changes with the same `If-Match`, only one takes effect, provided that their two nodes reach each other.',
  'Tombstones and hints count as keys for the fixed settings.',
  'The settings of a configured bucket can be changed through any node, even one that is cut off. If both sides of a network partition change a bucket, each setting is merged on its own, and the later change of a setting wins.',
  'A member that is cut off learns of no new settings, so it answers 409 for a feed or `ordered` that was turned on meanwhile.',
  'While a bucket is being created in a mode other than the default, a write to it gets 503 `not-applied`.',
  'The first bucket with a new `n` takes longer in a cluster that has been through many membership changes, because the node that you ask works through all of them to place the replicas.',
]

const DROPS = [
  'The header `Quorate-Generation` of the bucket rises after a clear or deletion. If both run at the same time, the bucket ends up deleted.',
  'After 503 `members-unreachable` with the outcome `unknown`, the keys may have been dropped. The `members` that it names learn the result when they return.',
  'A write that is in flight is dropped with the bucket’s keys, or fails with 503. After a deletion, a later write starts a new bucket, unless it expects another mode.',
  'Idempotency keys are dropped too, so a retry is applied again.',
  'A repeated request also drops what was written in between.',
  'If a member fails while an atomic bucket is being cleared or deleted, the bucket refuses writes until that member is back or removed.',
  'A name that was deleted or cleared only once does not count towards the limit of 10,000 such names while it has a configured bucket.',
]

const ABSENT_MEMBERS = [
  'A creation, and a clear or deletion with `withoutAbsent`, needs a quorum for every key. In each partition, a majority of the replicas must answer, and fewer than `w` may be absent. A member that is rebuilding counts as absent.',
  'A creation uses the default `n` and `w`. To clear or delete a bucket that has `n` below 3 or `w=one`, you need every member that holds a part of it. After `w` was raised, the lower one counts until all members have synced.',
  'A change stays unfinished if the node that you asked dies in the middle of it, and a second member that took part dies too. The bucket then cannot be changed until that second member returns, or until all unreachable members have returned or are removed. If the change was a creation in a mode other than the default, the bucket cannot be used meanwhile either.',
  'A member that was cut off may have accepted writes that are not strict. After a clear or deletion, it drops them when it returns, and also any changes of settings. After a creation that keeps the defaults of the four fixed settings, they stay in the bucket.',
  'After any other creation, they may not fit the new mode, so the member sets them aside in the file `set-aside-<bucket>-<id>.jsonl` of its data directory. Its log and the console name the file, which `quorate import` loads and which you delete yourself. In an `lww` or atomic bucket, that import replaces the present values of those keys. A member sets nothing aside if it runs with `--memory`, or if the bucket has been cleared or deleted since.',
]

const TRANSACTIONS = [
  'Every operation may have `ifMatch`, or `ifNoneMatch` with `*`. It cannot have `bucket` or a lease. The result of a `check` is 204, with the key’s `etag` if it has a value.',
  'The idempotency key, the retry age, the timeout and `explain` are options of the whole request. A transaction of only `get` and `check` needs only the `read` scope, and ignores `Idempotency-Key`.',
  'The idempotency key is stored with the transaction’s first key in sort order. If you reuse it for other operations, you get 422 only when they have the same first key.',
  'The retry of a transaction whose operation has failed gets the same problem, with `"replayed": true`.',
  'A value that does not fit in the response has the result `result-too-large`, and the transaction still takes effect.',
  'If `check`s come first, in the order of their keys, a transaction stops at the first replaced key without locking it. If that is its smallest key, it writes nothing, unless it has an `Idempotency-Key` of your own.',
  'Transactions on a key run one after another, and those that cannot be served in time get 503 `not-applied`. A plain read or write waits only for the current one.',
  'The decision to commit is stored at the transaction’s smallest key, so all its keys stay locked while that key lacks a majority.',
  'A feed may report a key that was only locked, with its unchanged state. For a missing key, that is a deletion.',
]

const LEASE_READS = [
  'A fresh value gets 200. Shortly before its expiry, one caller also gets `Quorate-Lease-Token`. This early refresh adds about 30 bytes to the value.',
  'A value that has expired within `staleWhileRevalidateSeconds` gets 200 with `Quorate-Stale: ?1`, and one caller also gets the token. Meanwhile, a read that reports the expiry is `eventual`.',
  'A negative entry gets 404 with `Quorate-Negative: ?1`.',
  'A missing key gets 404 with the token. While another caller holds the lease, the read waits; at its timeout it gets 404 with `Retry-After`.',
  'A wait also ends when the client closes its side of the connection, and with 503 when the node begins to drain. At most 10,000 reads for 1000 keys can wait on one node, and further ones get 404.',
  'A caller without the `write` scope may wait, but never gets a token.',
]

const LEASE_WRITES = [
  'A PUT or DELETE with the token ends the lease. Its retry gets 412 `lease-lost`, because the key has changed since the grant.',
  'Such a request ignores `Quorate-Context`, and gets 400 if it has a precondition or an `Idempotency-Key`.',
  'A token works through any node, even after its lease has ended. It gets 412 if a reachable replica has any other new version, if one has evicted newer data and so cannot rule out a delete, or if its bucket was deleted.',
  'The holder’s value is dated 500 ms before the grant, as `Last-Modified` shows, so any later write wins.',
]

const CACHE_READS = [
  'A read with a context that no reachable replica has seen gets 404 instead of 503.',
  'An answer from the local cache (`localCacheMs`) is `eventual`. A change of the bucket drops those answers, and `explain` bypasses them.',
  'The local cache holds 32 MiB or 1/64 of `--memory-bytes-max`, whichever is less, and no answer above a quarter of that.',
]

const CACHE_WRITES = [
  '`maxBytes` counts keys, values, tombstones, hints and about 50 bytes per key. A value that exceeds the budget gets 413.',
  'Hints take at most 5 % of the budget. Beyond that, fallbacks do not count towards `w`, and anti-entropy delivers the writes.',
  'Writes wait while the disk is 8 MiB behind, and are refused if it is full. A lack of memory causes 507 only when no cache data is left.',
]

const STATISTICS = [
  '`damaged` is corrupt data that was found at startup, and `log` is the write-ahead log. `lacks` names the exhausted resource, where `pace` means that the disk cannot keep up with writes.',
  '`storage.values` has the live and the dead bytes of the values on disk.',
]

const CALLERS = [
  'A member keeps its 1,024 heaviest callers. A refused batch counts under the bucket that its token used last.',
]

const RARE = 'Rare cases'
const FEED: Sections = {
  [RARE]: FEED_PAGES,
  'Event streams': [...STREAMS, ...FEED_IDS],
  'What a feed costs': FEED_COSTS,
}
const RETRYING: Sections = { Retries: RETRIES, 'What idempotency keys cost': REMEMBERED_RESULTS }
const DROPPING: Sections = { [RARE]: DROPS, 'With members absent': ABSENT_MEMBERS }

const BY_OPERATION: Readonly<Record<string, Sections>> = {
  getKey: { [RARE]: READS, 'Vector clocks': CLOCKS, 'With a lease': LEASE_READS, 'In a cache': CACHE_READS },
  putKey: {
    [RARE]: WRITES,
    'With a condition': CONDITIONS,
    ...RETRYING,
    'The first write to a bucket': FIRST_WRITES,
    'With a lease token': LEASE_WRITES,
    'In a cache': CACHE_WRITES,
  },
  deleteKey: { 'With a condition': CONDITIONS, 'With a lease token': LEASE_WRITES },
  touchKey: { [RARE]: TOUCHES },
  incrementKey: { [RARE]: DATA_TYPES, ...RETRYING },
  updateKey: { [RARE]: DATA_TYPES, ...RETRYING },
  listKeys: {
    'In order': ORDERED,
    'As folders': FOLDERS,
    'With values': LISTED_VALUES,
    'As JSON Lines': LISTED_LINES,
    'Without a quorum': SALVAGE,
    'From a snapshot': SNAPSHOT_READS,
  },
  deletePrefix: { [RARE]: PREFIX_DELETIONS },
  batch: { [RARE]: BATCHES, MessagePack: MESSAGEPACK, Retries: BATCH_RETRIES },
  transaction: { [RARE]: TRANSACTIONS },
  watchKey: { 'Event streams': STREAMS },
  readChanges: FEED,
  streamChanges: FEED,
  takeSnapshot: { [RARE]: SNAPSHOTS, 'Reading it': SNAPSHOT_READS },
  listBuckets: { [RARE]: ALL_BUCKETS },
  getBucket: { [RARE]: UNCONFIGURED },
  putBucket: { [RARE]: SETTINGS, 'With members absent': ABSENT_MEMBERS },
  deleteBucket: DROPPING,
  clearBucket: DROPPING,
  getStats: { 'Names of fields': STATISTICS },
  getCallers: { [RARE]: CALLERS },
}

export function addRareCases(operations: readonly Operation[]): void {
  for (const [id, sections] of Object.entries(BY_OPERATION)) {
    const operation = operations.find(({ operationId }) => operationId === id)
    assert(operation, `no route has the operationId ${id}`)
    const folds = Object.entries(sections).map(([title, cases]) => folded(title, bulleted(cases)))
    operation.description = [operation.description ?? '', ...folds].join('\n\n').trimStart()
  }
}
