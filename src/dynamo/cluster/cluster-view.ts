// The latest member table, and the cluster view that the data path derives from it. This class depends on no other
// component, so components that are built before membership can read it. `MembershipChanges` is its only writer.

import { type BucketSettings, DEFAULT_BUCKET } from '../../core/membership/bucket-settings.ts'
import type { ClusterView } from '../../core/membership/cluster-view.ts'
import { epochBoundsIn } from '../../core/membership/actor-epochs.ts'
import type { MemberTable } from '../../core/membership/member-table.ts'
import type { Ring } from '../../core/ring/ring.ts'
import { QuorateError } from '../../errors.ts'

interface Source {
  readonly table: MemberTable
  readonly ring: Ring
  readonly buckets: Pick<ClusterView, 'settingsOf'>
}

export class ClusterViewCache {
  readonly #self: string
  #source: Source | null = null
  /** Derived on first use: during a burst of changes most tables are replaced before a request needs their digests. */
  #view: ClusterView | null = null

  constructor(self: string) {
    this.#self = self
  }

  update(source: Source): void {
    this.#source = source
    this.#view = null
  }

  /** Null until the cluster is known. */
  get table(): MemberTable | null {
    return this.#source?.table ?? null
  }

  /** Null until the cluster is known. */
  readonly current = (): ClusterView | null => (this.#view ??= this.#source && derive(this.#self, this.#source))

  /** Throws `cluster` until the cluster is known. */
  readonly required = (): ClusterView => {
    const view = this.current()
    if (!view) throw new QuorateError('cluster', 'not part of a cluster yet')
    return view
  }
}

function derive(self: string, { table, ring, buckets }: Source): ClusterView {
  return {
    self,
    ring,
    membersDigest: table.digest,
    syncDigest: table.syncDigest,
    epochBounds: epochBoundsIn(table.epochs.current),
    isStreaming: table.transitions.step === 'streaming' && !table.transitions.hasAllData(self),
    participants: table.transitions.participants,
    storageOf: (member) => table.storageOf(member),
    settingsOf: (bucket) => buckets.settingsOf(bucket),
  }
}

/** The settings of unconfigured buckets, as fixed at cluster formation. */
export function bucketDefaults({ table }: { readonly table: MemberTable | null }): BucketSettings {
  const text = table?.params.defaults
  return text === undefined ? DEFAULT_BUCKET : { ...DEFAULT_BUCKET, ...(JSON.parse(text) as Partial<BucketSettings>) }
}
