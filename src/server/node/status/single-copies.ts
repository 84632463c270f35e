// Finds the durable buckets that keep one copy of each key in a cluster that could keep three. `n=1` suits a single
// machine, but a bucket keeps that setting when the cluster grows.

import { type Finding, finding, type MayName } from '../../../core/findings.ts'
import type { BucketTable } from '../../../core/membership/bucket-entries.ts'
import { hostsOf } from './shared-hosts.ts'

const HOSTS_MIN = 3
const BUCKETS_NAMED_MAX = 20

/** Returns at most one finding, which concerns only the buckets that `mayName` allows. */
export function singleCopyFindings(
  members: Parameters<typeof hostsOf>[0],
  configured: BucketTable,
  mayName: MayName,
): Finding[] {
  const names: string[] = []
  for (const [name, { settings }] of configured)
    if (settings.n === 1 && settings.durability === 'durable' && mayName(name)) names.push(name)
  if (names.length === 0) return []
  const hosts = new Set(hostsOf(members).values()).size
  if (hosts < HOSTS_MIN) return []
  const named = names
    .toSorted()
    .slice(0, BUCKETS_NAMED_MAX)
    .map((name) => JSON.stringify(name))
  const more = names.length > named.length ? ` and ${names.length - named.length} more` : ''
  const subject = names.length === 1 ? `bucket ${named.join()} has` : `buckets ${named.join(', ')}${more} have`
  return [
    finding(
      'single-copy',
      `The durable ${subject} only one copy of each key (n=1), although there are ${hosts} hosts.`,
      'Move the keys to a bucket with n=3: "quorate mirror --bucket NAME --into NEW", or "quorate restore --into" for counters, sets and maps.',
    ),
  ]
}
