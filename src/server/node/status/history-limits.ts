// Reports the limits that fill up over a cluster's lifetime and never drain, so that none is reached without warning.
// `cluster/README.md` says what each of them grows with.

import { GENERATION_MAX } from '../../../core/bucket-generation.ts'
import { EPOCH_MAX } from '../../../core/causality/actor.ts'
import { ALL_BUCKETS, type Finding, finding, type MayName, textOf } from '../../../core/findings.ts'
import { type BucketTable, REVISION_MAX } from '../../../core/membership/bucket-entries.ts'
import { DELETED_NAMES_MAX } from '../../../dynamo/cluster/buckets/bucket-deletion.ts'
import { type BucketRegistry, MOVE_TO_NEW_BUCKET } from '../../../dynamo/cluster/buckets/bucket-registry.ts'
import type { Membership } from '../../../dynamo/cluster/members/membership.ts'
import { KEEP_MEMBER_NAMES, MEMBER_TABLE_BYTES_MAX } from '../../../dynamo/cluster/members/table-size.ts'
import { DEFAULT_LINK_SETTINGS } from '../../../dynamo/link/settings.ts'

const WARNING_SHARE = 4 / 5

interface Tables {
  readonly membership: Membership
  readonly buckets: BucketRegistry
}

export interface HistoryLimit {
  /** The limit's name. It is public, as a label of the metrics. */
  readonly name: string
  readonly used: number
  readonly max: number
  /** For a limit on each bucket, the bucket that is nearest to it. */
  readonly bucket?: string
  readonly unit: string
  /** What happens at the limit, and the way out. */
  readonly advice: string
}

export function historyLimits({ buckets, membership: { table } }: Tables): readonly HistoryLimit[] {
  return [
    {
      name: 'deleted-bucket-names',
      used: buckets.deletedNames,
      max: DELETED_NAMES_MAX,
      unit: 'names of deleted or cleared buckets',
      advice: 'At the limit, only those can be deleted or cleared again, so reuse bucket names.',
    },
    {
      name: 'bucket-generations',
      ...highest(buckets.table, 'generation'),
      max: GENERATION_MAX,
      unit: 'generations',
      advice: 'At the limit, it cannot be deleted or cleared again; delete it before then, and use another name.',
    },
    {
      name: 'bucket-revisions',
      ...highest(buckets.configured, 'revision'),
      max: REVISION_MAX,
      unit: 'changes of settings',
      advice: `At the limit, its settings are final; ${MOVE_TO_NEW_BUCKET}.`,
    },
    {
      name: 'bucket-table-bytes',
      used: buckets.tableBytes,
      max: DEFAULT_LINK_SETTINGS.frameBytesMax,
      unit: 'bytes for the names and settings of buckets',
      advice:
        'Beyond that, members may fail to exchange them; reuse bucket names, or share a bucket by giving keys a prefix.',
    },
    {
      name: 'member-table-bytes',
      used: table?.encode().length ?? 0,
      max: MEMBER_TABLE_BYTES_MAX,
      unit: 'bytes for the history of its members',
      advice: `At the limit, no new member can join; ${KEEP_MEMBER_NAMES}.`,
    },
    {
      name: 'actor-epochs',
      used: table?.epochs.current ?? 0,
      max: EPOCH_MAX,
      unit: 'actor epochs',
      advice:
        'After the last, each restart of a member makes clocks and counters larger for good; ' +
        'move to a new cluster with "quorate backup" and "quorate restore".',
    },
  ]
}

function highest(table: BucketTable, field: 'generation' | 'revision'): Pick<HistoryLimit, 'used' | 'bucket'> {
  let found: Pick<HistoryLimit, 'used' | 'bucket'> = { used: 0 }
  table.forEach((entry, bucket) => {
    if (entry[field] > found.used) found = { used: entry[field], bucket }
  })
  return found
}

/** A finding names its bucket only if `mayName` allows that. */
export function historyFindings(tables: Tables, mayName: MayName): Finding[] {
  return historyLimits(tables)
    .filter(isNear)
    .map((limit) => findingOf(limit, mayName))
}

/** Returns a function to call periodically. It warns of each limit once. */
export function watchHistoryLimits(tables: Tables, warn: (warning: string) => void): () => void {
  const warned = new Set<string>()
  let checkedDigests = ''
  return () => {
    const digests = tables.buckets.digest + tables.membership.revision
    if (digests === checkedDigests) return
    checkedDigests = digests
    for (const limit of historyLimits(tables).filter(isNear)) {
      if (!warned.has(limit.name)) warn(textOf(findingOf(limit, ALL_BUCKETS)))
      warned.add(limit.name)
    }
  }
}

function isNear({ used, max }: HistoryLimit): boolean {
  return used / max >= WARNING_SHARE
}

function findingOf({ used, max, bucket, unit, advice }: HistoryLimit, mayName: MayName): Finding {
  let subject = 'The cluster'
  if (bucket !== undefined) subject = mayName(bucket) ? `The bucket ${JSON.stringify(bucket)}` : 'A bucket'
  return finding('history-limit', `${subject} has used ${used} of its ${max} ${unit}.`, advice)
}
