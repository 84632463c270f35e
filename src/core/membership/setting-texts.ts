// What the OpenAPI document and the console say about each bucket setting. The texts are not in the table of
// `bucket-settings.ts`, because the client bundles that table.

import type { SettingName } from './bucket-settings.ts'

interface SettingTexts {
  /** For the OpenAPI document. */
  readonly description?: string
  /** The field in the console's dialog. */
  readonly field?: { readonly label: string; readonly hint: string; readonly placeholder?: string }
  /** What the console says under a bucket's name while the setting is in use. Any value but a flag's follows it. */
  readonly summary?: string
}

/** The console's dialog has its fields in this order, with the checkboxes last. */
export const SETTING_TEXTS: Readonly<Record<SettingName, SettingTexts>> = {
  n: {
    description: 'The replication factor. It cannot change once it is configured or the bucket holds keys.',
    field: { label: 'Replicas (N)', hint: 'Copies of each key.' },
  },
  r: { field: { label: 'Read quorum (R)', hint: 'Answers that a read awaits.' } },
  w: { field: { label: 'Write quorum (W)', hint: 'Answers that a write awaits.' } },
  sloppy: {
    description: 'Whether fallbacks may replace unreachable primary replicas (sloppy quorum).',
    field: { label: 'Sloppy quorum', hint: 'Fallbacks answer for unreachable replicas, so requests keep working.' },
  },
  conflict: {
    description:
      'How concurrent writes are resolved: kept as siblings, last write wins, ordered by a majority of the primary replicas (`atomic`, which is linearizable), or merged as a `counter`, `set` or `map`. Fixed under the same conditions as `n`.',
  },
  durability: {
    description:
      'Whether a write waits until it is on disk (`durable`) or only until it is in memory. Fixed under the same conditions as `n`.',
    field: { label: 'Durability', hint: 'Durable waits for the disk.' },
  },
  localCacheMs: {
    description: 'How old a hot key’s R=1 answer from the coordinator’s memory may be; 0 turns that off.',
    field: { label: 'Local cache (ms)', hint: 'How stale a hot key may be.' },
  },
  values: {
    description:
      'When values move from memory to disk: `auto` (the default, which is not shown) when the node would otherwise soon refuse writes, `disk` soon after they are written, `memory` never. Applies to durable `siblings` and `lww` buckets without eviction.',
    field: { label: 'Values', hint: 'Auto moves them to disk when memory runs short.' },
  },
  ttlSeconds: {
    field: { label: 'Default TTL', hint: 'Seconds, or such as 5m or 7d.', placeholder: 'none' },
    summary: 'TTL',
  },
  ttlJitter: { field: { label: 'TTL jitter', hint: 'From 0 to 1. Spreads expiries.' } },
  ordered: {
    description:
      'Whether keys can be listed in byte order and by range. Overwriting a value does not touch the index. Shown only if it is true.',
    field: { label: 'Ordered keys', hint: 'An index in memory lists keys in order and by range.' },
    summary: 'ordered',
  },
  changesSeconds: {
    description:
      'How long a consumer of the change feed may be away. With 0 (the default, which is not shown) there is no feed. Not with `eviction`.',
    field: { label: 'Change feed', hint: 'How long a consumer may be away, such as 1d. 0 turns it off.' },
    summary: 'change feed for',
  },
  standby: {
    description:
      'Whether only a mirror may change the keys, so that other writers get 409 `standby`. While it is false, a mirror’s writes are refused. Shown only if it is true.',
    field: { label: 'Standby', hint: 'Only a mirror may write. Turn it off to fail over.' },
    summary: 'standby',
  },
  quotaBytes: {
    description:
      'Limits one copy of the keys and values in the whole cluster. Beyond it, a write that would add a key, or over 256 bytes to one, gets 507 `bucket-full`. Not with `eviction`. Shown only if it is set.',
    field: { label: 'Quota', hint: 'For one copy of the keys and values, such as 10GiB.', placeholder: 'none' },
  },
  eviction: {
    description:
      'Whether values are evicted when memory runs short, instead of writes being refused. Needs `lww`. Fixed under the same conditions as `n`. This and the next four settings are shown only if one of them is in use.',
  },
  maxBytes: {
    description: 'The memory budget of an eviction bucket on each node. With `null`, it uses what other buckets leave.',
    field: { label: 'Size per node', hint: 'Such as 512MiB.', placeholder: 'free memory' },
  },
  staleWhileRevalidateSeconds: {
    description: 'How long after its expiry a value may be served to lease reads. Needs `eviction`.',
    field: { label: 'Stale window', hint: 'Seconds that a lease read may get an expired value.' },
  },
  negativeTtlSeconds: {
    description: 'How long a DELETE with a lease token records that the key does not exist. Needs `eviction`.',
    field: { label: 'Negative TTL', hint: 'Seconds that a known miss is remembered.' },
  },
}
